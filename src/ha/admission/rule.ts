/**
 * Decides when a leader that is not promoted yet may admit clients. Clients should see only commits that are replicated, but a primary shows every
 * commit in its WAL, also those that were still waiting for a standby. So in the synchronous modes a leader stays a hot standby until the other
 * members have its WAL (the catch-up). No acknowledged commit depends on this wait: `synchronous_standby_names` protects those. So the wait may end
 * without success: at its time limit, or at once if all awaited standbys need a primary first, as for a rewind.
 *
 * In *strict mode* (`minimumSync` above 0) commits wait even if no synchronous standby is left. The *voters* are the synchronous standbys that the
 * `sync` key names. There are three waits, whose time limits are in src/cluster/reports/waits.ts:
 * - `further standbys` (`GRACE_MS`): one standby already has the WAL, or there is none to wait for outside strict mode.
 * - `standbys` (`retry_timeout`): the usual wait outside strict mode. Strict mode uses it while none of the awaited standbys is ready.
 * - `strict standbys` (`ttl`): the usual wait in strict mode.
 */

import type { Member } from '../../cluster/keys/member.ts'
import { isSyncLeader, isVoter } from '../../cluster/keys/sync-state.ts'
import { NameSet } from '../../cluster/name-set.ts'
import { type BoundedWait, WAITS, waitLimitMs } from '../../cluster/reports/waits.ts'
import { isSyncBarred, minimumSync, wantedSync } from '../../cluster/settings/settings.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import { type ClusterFacts, isSyncActive, type WalPosition } from '../leadership/facts/facts.ts'

export interface Leader extends ClusterFacts {
  readonly name: string
}

/** Another member that could be a synchronous standby. Its `lsn` and `timeline` are `null` if they are not known. */
export interface Standby {
  readonly name: string
  readonly lsn: Lsn | null
  readonly timeline: Timeline | null
  /**
   * Not set if the standby streams, or runs and knows its position. `silent`: its agent has said nothing about its server. `empty`: it has no data.
   * `not ready`: its server is stopped or starting. `delayed`: its replay is delayed or paused, so it cannot begin to stream.
   */
  readonly state?: 'silent' | 'empty' | 'not ready' | 'delayed'
}

export interface CatchUpFacts extends Leader {
  /** Where the leader's WAL ends; `null`: that is not known yet. */
  readonly end: (Omit<WalPosition, 'lsn'> & { readonly lsn: Lsn }) | null
  readonly standbys: readonly Standby[]
  readonly waitedMs: number
  /** The time since a standby last appeared or received WAL. */
  readonly stalledMs: number
}

export interface CatchUpVerdict {
  /** `replicated`: enough standbys have the leader's WAL. `give up`: the leader stops waiting although they do not. */
  readonly kind: 'replicated' | 'wait' | 'give up'
  readonly because: string
  /** The answers that are still missing cannot change this verdict. */
  readonly isFinal?: true
  /** The limit that ends a wait first. It is absent if the wait has none. */
  readonly limit?: Limit
}

interface Limit {
  readonly name: BoundedWait
  readonly leftMs: number
}

/** How long the leader waits for members that its commits do not need. */
export const [GRACE_MS] = WAITS['further standbys'].limit

/** The facts, with the standbys sorted by what they can contribute. */
interface Tally extends CatchUpFacts {
  readonly isStrict: boolean
  /** The delayed replicas, which are not waited for. */
  readonly delayed: readonly Standby[]
  /** The standbys that have answered and are not in `delayed`. */
  readonly awaited: readonly Standby[]
  /** Those of `awaited` that have all of the leader's WAL, and those that do not. */
  readonly holders: readonly Standby[]
  readonly behind: readonly Standby[]
  /** How many synchronous standbys have all of the leader's WAL, and how many confirmations a commit would need. */
  readonly counted: number
  readonly needed: number
}

/** The first reason that ends the wait now decides. If there is none, the wait with the nearest limit is reported. */
export function judgeCatchUp(facts: CatchUpFacts): CatchUpVerdict {
  const tally = tallyOf(facts)
  const withOnlyDelayed = judgeDelayed(tally, tally.standbys)
  if (withOnlyDelayed) return withOnlyDelayed
  // With that many synchronous standbys, the leader's WAL is as safe as an acknowledged commit.
  if (tally.counted >= tally.needed) return { kind: 'replicated', because: countText(tally) }
  const verdicts = [anyHolderAfterGrace, standbysNeedPrimary, timeLimit].flatMap((rule) => rule(tally) ?? [])
  // A verdict that ends the wait has no `limit`, and so sorts before every `wait`.
  const [first] = verdicts.toSorted((a, b) => (a.limit?.leftMs ?? 0) - (b.limit?.leftMs ?? 0))
  return first ?? { kind: 'wait', because: shortfallText(tally) }
}

/** Gives `wait` until `passedMs` has reached the time limit of the named wait, and then the verdict `end`, or else `give up`. */
function waitUpTo(name: BoundedWait, passedMs: number, tally: Tally, end?: CatchUpVerdict): CatchUpVerdict {
  const leftMs = waitLimitMs(name, tally.settings) - passedMs
  const because = shortfallText(tally)
  return leftMs > 0 ? { kind: 'wait', because, limit: { name, leftMs } } : (end ?? { kind: 'give up', because })
}

/**
 * After `GRACE_MS`, one standby with all of the leader's WAL is enough. While a standby that the `sync` key names is behind, that time starts
 * anew whenever a standby receives WAL.
 */
function anyHolderAfterGrace(tally: Tally): CatchUpVerdict | null {
  const { view, holders, behind, stalledMs, waitedMs } = tally
  const isVoterBehind = behind.some(({ name }) => isVoter(view.sync, name))
  const end = { kind: 'replicated', because: `its WAL is on ${names(holders)}` } as const
  return holders.length === 0 ? null : waitUpTo('further standbys', isVoterBehind ? stalledMs : waitedMs, tally, end)
}

/** Ends the wait if all awaited standbys need a rewind or a base backup. Both need a primary, so waiting for them would be a deadlock. */
function standbysNeedPrimary({ awaited, end }: Tally): CatchUpVerdict | null {
  if (awaited.length === 0 || !awaited.every((one) => one.state === 'empty' || hasDiverged(one, end))) return null
  return { kind: 'give up', because: `${names(awaited)} must first be rewound or copied from a primary` }
}

/** In strict mode the leader waits as long as a standby makes progress. */
function timeLimit(tally: Tally): CatchUpVerdict | null {
  const { isStrict, standbys, awaited, stalledMs } = tally
  // Without strict mode, progress does not extend the wait, because clients cannot write meanwhile.
  if (!isStrict) return waitUpTo(awaited.length > 0 ? 'standbys' : 'further standbys', tally.waitedMs, tally)
  // Without any other member a primary in strict mode could not commit anyway, so the wait then has no limit.
  if (standbys.length === 0) return null
  // A standby that does not accept connections may itself be waiting for a primary, so the shorter limit applies if all are in that state.
  const isNoneReady = awaited.length > 0 && awaited.every(({ state }) => state !== undefined)
  return waitUpTo(isNoneReady ? 'standbys' : 'strict standbys', stalledMs, tally)
}

function tallyOf(facts: CatchUpFacts): Tally {
  const { end, standbys } = facts
  const { sync } = facts.view
  const isStrict = minimumSync(facts.settings) > 0
  const hasLeaderWal = ({ lsn, timeline }: Standby): boolean =>
    timeline === end?.timeline && lsn !== null && lsn >= end.lsn
  // A delayed replica that has the leader's WAL counts only in strict mode. Otherwise it could bring about the verdict `replicated`, after which the
  // new primary keeps its synchronous standbys until they connect (catch-up.ts). A delayed replica connects late, and commits would wait meanwhile.
  const delayed = standbys.filter((one) => one.state === 'delayed' && !(isStrict && hasLeaderWal(one)))
  const awaited = standbys.filter((one) => one.state !== 'silent' && !delayed.includes(one))
  const holders = awaited.filter(hasLeaderWal)
  const behind = awaited.filter((one) => !hasLeaderWal(one))
  const leftOut = new NameSet([facts.name, ...delayed.map(({ name }) => name)])
  const voters = sync.voters.filter((voter) => !leftOut.has(voter))
  // A former primary that the `sync` key still names as leader counts like a voter, because the new primary inherits it as one (src/ha/sync/plan.ts).
  // If the key names no usable voter, any standby counts.
  const countsAsSynchronous = ({ name }: Standby): boolean =>
    voters.length === 0 || isVoter(sync, name) || isSyncLeader(sync, name)
  // A commit needs the confirmations of all voters but `quorum`, which is 0 outside quorum mode. Delayed replicas and this leader cannot give one.
  const needed = Math.max(1, Math.min(sync.voters.length - sync.quorum, voters.length))
  return {
    ...facts,
    isStrict,
    delayed,
    awaited,
    holders,
    behind,
    counted: holders.filter(countsAsSynchronous).length,
    needed,
  }
}

function countText({ counted, needed }: Tally): string {
  return `${counted} of ${needed} synchronous standbys have its WAL`
}

function shortfallText(tally: Tally): string {
  const { behind, delayed } = tally
  if (behind.length > 0) return `${countText(tally)}; it is missing on ${names(behind)}`
  return `${countText(tally)}; ${delayed.length > 0 ? delayedText(delayed) : 'no further standby answers'}`
}

/**
 * If only delayed replicas are left, a leader outside strict mode goes on as if it had no standbys.
 * @param crashed as for `keepsSyncStandbys`
 * @returns `null` if there is no delayed replica, or the leader has to wait even without those
 */
export function judgeDelayed(
  leader: Leader,
  standbys: readonly Standby[],
  crashed?: string | null,
): CatchUpVerdict | null {
  const delayed = standbys.filter(({ state }) => state === 'delayed')
  const members = leader.view.members.filter(({ name }) => !delayed.some((one) => one.name === name))
  if (delayed.length === 0 || keepsSyncStandbys({ ...leader, view: { ...leader.view, members } }, crashed)) return null
  return { kind: 'give up', because: delayedText(delayed), isFinal: true }
}

const names = (standbys: readonly Standby[]): string => standbys.map(({ name }) => name).join(', ')

function delayedText(delayed: readonly Standby[]): string {
  return `the replay on ${names(delayed)} is delayed or paused`
}

/** Whether the standby's WAL is outside the leader's history. `end.timelineSwitches` lists the leader's timeline switches, if they are known. */
function hasDiverged({ lsn, timeline }: Standby, end: CatchUpFacts['end']): boolean {
  if (lsn === null || timeline === null || !end?.timeline || timeline === end.timeline) return false
  if (end.timelineSwitches === null) return timeline > end.timeline
  return !end.timelineSwitches.some((left) => left.timeline === timeline && lsn <= left.switchpoint)
}

/** Converts the members' REST answers to standbys. Primaries, and members whose agent has said nothing about its server, are left out. */
export function standbysAmong(answers: readonly PeerStatus[]): readonly Standby[] {
  return answers.flatMap((peer): readonly Standby[] => {
    const { name } = peer
    if (peer.kind === 'reachable') {
      const state = peer.replayWaits ? ({ state: 'delayed' } as const) : {}
      return peer.inRecovery ? [{ name, lsn: peer.lsn, timeline: peer.timeline, ...state }] : []
    }
    // `unreachable` only means that the member gives no usable WAL position. Its agent has still answered if it reports a stopped server, a standby
    // that cannot prove the end of its WAL (`unproven`), or a server that is about to start (`aboutToStartFrom`).
    const hasAnswered = peer.stopped || peer.unproven || peer.aboutToStartFrom !== undefined
    return hasAnswered ? [{ name, lsn: null, timeline: null, state: 'not ready', ...peer.aboutToStartFrom }] : []
  })
}

/**
 * Whether the leader has to wait for the catch-up. It does in a synchronous mode, outside a pause, if the `sync` key names another member and the
 * leader keeps its synchronous standbys. A failover could then go to that member, and lose what only this leader has.
 */
export function mustAwaitStandbys(leader: Leader): boolean {
  const { sync } = leader.view
  const namesAnother = sync.voters.length > 0 || !isSyncLeader(sync, leader.name)
  return isSyncActive(leader) && !leader.settings.paused && namesAnother && keepsSyncStandbys(leader)
}

/**
 * Whether a new primary keeps its predecessor's synchronous standbys, although none of them is connected yet. It does in strict mode, and otherwise
 * if some other member may come back as a synchronous standby. A member that still calls itself a primary is not expected back: it is the former
 * leader, which was lost or shut down.
 * @param crashed a former leader that needs crash recovery and a rewind before it can stream, which no commit should wait for
 */
export function keepsSyncStandbys({ name: self, view, settings }: Leader, crashed: string | null = null): boolean {
  const isGone = ({ name, data: { role, state } }: Member): boolean =>
    name === crashed || (role === 'primary' && (state === 'running' || state === 'stopped'))
  const mayReturn = view.members.some(
    (one) => one.name !== self && !isSyncBarred(settings, one.data.tags) && !isGone(one),
  )
  return minimumSync(settings) > 0 || (wantedSync(settings) > 0 && mayReturn)
}
