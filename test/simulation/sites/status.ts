import { type ClusterState, clusterStateOf } from '../../../src/diagnostics/status/state.ts'
import { factsSeenBy } from '../checks/forecast-facts.ts'
import type { World } from '../world/world.ts'
import { hostsOf } from './two-sites.ts'

/**
 * Asks a member of this site for `status`, which takes a little simulated time.
 * @param member by default the first whose agent has read the DCS
 * @returns `null` if no such agent answers
 */
export async function statusIn(site: World, member?: string): Promise<ClusterState | null> {
  const hosts = member === undefined ? hostsOf(site) : [site.host(member)]
  const teller = hosts.find(({ agent }) => agent?.ha.memory.store.view ?? agent?.ha.memory.store.lastLeaderView)?.agent
  const facts = teller && (await factsSeenBy(site, teller, () => null))
  return facts ? clusterStateOf(facts) : null
}
