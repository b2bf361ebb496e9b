/**
 * A DCS that was restored from a snapshot does not say so, and its old keys could elect a member that lacks commits. The keys are known to be current
 * only while a primary runs, because it corrects them in every cycle. This file tracks whether the agent has seen a working primary since the last
 * gap (`ttl` without a read of the DCS) or rollback (a key's version went down). rules/outdated-dcs.ts draws the conclusions.
 */
import type { Version } from '../../../cluster/keys/stored.ts'
import { type ClusterView, leaderMember, lockOwner, memberNamed } from '../../../cluster/keys/view.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../../../cluster/time.ts'
import type { Lsn } from '../../../cluster/wal/lsn.ts'
import type { Timeline } from '../../../cluster/wal/timeline.ts'
import type { PeerStatus } from '../../../ports/peers.ts'

/** Whether the keys in the DCS are known to be current. */
export interface DcsTrust {
  /** This agent has seen a primary at work, and has read the DCS without a gap or a rollback since. */
  readonly isConfirmed: boolean
  /** When the last successful read of the DCS was made. */
  readonly readAt: Instant
  /** The previous read; `null`: it failed, or there was none. */
  readonly previous: Read | null
  /** Since when the same running primary has had the lock in every read; `null`: the last two reads did not show one. */
  readonly ledSince: Instant | null
  /** Since when every read has had this member's key, without a gap; `null`: the last one lacked it. */
  readonly listedSince: Instant | null
  /** The highest version of `sync` since a working primary was last seen. A lower one in the DCS is a sign of a restore. */
  readonly syncVersion: Version | null
  /**
   * The highest timeline since a working primary was last seen: one reserved in the DCS or, while the keys are unconfirmed, one that a member has
   * reported. A lower one in the DCS is a sign of a restore.
   */
  readonly timeline: number
  /**
   * Like `timeline`, but only from the members' answers, and counted even while the keys are confirmed. It is no sign of a restore. It serves only to
   * give the next promotion a higher timeline.
   */
  readonly answeredTimeline: number
  /** The version of a `failover` key that was already there after a gap or a rollback: it may come from a snapshot. */
  readonly staleRequestVersion: Version | null
  /**
   * A moment after which the leader is known to have renewed its lease. It renews just before it publishes a higher WAL position or a new renewal
   * mark, so this is the time of the last read before such a change.
   */
  readonly renewedAfter: Instant | null
  /**
   * The renewal mark in `status`, a number that the leader changes with each renewal of its lease, and when this agent first read its present value.
   */
  readonly renewal: { readonly mark: number; readonly seenAt: Instant } | null
}

/** What two successive reads are compared by: the lock's owner, the leader's published LSN, and the versions of the keys `status` and `sync`. */
interface Read {
  readonly owner: string | null
  readonly lsn: number
  readonly status: Version | null
  readonly sync: Version | null
}

export const NO_TRUST: DcsTrust = {
  isConfirmed: false,
  readAt: LONG_AGO,
  previous: null,
  ledSince: null,
  listedSince: null,
  syncVersion: null,
  timeline: 0,
  answeredTimeline: 0,
  staleRequestVersion: null,
  renewedAfter: null,
  renewal: null,
}

/**
 * After a primary has had the lock for this many `ttl`, the keys count as current even if it is idle and publishes nothing new. A lock that was
 * only restored from a snapshot is not renewed, and expires after one `ttl`.
 */
const LIVE_AFTER_TTLS = 2

export function trustAfterFailedRead(trust: DcsTrust): DcsTrust {
  return { ...trust, isConfirmed: false, previous: null }
}

/** The WAL position that a running or starting member reports; `null`: it reports none. */
export function walOf(peer: PeerStatus): { readonly lsn: Lsn; readonly timeline: Timeline | null } | null {
  return peer.kind === 'reachable' ? peer : (peer.aboutToStartFrom ?? null)
}

/**
 * Remembers the highest timeline that the answering members are on, or have heard of from others (`heardTimeline`). A timeline that the DCS does not
 * know is a sign of a restore, even after the member on it has stopped answering.
 */
export function trustAfterAnswers(trust: DcsTrust, answers: readonly PeerStatus[]): DcsTrust {
  const timelines = answers.map((peer) => Math.max(walOf(peer)?.timeline ?? 0, peer.heardTimeline ?? 0))
  const timeline = trust.isConfirmed ? trust.timeline : Math.max(trust.timeline, ...timelines)
  return { ...trust, timeline, answeredTimeline: Math.max(trust.answeredTimeline, ...timelines) }
}

/** Whether the last read of the DCS was so long before `now` that another member may have won and lost the lock unseen. */
export function mayHaveMissedLeader({ readAt }: DcsTrust, now: Instant, ttlMs: number): boolean {
  return elapsedMs(readAt, now) >= ttlMs
}

/**
 * Updates the trust after a successful read. It is lost after a failed read, a gap or a rollback. It is regained when the same running primary has
 * held the lock in successive reads, and has either published a higher LSN or outlasted `LIVE_AFTER_TTLS`.
 */
export function trustAfterRead(
  trust: DcsTrust,
  view: ClusterView,
  now: Instant,
  ttlMs: number,
  self: string,
): DcsTrust {
  const { status, sync } = view
  const read: Read = { owner: lockOwner(view), lsn: status.lastLsn, status: status.version, sync: sync.version }
  // A working primary vouches for this read, whose values then replace the remembered ones. Without one, the highest values are kept.
  const onlyThisRead = { syncVersion: sync.version, timeline: status.timeline ?? 0, answeredTimeline: 0 }
  const highestSeen = {
    syncVersion: isOlder(sync.version, trust.syncVersion) ? trust.syncVersion : sync.version,
    timeline: Math.max(onlyThisRead.timeline, trust.timeline),
    answeredTimeline: trust.answeredTimeline,
  }
  const { previous } = trust
  const mark = status.leader?.renewal
  const hasRenewed = mark !== undefined && mark !== trust.renewal?.mark
  const renewal = hasRenewed ? { mark, seenAt: now } : trust.renewal
  const isAfterGap = mayHaveMissedLeader(trust, now, ttlMs)
  const listedSince = memberNamed(view, self) ? ((isAfterGap ? null : trust.listedSince) ?? now) : null
  const fromThisRead = { readAt: now, previous: read, listedSince, renewal }
  if (previous === null || isAfterGap || isRolledBack(read, previous))
    return { ...NO_TRUST, ...highestSeen, ...fromThisRead, staleRequestVersion: view.failover?.version ?? null }
  const leader = leaderMember(view)?.data
  const hasSamePrimary = read.owner === previous.owner && leader?.role === 'primary' && leader.state === 'running'
  const ledSince = hasSamePrimary ? (trust.ledSince ?? now) : null
  const hasAdvanced = read.lsn > previous.lsn
  const hasWorkingPrimary = ledSince !== null && (hasAdvanced || elapsedMs(ledSince, now) >= LIVE_AFTER_TTLS * ttlMs)
  return {
    ...trust,
    ...(hasWorkingPrimary ? { ...onlyThisRead, isConfirmed: true } : highestSeen),
    ...fromThisRead,
    ledSince,
    renewedAfter: hasAdvanced || hasRenewed ? trust.readAt : trust.renewedAfter,
  }
}

function isRolledBack(read: Read, previous: Read): boolean {
  return isOlder(read.status, previous.status) || isOlder(read.sync, previous.sync)
}

/** In every DCS the versions of `sync` and `status` are decimal revisions that only grow. */
export function isOlder(one: Version | null, than: Version | null): boolean {
  if (one === null || than === null) return false
  return one.length === than.length ? one < than : one.length < than.length
}
