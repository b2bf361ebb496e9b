/**
 * The part of `status` about an external DCS, such as etcd. It reports DCS servers that are down or too few, and adds a caveat to the failover
 * forecast if the DCS might lose its quorum together with a member's host.
 */

import { type Found, found } from '../../../cluster/problems/table.ts'
import { textOf } from '../../../cluster/problems/wording.ts'
import type { Layout } from '../../../ha/leadership/succession/outcome.ts'
import type { ClusterFacts } from '../facts.ts'
import { singlePointsOfFailure } from '../forecast/forecast.ts'

const QUORUM_KEPT = 'the DCS keeps its quorum'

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
  { storeServers, reporter, settings }: ClusterFacts,
  layout: Layout | null,
): readonly Found[] {
  if (!storeServers) return []
  const those = (state: boolean | null): readonly string[] =>
    storeServers.flatMap(({ address, isUp }) => (isUp === state ? [address] : [])).sort()
  const [down, unknown] = [those(false), those(null)]
  const risk = layout && singlePointsOfFailure(layout).find(({ obstacle }) => obstacle === 'no quorum')?.text
  if (down.length + unknown.length > 0)
    return [
      found('dcs_server_absent', {
        teller: reporter,
        down,
        unknown,
        total: storeServers.length,
        risk: risk ? textOf(risk) : null,
      }),
    ]
  if (!risk || !(settings.expectsRedundancy ?? layout.servers.length > 1)) return []
  return [found('no_redundancy', { risk, cure: { needs: 'DCS servers' }, isTolerated: !settings.expectsRedundancy })]
}
