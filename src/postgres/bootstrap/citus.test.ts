import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import type { Config } from '../../config/types.ts'
import type { ConnectionKeywords } from '../connection/conninfo.ts'
import type { SqlOutcome } from '../connection/sql.ts'
import { setUpCitus } from './citus.ts'

const DONE: SqlOutcome = { kind: 'rows', rows: [] }

/** Sets Citus up in a group, and records each statement with its database. */
async function setUp(group: number, answers: Readonly<Record<string, SqlOutcome>> = {}) {
  const run: string[] = []
  const log: string[] = []
  const superuser = { username: 'postgres', password: 'secret', options: {} }
  const postgresql = { database: 'postgres', superuser, connectAddress: 'DB1:5433' }
  const keywords = { host: '/run', user: 'postgres' }
  const parts = {
    config: () => ({ citus: { group, database: 'my shop' }, postgresql }) as unknown as Config,
    clock: { now: () => 0 as Instant },
    connector: {
      connection: ({ dbname }: ConnectionKeywords) => ({
        query: async (sql: string, parameters: readonly unknown[]) => {
          if (!sql.includes('set_config')) run.push([dbname, sql, ...parameters].join(': '))
          return answers[sql.split(' ')[1] ?? ''] ?? DONE
        },
        close: () => {},
      }),
    },
    log: { error: (text: string) => log.push(text) },
    sql: { superuserKeywords: keywords, serverVersion: 150000 },
  }
  const ok = await setUpCitus(parts as unknown as Parameters<typeof setUpCitus>[0], new AbortController().signal)
  return { ok, run, log }
}

const COORDINATOR = /^my shop: SELECT pg_catalog\.citus_set_coordinator_host\(.*: db1: 5433$/

test('10.3 a new Citus group gets its database with the extension, and the credentials for the other groups', async () => {
  const { ok, run } = await setUp(1)
  assert.ok(ok)
  assert.deepEqual(run.slice(0, 2), [
    'postgres: CREATE DATABASE "my shop"',
    'my shop: CREATE EXTENSION IF NOT EXISTS citus',
  ])
  assert.match(run[2] ?? '', /^my shop: INSERT INTO pg_catalog\.pg_dist_authinfo .*: password=secret$/)
  assert.equal(run.length, 3)
  assert.match((await setUp(0)).run[3] ?? '', COORDINATOR)
})

test('10.3 the Citus setup succeeds if its database exists already, and fails if the extension citus is not available', async () => {
  const exists: SqlOutcome = { kind: 'error', sqlState: '42P04', message: 'exists' }
  assert.ok((await setUp(1, { DATABASE: exists })).ok)
  const missing: SqlOutcome = { kind: 'error', sqlState: '0A000', message: 'extension "citus" is not available' }
  const { ok, log } = await setUp(1, { EXTENSION: missing })
  assert.ok(!ok)
  assert.deepEqual(log, ['Citus could not be set up in database my shop: extension "citus" is not available'])
})
