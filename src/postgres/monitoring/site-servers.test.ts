import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SiteAnswer } from '../../ports/other-site.ts'
import type { SqlRow } from '../connection/sql.ts'
import { readSiteAnswer } from './site-servers.ts'

const ROW = { in_recovery: false, system_identifier: '-1', cluster: 'east', version: '180001', lsn: '0/10' }
const answer = (changes: SqlRow): SiteAnswer => readSiteAnswer('a:1', { kind: 'rows', rows: [{ ...ROW, ...changes }] })

test('the answer of a server in another site is parsed, with its cluster name shortened and stripped of control characters; a malformed answer counts as refused', () => {
  assert.deepEqual(answer({ cluster: `\u001b${'x'.repeat(5000)}` }), {
    address: 'a:1',
    kind: 'primary',
    cluster: ` ${'x'.repeat(62)}…`,
    systemIdentifier: '18446744073709551615',
    major: 18,
    lsn: 16,
  })
  for (const bad of [{ lsn: null }, { in_recovery: 'f' }, { system_identifier: 'x' }, { version: '' }])
    assert.deepEqual(answer(bad), { address: 'a:1', kind: 'refused', reason: 'its answer cannot be understood' })
})

test('a server that rejects the login counts as refused, and one that cannot be reached as silent', () => {
  const kinds = [
    { reason: 'sorry, too many clients already', sqlState: '53300' },
    { reason: 'self-signed certificate in certificate chain' },
    { reason: 'connect ECONNREFUSED' },
    { reason: 'no answer in time' },
  ].map((failure) => readSiteAnswer('a:1', { kind: 'unreachable', ...failure }).kind)
  assert.deepEqual(kinds, ['refused', 'refused', 'silent', 'silent'])
})
