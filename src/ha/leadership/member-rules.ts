import { clusterTimeline } from '../../cluster/keys/history.ts'
import { isNofailover } from '../../cluster/keys/tags.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import type { ClusterFacts, WalPosition } from './facts.ts'
import { acknowledgedEnd, lostBytesIfPromoted } from './lost-bytes.ts'
import { bytesShortOfShutdown } from './shutdown-wal.ts'

/** What speaks against a member by itself, whoever else there is. The names are those of the journal. */
export type MemberObjection =
  | { readonly rule: 'unreachable' }
  | { readonly rule: 'not-allowed' }
  | { readonly rule: 'watchdog-failed' }
  | { readonly rule: 'too-far-behind'; readonly lostBytes: number; readonly neededLsn: Lsn }
  | { readonly rule: 'old-timeline'; readonly timeline: Timeline | null; readonly clusterTimeline: Timeline }

interface MemberRule<Facts> {
  readonly name: MemberObjection['rule']
  /** What goes wrong without this rule. */
  readonly prevents: string
  objection(facts: Facts): MemberObjection | null
}

/** How much of the cluster's WAL a member has, and what the cluster asks for. */
export interface DataFacts extends ClusterFacts {
  readonly position: WalPosition
  /** An operator has asked for the change of leader, so all WAL counts, acknowledged or not. */
  readonly isRequested?: boolean
}

/** These rules judge a member by its own report. An operator's request does not go past these; the first that applies counts. */
export const ABILITY_RULES: readonly MemberRule<PeerStatus>[] = [
  {
    name: 'unreachable',
    prevents: 'A leader gives up for a member whose server is down, and there is no primary.',
    objection: (member) => (member.kind === 'unreachable' ? { rule: 'unreachable' } : null),
  },
  {
    name: 'not-allowed',
    prevents: 'A member that was tagged nofailover, for reports or in another data centre, becomes the primary.',
    objection: (member) => (member.kind === 'reachable' && isNofailover(member.tags) ? { rule: 'not-allowed' } : null),
  },
  {
    name: 'watchdog-failed',
    prevents: 'A member takes the lock, cannot activate the watchdog that is required, and gives the lock back.',
    objection: (member) => (member.kind === 'reachable' && member.watchdogFailed ? { rule: 'watchdog-failed' } : null),
  },
]

export const tooFarBehind: MemberRule<DataFacts> = {
  name: 'too-far-behind',
  prevents: 'More than maximum_lag_on_failover of acknowledged commits is lost with a failover.',
  objection({ position, view, settings, isRequested }) {
    const shortBytes = bytesShortOfShutdown({ view, settings }, position)
    const neededLsn = isRequested ? view.status.lastLsn : acknowledgedEnd({ view, settings })
    const lostBytes = shortBytes || lostBytesIfPromoted({ view, settings }, position, neededLsn)
    if (shortBytes === 0 && lostBytes <= settings.maximumLagOnFailover) return null
    return { rule: 'too-far-behind', lostBytes, neededLsn }
  },
}

export const oldTimeline: MemberRule<DataFacts> = {
  name: 'old-timeline',
  prevents: 'With check_timeline a member that never followed the last promotion takes the cluster back before it.',
  objection({ position: { timeline }, view, settings }) {
    const known = clusterTimeline(view.history)
    if (settings.standbyCluster || !settings.checkTimeline || (timeline !== null && timeline >= known)) return null
    return { rule: 'old-timeline', timeline, clusterTimeline: known }
  },
}

/** By its data; the first that applies counts. */
export const DATA_RULES: readonly MemberRule<DataFacts>[] = [tooFarBehind, oldTimeline]

/** Why this member cannot take over by its own word; `null`: it can. */
export function inability(member: PeerStatus): MemberObjection | null {
  return firstObjection(ABILITY_RULES, member)
}

/** A running standby without a proven position. An operator may still order a failover to it. */
export function isUnproven(member: PeerStatus): boolean {
  return member.kind === 'unreachable' && member.unproven === true
}

/** Why this member should not take over with the WAL that it has; `null`: it has enough. */
export function dataObjection(facts: DataFacts): MemberObjection | null {
  return firstObjection(DATA_RULES, facts)
}

/** What another member says of where it is. */
export function positionOf({ lsn, timeline }: Extract<PeerStatus, { kind: 'reachable' }>): WalPosition {
  return { lsn, timeline, cameBy: null }
}

function firstObjection<Facts>(rules: readonly MemberRule<Facts>[], facts: Facts): MemberObjection | null {
  for (const rule of rules) {
    const objection = rule.objection(facts)
    if (objection) return objection
  }
  return null
}

/** In the words of the log, after "member NAME is": outside tools look for them. */
export function inabilityWords({ rule }: MemberObjection): string {
  switch (rule) {
    case 'unreachable':
      return 'not reachable'
    case 'not-allowed':
      return 'not allowed to promote'
    case 'watchdog-failed':
      return 'not watchdog capable'
    case 'too-far-behind':
      return 'too far behind'
    case 'old-timeline':
      return 'on an old timeline'
  }
}
