import type { Cluster } from '../harness/cluster.ts'
import type { Member } from '../harness/member.ts'

/** Kills the leader's host and deletes its lock, for a test that need not wait until the lock expires. */
export async function loseLeader(cluster: Cluster, leader: Member): Promise<void> {
  await leader.killHost()
  await cluster.store.delete(cluster.key('leader'))
}
