/**
 * Whether one member is eligible for promotion, whatever the others have. A candidate applies these rules to itself and its rivals, and a leader
 * applies them to its successors, so that all come to the same result.
 */
import { clusterTimeline } from '../../../cluster/keys/history.ts'
import { isNofailover } from '../../../cluster/keys/tags.ts'
import type { Lsn } from '../../../cluster/wal/lsn.ts'
import type { Timeline } from '../../../cluster/wal/timeline.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import {
  acknowledgedEnd,
  type ClusterFacts,
  lostBytesIfPromoted,
  type Reachable,
  type WalPosition,
} from '../facts/facts.ts'
import type { Considered } from './rule.ts'
import { bytesShortOfShutdown } from './shutdown-wal.ts'

/** The reasons for which a member cannot take over, in the words that follow "member NAME is" in the log. Tools match them. */
export const INABILITY_WORDS = {
  unreachable: 'not reachable',
  'not-allowed': 'not allowed to promote',
  'watchdog-failed': 'not watchdog capable',
} as const

type Inability = { readonly rule: keyof typeof INABILITY_WORDS }
type Lag = { readonly rule: 'too-far-behind'; readonly lostBytes: number; readonly neededLsn: Lsn }
type OldTimeline = {
  readonly rule: 'old-timeline'
  readonly timeline: Timeline | null
  readonly clusterTimeline: Timeline
}

/** What speaks against a member, regardless of the other members. The journal uses the same names. */
export type MemberObjection = Inability | Lag | OldTimeline

interface MemberRule<Facts, Objection extends MemberObjection> {
  readonly name: Objection['rule']
  /** What goes wrong without this rule. */
  readonly prevents: string
  objection(facts: Facts): Objection | null
}

/** How much of the cluster's WAL a member has, and what the cluster asks for. */
export interface DataFacts extends ClusterFacts {
  readonly position: WalPosition
  /** An operator has asked for the change of leader, so all missing WAL counts as lag, acknowledged or not. */
  readonly isRequested?: boolean
}

/** These rules judge a member by its own report, and an operator's request does not override them. The first one that applies counts. */
export const ABILITY_RULES: readonly MemberRule<PeerStatus, Inability>[] = [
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

export const tooFarBehind: MemberRule<DataFacts, Lag> = {
  name: 'too-far-behind',
  prevents: 'More than maximum_lag_on_failover of acknowledged commits is lost with a failover.',
  objection({ position, view, settings, isRequested }) {
    // After a clean shutdown, a member that lacks any WAL is refused, whatever `maximum_lag_on_failover` allows.
    const shortBytes = bytesShortOfShutdown({ view, settings }, position)
    const neededLsn = isRequested ? view.status.lastLsn : acknowledgedEnd({ view, settings })
    const lostBytes = shortBytes || lostBytesIfPromoted({ view, settings }, position, neededLsn)
    if (shortBytes === 0 && lostBytes <= settings.maximumLagOnFailover) return null
    return { rule: 'too-far-behind', lostBytes, neededLsn }
  },
}

export const oldTimeline: MemberRule<DataFacts, OldTimeline> = {
  name: 'old-timeline',
  prevents: 'With check_timeline a member that never followed the last promotion takes the cluster back before it.',
  objection({ position: { timeline }, view, settings }) {
    const known = clusterTimeline(view.history)
    // The rule applies only with `check_timeline`, and not in a standby cluster. A member whose timeline is unknown fails it.
    if (settings.standbyCluster || !settings.checkTimeline || (timeline !== null && timeline >= known)) return null
    return { rule: 'old-timeline', timeline, clusterTimeline: known }
  },
}

/** These rules judge a member by its WAL. The first one that applies counts. */
export const DATA_RULES: readonly MemberRule<DataFacts, Lag | OldTimeline>[] = [tooFarBehind, oldTimeline]

/** Why this member cannot take over, according to its own report; `null`: it can. */
export function whyCannotTakeOver(member: PeerStatus): Inability | null {
  return ABILITY_RULES.map((rule) => rule.objection(member)).find(Boolean) ?? null
}

/** Whether this is a running standby that has not yet proven where its WAL ends. An operator may still order a failover to it. */
export function isUnproven(member: PeerStatus): boolean {
  return member.kind === 'unreachable' && member.unproven === true
}

/** Why this member should not take over with the WAL that it has; `null`: it has enough. */
export function dataObjection(facts: DataFacts): MemberObjection | null {
  return DATA_RULES.map((rule) => rule.objection(facts)).find(Boolean) ?? null
}

/** The WAL position that another member reports. The report does not say where the member left its earlier timelines (`timelineSwitches`). */
export function positionOf({ lsn, timeline }: Reachable): WalPosition {
  return { lsn, timeline, timelineSwitches: null }
}

/** A member and what speaks against it, for the journal. For a member that lags, `ownLsn` is the position that it should have reached. */
export function consideredAs(member: PeerStatus, objection: MemberObjection | null): Considered {
  const named: Considered = { member: member.name, verdict: objection?.rule ?? 'fit' }
  if (member.kind === 'unreachable') return named
  const { lsn, timeline } = member
  if (objection === null) return { ...named, detail: { lsn, timeline } }
  if (objection.rule === 'too-far-behind') return { ...named, detail: { lsn, ownLsn: objection.neededLsn } }
  return objection.rule === 'old-timeline' ? { ...named, detail: { timeline } } : named
}
