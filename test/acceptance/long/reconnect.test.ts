import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../../harness/cluster.ts'
import type { Member } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'
import { story } from '../../support/story.ts'

const LIMIT_MS = 60_000
let cluster: Cluster

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'reconnect',
    purpose: 'reconnect',
    members: ['n1', 'n2'],
    timing: { ttl: 30, loopWait: 1, retryTimeout: 10 },
    dcs: { synchronous_mode: true, synchronous_mode_strict: true },
  })
  await cluster.bootstrap(LIMIT_MS)
})
after(() => cluster?.destroy())

story(
  'after a restart of the primary its synchronous standby reconnects without waiting for wal_retrieve_retry_interval, so commits succeed',
  () => cluster,
  async () => {
    const leader = await cluster.healthy(LIMIT_MS)
    const standby = cluster.members.find((one) => one !== leader) as Member
    await until('a synchronous standby', LIMIT_MS, async () => (await standby.rest('GET', '/sync'))?.status === 200)
    await standby.sql("ALTER SYSTEM SET wal_retrieve_retry_interval = '1h'")
    await standby.sql('SELECT pg_reload_conf()')

    // The frozen checkpointer delays the primary's restart until the standby's agent has noticed that restart.
    const [row] = await leader.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
    process.kill(Number(row?.['pid']), 'SIGSTOP')
    const restart = leader.rest('POST', '/restart', {}, LIMIT_MS)
    try {
      await until('the DCS shows the restart', LIMIT_MS, async () =>
        /"state": ?"restarting"/.test((await cluster.store.get(cluster.key(`members/${leader.name}`))) ?? ''),
      )
      const logged = standby.logSize()
      await until('two cycles', LIMIT_MS, () => standby.logSince(logged).split('following a leader').length > 2)
    } finally {
      process.kill(Number(row?.['pid']), 'SIGCONT')
    }
    assert.equal((await restart)?.status, 200)
    await until('the standby streams', LIMIT_MS, async () => {
      return (await leader.sql("SELECT FROM pg_stat_replication WHERE sync_state = 'sync'")).length === 1
    })
    await leader.sql('CREATE TABLE orders ()')
  },
)
