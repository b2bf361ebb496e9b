import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { checkIntegrity } from '../../chaos/integrity.ts'
import { Cluster } from '../../harness/cluster.ts'
import { until } from '../../harness/wait.ts'

const LIMIT_MS = 120_000

test('the integrity check that ends a chaos run finds an outdated table file, an outdated index file and a flipped bit on a standby, and nothing else', async (t) => {
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'integrity',
    purpose: 'integrity',
    members: ['n1', 'n2'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
    parameters: { autovacuum: 'off' },
  })
  t.after(() => cluster.destroy())
  await cluster.bootstrap(LIMIT_MS)
  const [primary, standby] = [cluster.member('n1'), cluster.member('n2')]
  const writeToBothDisks = async (sql: string): Promise<void> => {
    // After VACUUM FREEZE no reader sets a hint bit. Setting one would write a full-page image to the WAL, which would repair the damage that
    // the test plants on the standby.
    for (const statement of [sql, 'VACUUM FREEZE stale, indexed', 'CHECKPOINT']) await primary.sql(statement)
    const [{ lsn } = {}] = await primary.sql('SELECT pg_current_wal_flush_lsn() AS lsn')
    const replayed = 'SELECT WHERE pg_last_wal_replay_lsn() >= $1'
    await until('the standby has replayed it', LIMIT_MS, async () => (await standby.sql(replayed, [lsn])).length > 0)
    await standby.sql('CHECKPOINT')
  }
  const fileOf = async (relation: string): Promise<string> => {
    const [{ path } = {}] = await primary.sql('SELECT pg_relation_filepath($1) AS path', [relation])
    return join(standby.dataDir, String(path))
  }
  await writeToBothDisks(`CREATE EXTENSION amcheck; CREATE TABLE stale AS SELECT 1 AS id;
    CREATE TABLE indexed (id int PRIMARY KEY); INSERT INTO indexed VALUES (1); CREATE INDEX hashed ON indexed USING hash (id)`)
  const old = [await fileOf('stale'), await fileOf('indexed_pkey')].map((file) => ({ file, bytes: readFileSync(file) }))
  await writeToBothDisks('UPDATE stale SET id = 2; INSERT INTO indexed VALUES (2)')

  await standby.stop(LIMIT_MS)
  for (const { file, bytes } of old) writeFileSync(file, bytes)
  // The bit is flipped in a hash index, which pg_amcheck does not read, so another check has to find it.
  const hashed = await fileOf('hashed')
  const bytes = readFileSync(hashed)
  bytes.writeUInt8(bytes.readUInt8(12_000) ^ 1, 12_000)
  writeFileSync(hashed, bytes)
  await standby.start()
  await cluster.healthy(LIMIT_MS)

  const [table = '', index = '', checksum = '', ...more] = (await checkIntegrity(cluster)).map(({ text }) => text)
  assert.match(table, /^table stale differs: n1 has 1 rows.*n2 has 1 rows/)
  assert.match(index, /^pg_amcheck on n2: .*lacks matching index tuple within index "indexed_pkey"/s)
  assert.match(checksum, /^pg_checksums on n2: .*checksum verification failed/)
  assert.deepEqual(more, [])
})
