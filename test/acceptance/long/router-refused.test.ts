import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import { ctl } from '../../harness/ctl.ts'
import { Pooler } from '../../harness/pooler.ts'
import { query } from '../../harness/sql.ts'
import { until } from '../../harness/wait.ts'
import { loseLeader } from '../../support/lost-host.ts'
import { withLogs } from '../../support/story.ts'

const LIMIT_MS = 60_000

test('a router that has no credentials for the REST API logs the refusal, and still sends its clients to the new primary after a failover', {
  timeout: 5 * LIMIT_MS,
}, async (t) => {
  const cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'refused',
    members: ['db1', 'db2'],
    timing: { ttl: 20, loopWait: 2, retryTimeout: 3 },
    purpose: 'router-refused',
  })
  let pooler: Pooler | undefined
  t.after(async () => {
    await pooler?.stop()
    await cluster.destroy()
  })
  for (const { config } of cluster.members)
    Object.assign(config['restapi'] as object, { authentication: { username: 'admin', password: 'its own' } })
  await cluster.bootstrap(LIMIT_MS).catch((error: unknown) => assert.fail(withLogs(error, cluster)))
  pooler = await Pooler.start(cluster)
  const { address } = pooler
  const first = await cluster.healthy(LIMIT_MS)
  assert.match(pooler.routerLog(), /not let in \(401/)
  assert.doesNotMatch((await ctl(cluster, ['list'])).stdout, /Routers:/)

  await loseLeader(cluster, first)
  const second = await cluster.writable(LIMIT_MS, { otherThan: first })
  await until('a client of the pooler writes', LIMIT_MS, () => query(address, 'CREATE TABLE IF NOT EXISTS followed ()'))
  assert.deepEqual(await second.sql("SELECT to_regclass('followed')::text AS name"), [{ name: 'followed' }])
})
