/**
 * The part of `status` about an external DCS, such as etcd. It reports DCS servers that are down or too few, and adds a caveat to the failover
 * forecast if the DCS might lose its quorum together with a member's host. `teller` is the member that has compiled the report.
 */
import { namesText } from '../../../cluster/text/quantities.ts'
import type { Layout } from '../../../ha/leadership/succession/outcome.ts'
import { type FoundProblem, proposeRemedy } from '../advice/ways.ts'
import type { ClusterFacts } from '../facts.ts'
import { QUORUM_KEPT, singlePointsOfFailure } from '../forecast/forecast.ts'

/**
 * Returns the caveat "provided that the DCS keeps its quorum" for a forecast that writes continue after the loss of a host. It is left out
 * while nothing suggests that a host is away, so that people read it when it matters.
 */
export function dcsQuorumCaveat(
  { storeServers, raftGroup, members, view }: ClusterFacts,
  { voters, servers }: Layout,
): string | null {
  if (raftGroup || storeServers === undefined) return null
  // A member that was shut down leaves the list of members and later loses its slot, so two members may be what is left of three.
  if (storeServers === null)
    return servers.length < Math.max(3, members.length, view.status.retainSlots.length) ? QUORUM_KEPT : null
  if (storeServers.every(({ isUp }) => isUp)) return null
  // A DCS server that matches no member is listed as `''`. It may still be on a member's host, under another address.
  return !voters || (voters.present.includes('') && voters.present.length - 1 <= voters.total / 2) ? QUORUM_KEPT : null
}

/**
 * Reports DCS servers that are down, or too few. Only a server that is down, and whose absence makes a member's host a single point of
 * failure, changes the exit code. A DCS that never had a spare server is a note unless `expect_redundancy` is on, because scripts have always
 * seen such a cluster as healthy.
 */
export function storeProblems(
  { storeServers, teller, settings }: ClusterFacts,
  layout: Layout | null,
): readonly FoundProblem[] {
  if (!storeServers) return []
  const those = (state: boolean | null): readonly string[] =>
    storeServers.flatMap(({ address, isUp }) => (isUp === state ? [address] : [])).sort()
  const [down, unknown] = [those(false), those(null)]
  const named = (addresses: readonly string[]): string =>
    `the DCS ${addresses.length === 1 ? 'server' : 'servers'} at ${namesText(addresses)}`
  const quorumRisk = layout && singlePointsOfFailure(layout).find(({ obstacle }) => obstacle === 'no quorum')
  if (down.length > 0) {
    const silent = `${named(down)} ${down.length === 1 ? 'is' : 'are'} down or cut off from the others`
    const count = `${those(true).length} of ${storeServers.length} are up, and its quorum is ${Math.floor(storeServers.length / 2) + 1}`
    const todo = `Start the DCS there, or repair the network.${quorumRisk ? ' Until then, shut down no other host.' : ''}`
    const text = `${silent}: ${count}${quorumRisk ? `, so ${quorumRisk.text}` : ''}`
    return [
      {
        code: 'dcs_server_absent',
        severity: quorumRisk ? 'warning' : 'note',
        text,
        ways: [proposeRemedy('repair_dcs', todo)],
      },
    ]
  }
  if (unknown.length > 0) {
    const text = `the state of ${named(unknown)} is unknown: ${teller} gets no answer there, and no other server tells`
    const ways = [proposeRemedy('repair_dcs', 'Check it with etcdctl endpoint health --cluster.')]
    return [{ code: 'dcs_server_absent', severity: 'note', text, ways }]
  }
  if (!quorumRisk || !(settings.expectsRedundancy ?? layout.servers.length > 1)) return []
  const ways = [
    proposeRemedy('repair_dcs', 'Run the DCS on at least three hosts, with one server on each.'),
    proposeRemedy('edit_config', 'If the DCS is meant to be this small, set expect_redundancy to false.'),
  ]
  return [
    { reason: 'no_redundancy', severity: settings.expectsRedundancy ? 'warning' : 'note', text: quorumRisk.text, ways },
  ]
}
