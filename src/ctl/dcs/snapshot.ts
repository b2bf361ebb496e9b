/*
 * The cluster's state as the commands of `matriarchctl` see it after one read of the DCS. A Citus cluster (a *formation*) has several groups, each
 * with its own leader. Any other cluster is a single group.
 */
import type { Member } from '../../cluster/keys/member.ts'
import { isNofailover } from '../../cluster/keys/tags.ts'
import type { ClusterView } from '../../cluster/keys/view.ts'
import { type MemberRow, memberRows } from '../../cluster/reports/member-rows.ts'
import { adjustedTiming, type ClusterSettings, clusterSettings } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'

/** What the user has selected: a cluster, one group of a Citus formation, or the whole formation. */
export type Extent = 'cluster' | 'group' | 'formation'

export interface Group {
  /** The name of its cluster, if the group belongs to a snapshot. */
  readonly cluster?: string
  /** `null` outside of Citus. */
  readonly number: number | null
  readonly view: ClusterView
  readonly settings: ClusterSettings
  readonly rows: readonly MemberRow[]
}

/** One read of the store (spec ctl.md 3). */
export interface Snapshot {
  readonly cluster: string
  readonly extent: Extent
  /** The groups in ascending order. The first is the main one, which in a formation is the coordinator's. */
  readonly groups: readonly [Group, ...Group[]]
}

/** A member of some group, as commands that act on members see it. */
export interface Target {
  readonly name: string
  readonly group: Group
  readonly member: Member
}

export function settingsOf(document: JsonObject): ClusterSettings {
  return clusterSettings(document, adjustedTiming(document).timing)
}

export function groupOf(number: number | null, view: ClusterView): Group {
  const stored = settingsOf(view.config?.document ?? {})
  const settings = isPauseRemembered(view) ? { ...stored, paused: true } : stored
  return { number, view, settings, rows: memberRows(view, settings) }
}

/** Whether the cluster is paused although the DCS has lost its configuration. Members then keep the last configuration that they knew. */
function isPauseRemembered({ config, members }: ClusterView): boolean {
  return config === null && members.some(({ data }) => data.paused)
}

/** Every member, groups in order, by name within a group. */
export function allTargets(snapshot: Snapshot): Target[] {
  return snapshot.groups.flatMap(targetsOf)
}

export function targetsOf(group: Group): Target[] {
  return group.view.members.map((member) => ({ name: member.name, group, member }))
}

/** Members other than the lock's owner that may be promoted, sorted (spec ctl.md 8.13). */
export function promotionCandidates(group: Group): string[] {
  const leader = group.view.leader?.name
  return group.view.members
    .filter(({ name, data }) => name !== leader && !isNofailover(data.tags))
    .map(({ name }) => name)
    .sort()
}

/** Seconds between two cycles as the cluster's configuration says, for messages. */
export function loopWaitSeconds(group: Group): number {
  return group.settings.loopWaitMs / 1000
}
