import assert from 'node:assert/strict'
import { test } from 'node:test'
import { leaveRoot, newCluster } from '../../../test/support/postgres.ts'
import { systemClock } from '../../system/clock.ts'
import { gatherStatistics } from './statistics.ts'

test('a locked table counts as lacking statistics until it has been analyzed', { timeout: 120_000 }, async (t) => {
  await leaveRoot()
  const cluster = await newCluster()
  t.after(() => cluster.remove())
  await cluster.configure('autovacuum = off\nmax_prepared_transactions = 1\n')
  await cluster.start()
  await cluster.sql('CREATE TABLE locked AS SELECT 1 AS id; CREATE TABLE open AS SELECT 1 AS id')
  await cluster.sql("BEGIN; LOCK locked; PREPARE TRANSACTION 'lock'")
  const login = { host: '127.0.0.1', port: cluster.port, user: 'postgres' }
  const gather = (): Promise<string | null> =>
    gatherStatistics({ login, expected: null, signal: t.signal }, systemClock)
  assert.match(String(await gather()), /locked in postgres has no statistics yet/)
  await cluster.sql("ROLLBACK PREPARED 'lock'")
  // Up to PostgreSQL 14 the counters lag.
  while ((await gather()) !== null) await systemClock.sleep(100, t.signal)
  assert.equal(await cluster.sql("SELECT count(*) FROM pg_stats WHERE schemaname = 'public'"), '2')
})
