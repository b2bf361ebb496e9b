import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { before, test } from 'node:test'
import { leaveRoot, newCluster } from '../../../test/support/postgres.ts'
import { until } from '../../../test/support/real.ts'
import { serverOf } from '../../../test/support/server.ts'

const never = new AbortController().signal

before(leaveRoot)

test("each place that sets synchronous_commit to local or off is found, even if the agent's own role overrides it", async (t) => {
  const cluster = await newCluster()
  await cluster.start()
  const { sql, close } = serverOf(cluster)
  t.after(() => {
    close()
    return cluster.remove()
  })
  const finds = async (...sources: string[]) => {
    await cluster.sql('SELECT pg_reload_conf()')
    await until(sources.join(), 30_000, async () => {
      sql.close()
      return (await sql.commitSettings(never))?.localCommitSources.join() === sources.join()
    })
  }
  await until('an answer', 30_000, async () => (await sql.commitSettings(never)) !== null)
  assert.deepEqual(await sql.commitSettings(never), { fsync: false, standbyNames: '', localCommitSources: [] })
  await cluster.configure('synchronous_commit = local\n')
  await finds('the configuration')
  await cluster.sql("ALTER SYSTEM SET synchronous_commit = 'false'")
  await finds('ALTER SYSTEM')
  await cluster.sql(`ALTER ROLE postgres SET synchronous_commit = on; ALTER DATABASE template1 SET synchronous_commit = off;
    CREATE ROLE app; ALTER ROLE app IN DATABASE postgres SET synchronous_commit = 'LOCAL'`)
  await finds('ALTER DATABASE template1', 'ALTER ROLE app IN DATABASE postgres', 'ALTER SYSTEM')
})

test('a server that takes no connections yet is not queried for its synchronous_commit settings, so its log gets no FATAL', async (t) => {
  const cluster = await newCluster()
  await cluster.configure('hot_standby = off\n')
  writeFileSync(join(cluster.dataDir, 'standby.signal'), '')
  await cluster.start()
  const { sql, close } = serverOf(cluster)
  t.after(() => {
    close()
    return cluster.remove()
  })
  assert.equal(await sql.commitSettings(never), null)
  assert.doesNotMatch(readFileSync(join(cluster.root, 'log'), 'utf8'), /FATAL/)
})
