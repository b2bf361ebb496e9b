/**
 * Forecasts for `status` what would happen if one host were lost now. It uses the HA cycle's own rules (ha/leadership/succession/outcome.ts) on a
 * `Layout`: the cluster's servers, and the voters of its DCS. The forecast ignores packet loss, and a member that still honours a failsafe check from
 * an earlier DCS outage. test/simulation/checks/forecast.test.ts compares the forecasts with simulated losses.
 */

import { OWN_NAMES_REMEDY } from '../../../cluster/problems/remedies.ts'
import { type Wording } from '../../../cluster/problems/wording.ts'
import { namesText } from '../../../cluster/text/quantities.ts'
import {
  type Layout,
  type Obstacle,
  obstacleText,
  outcomeOfHostLoss,
} from '../../../ha/leadership/succession/outcome.ts'

/** The hosts whose loss is forecast: the servers, and the voters of the DCS unless that runs elsewhere. */
export function hostsOf({ servers, voters }: Layout): readonly string[] {
  return voters?.isExternal ? servers : [...new Set([...servers, ...(voters?.present ?? [])])]
}

const REMEDIES: Readonly<Record<Obstacle, string>> = {
  'no quorum': 'Add a server or a witness, so that at least three voters run.',
  'no successor': 'Add a server.',
  'no standby':
    'Add or start a server that can be a synchronous standby, or accept commits with one copy: matriarchctl edit-config --set synchronous_mode_strict=false',
  'no named standby': OWN_NAMES_REMEDY,
}

/** Lists the hosts whose loss stops all writes, with one entry for each reason. */
export function singlePointsOfFailure(
  layout: Layout,
): readonly { readonly obstacle: Obstacle; readonly text: Wording; readonly todo: string }[] {
  const hosts = new Map<Obstacle, readonly string[]>()
  for (const host of hostsOf(layout)) {
    const { obstacle } = outcomeOfHostLoss(layout, host)
    if (obstacle !== null) hosts.set(obstacle, [...(hosts.get(obstacle) ?? []), host])
  }
  return [...hosts].map(([obstacle, names]) => ({
    obstacle,
    text: {
      headline: 'the loss of one host can stop all writes',
      detail: `without ${namesText(names, 'or')}, ${obstacleText(layout, obstacle)}`,
    },
    todo: REMEDIES[obstacle],
  }))
}
