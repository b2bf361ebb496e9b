import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInNewContext } from 'node:vm'
import { parseBody } from '../../src/api/body.ts'
import { printYaml } from '../../src/config/yaml/yaml-print.ts'
import { integerValue } from '../../src/config/yaml/yaml-scalars.ts'
import { messageOf } from '../../src/ctl/errors.ts'
import { jsonValue } from '../../src/ctl/sql/values.ts'
import { validUrls } from '../../src/dcs/etcd/members.ts'
import { parseTemplate } from '../../src/log/template.ts'
import { parseWalRecord } from '../../src/pg-tools/wal-record.ts'

const LENGTH = 2 ** 22
const LIMIT_MS = 60_000
const many = (piece: string): string => piece.repeat(LENGTH / piece.length)

/** Each case would take hours if the time grew with the square of the length. */
const CASES: Readonly<Record<string, () => unknown>> = {
  'a request body with a very long unterminated JSON string': () =>
    parseBody({ kind: 'bytes', bytes: Buffer.from(`{"a": "${many('\\"')}`) }, 'required'),
  'a PostgreSQL array of very many arrays': () => jsonValue(`{${many('{"\\""},')}{a}}`, 1009),
  'an error message with a very long run of spaces': () => messageOf(new Error(`a${many(' ')}b`)),
  'a YAML value with a very long run of spaces': () => printYaml({ a: `a:${many(' ')}b` }),
  'a YAML integer with very many places in base 60': () => integerValue(`1${many(':1')}`),
  'a log format with a very long run of zeros': () => parseTemplate(`%(a)${many('0')}!`, new Set(['a'])),
  'a line of pg_waldump with very many commas': () =>
    parseWalRecord(`rmgr: XLOG len (rec/tot): 1/ 1, tx: 0, lsn: 0/1, prev 0/1${many(',=')}`),
  'a URL with a very long run of slashes': () => validUrls([`http://x${many('/')}b`]),
}

for (const [title, work] of Object.entries(CASES))
  test(`${title} is processed in time that is linear in its length`, () => {
    // The work runs as a `vm` script, because only the timeout of such a script can interrupt a regular expression.
    assert.doesNotThrow(() => runInNewContext('work()', { work }, { timeout: LIMIT_MS }))
  })
