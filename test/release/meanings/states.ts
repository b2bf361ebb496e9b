/** The states in which releases are compared. A cluster of two members goes through them in this order, and n1 leads it. */
import assert from 'node:assert/strict'
import type { Cluster } from '../../harness/cluster.ts'
import type { ConfigDocument } from '../../harness/member.ts'
import { until } from '../../harness/wait.ts'

export const LIMIT_MS = 180_000

async function configure(cluster: Cluster, change: ConfigDocument): Promise<void> {
  const answer = await cluster.member('n1').rest('PATCH', '/config', change, LIMIT_MS)
  assert.equal(answer?.status, 200, answer?.text)
}

async function answers(cluster: Cluster, member: string, route: string, pattern: RegExp): Promise<void> {
  await until(`${route} of ${member} shows the state`, LIMIT_MS, async () => {
    assert.match((await cluster.member(member).rest('GET', route))?.text ?? '', pattern)
    return true
  })
}

export const STATES = {
  async healthy(cluster: Cluster): Promise<void> {
    await cluster.bootstrap(LIMIT_MS)
    await answers(cluster, 'n1', '/cluster', /"streaming"/)
  },
  async paused(cluster: Cluster): Promise<void> {
    await configure(cluster, { pause: true })
    for (const { name } of cluster.members) await answers(cluster, name, '/patroni', /"pause": ?true/)
  },
  async strict(cluster: Cluster): Promise<void> {
    await configure(cluster, { pause: null, synchronous_mode: true, synchronous_mode_strict: true })
    await answers(cluster, 'n2', '/patroni', /"sync_standby": ?true/)
  },
  async 'standby lost'(cluster: Cluster): Promise<void> {
    const leader = cluster.member('n1')
    await cluster.member('n2').killHost()
    // Deleting the key simulates the expiry of its lease. The lease is long, so that none expires on a slow machine.
    await cluster.store.delete(cluster.key('members/n2'))
    // The client gives up, and its commit goes on waiting.
    leader.sql('CREATE TABLE waiting ()').catch(() => undefined)
    const waiting = "SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
    await until('a commit waits', LIMIT_MS, async () => (await leader.sql(waiting)).length > 0)
  },
  async 'no primary'(cluster: Cluster): Promise<void> {
    await configure(cluster, { pause: true })
    await answers(cluster, 'n1', '/patroni', /"pause": ?true/)
    process.kill(cluster.member('n1').postmasterPid() ?? assert.fail('n1 is down'), 'SIGINT')
    await answers(cluster, 'n1', '/patroni', /"cluster_unlocked": ?true/)
  },
  async 'no agent'(cluster: Cluster): Promise<void> {
    await cluster.member('n1').killHost()
  },
}
