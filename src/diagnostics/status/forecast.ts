/**
 * Forecasts what would happen if one host were lost now. Writes go on only if three things hold without that host: the Raft group has a majority, a
 * member leads, and in strict mode that member has a standby. Who wins the election and who may be a standby is decided by the HA cycle's rules,
 * through ha/leadership/preview.ts. test/simulation/checks/forecast.test.ts compares the forecasts with simulated losses. The forecast includes
 * neither packet loss nor a failsafe promise that outlasts its outage.
 */

import { type ClusterSettings, minimumSync, syncMode } from '../../cluster/settings/settings.ts'
import { namesText } from '../../cluster/text/quantities.ts'
import { majority } from '../../raft/core/membership.ts'

/** The hosts of a running or a planned cluster. A witness is listed in `voters`, but not in `servers`. */
export interface Layout {
  readonly settings: ClusterSettings
  readonly leader: string
  /** The members that are up, including the leader. */
  readonly servers: readonly string[]
  /** The voters of the built-in Raft, or `null` if the DCS runs on other hosts. */
  readonly voters: { readonly present: readonly string[]; readonly total: number } | null
  /** The members that may win the election, depending on which of them gets the last WAL. */
  readonly successors: readonly string[]
  /** Returns the members that could confirm the commits of `primary` without `lost`. */
  standbysOf(primary: string, lost: string): readonly string[]
}

export const OBSTACLES = {
  'no quorum': 'the Raft group would lose its quorum',
  'no successor': 'no member could take over',
  'no standby': 'no standby would be left for synchronous_mode_strict',
} as const
export type Obstacle = keyof typeof OBSTACLES

export interface Outcome {
  /** One of these members has the lock after the loss. */
  readonly leaders: readonly string[]
  /** Those of `leaders` that would take writes. */
  readonly writers: readonly string[]
  /** `null` if writes go on under each of the possible leaders. */
  readonly obstacle: Obstacle | null
}

/** The outcome for a running cluster, as it is published. */
export interface Forecast {
  /** A member's name, or a witness's Raft address. */
  readonly host: string
  /** With the present WAL positions, one of these leads afterwards. */
  readonly leaders: readonly string[]
  readonly writes: 'continue' | 'stop' | 'unknown'
  /** Why writes stop, or why that is unknown. */
  readonly because: string | null
  /** The most WAL of acknowledged commits that is lost; `null`: unknown. */
  readonly lostBytes: number | null
}

/** A pause is ignored here. It is reported separately, and this outcome holds once the cluster is resumed. */
export function outcomeOf(layout: Layout, lost: string): Outcome {
  const { settings, leader, servers, voters } = layout
  const hasQuorum = !voters || voters.present.filter((one) => one !== lost).length >= majority(voters.total)
  // In failsafe mode the primary outlasts the DCS while every member answers it.
  if (!hasQuorum && (servers.includes(lost) || !settings.failsafeMode))
    return { leaders: [], writers: [], obstacle: 'no quorum' }
  const leaders = lost === leader ? layout.successors : [leader]
  if (leaders.length === 0) return { leaders, writers: [], obstacle: 'no successor' }
  const needed = standbysNeeded(settings)
  const writers = leaders.filter((one) => needed === 0 || layout.standbysOf(one, lost).length >= needed)
  return { leaders, writers, obstacle: writers.length < leaders.length ? 'no standby' : null }
}

export function standbysNeeded(settings: ClusterSettings): number {
  return syncMode(settings) === 'off' ? 0 : minimumSync(settings)
}

export function hostsOf({ servers, voters }: Layout): readonly string[] {
  return [...new Set([...servers, ...(voters?.present ?? [])])]
}

const REMEDIES: Readonly<Record<Obstacle, string>> = {
  'no quorum': 'Add a server or a witness, so that at least three voters run.',
  'no successor': 'Add a server.',
  'no standby':
    'Add or start a server that can be a synchronous standby, or accept commits with one copy: matriarchctl edit-config --set synchronous_mode_strict=false',
}

/** Lists the hosts whose loss stops all writes, with one entry for each reason. */
export function singlePointsOfFailure(
  layout: Layout,
): readonly { readonly obstacle: Obstacle; readonly text: string; readonly todo: string }[] {
  const hosts = new Map<Obstacle, readonly string[]>()
  for (const host of hostsOf(layout)) {
    const { obstacle } = outcomeOf(layout, host)
    if (obstacle !== null) hosts.set(obstacle, [...(hosts.get(obstacle) ?? []), host])
  }
  return [...hosts].map(([obstacle, names]) => ({
    obstacle,
    text: `the loss of one host can stop all writes: without ${namesText(names, 'or')}, ${OBSTACLES[obstacle]}`,
    todo: REMEDIES[obstacle],
  }))
}
