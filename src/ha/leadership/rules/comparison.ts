/**
 * When the primary is lost, the standbys have different amounts of WAL, and the one that is promoted decides which commits survive. This pure
 * comparison says whether a candidate must stand back for a member that has answered, and in quorum mode whether it has enough votes.
 */
import { isSyncLeader, isSyncMember, missingElectors, type SyncState } from '../../../cluster/keys/sync-state.ts'
import { failoverPriority } from '../../../cluster/keys/tags.ts'
import type { Verdict as MemberVerdict } from '../../../cluster/reports/journal-event.ts'
import type { Lsn } from '../../../cluster/wal/lsn.ts'
import type { Timeline } from '../../../cluster/wal/timeline.ts'
import type { WalEnd } from '../../../cluster/wal/wal-end.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import type { Reachable } from '../facts/facts.ts'
import { whyCannotTakeOver } from './member-rules.ts'
import { info, type LogLine, warning } from './rule.ts'
import { type SiteRanks, siteAdvantage } from './site-preference.ts'

/** What a member knows about itself and the cluster when it compares itself with the other members. */
export interface CandidateFacts {
  readonly name: string
  readonly lsn: WalEnd
  /** `null`: the timeline is not known, so only positions are compared. */
  readonly timeline: Timeline | null
  readonly priority: number
  /**
   * The whole `sync` key, whose voters must confirm this member; `null`: votes are not counted. The number of votes needed is its own field `quorum`.
   */
  readonly quorum: SyncState | null
  /** The leader that the `sync` key names; `null`: synchronous replication is off. */
  readonly syncLeader: string | null
  readonly formerLeader: string | null
  /** The highest timeline number that any member has reserved for a promotion; `null`: none is known. */
  readonly reservedTimeline: Timeline | null
  /** Members that will not take over themselves. This member does not give way to them in a tie, whatever their priority. */
  readonly barred?: readonly string[]
  /** Between equal positions the site counts before the priority. */
  readonly siteRanks?: SiteRanks
}

type OwnWal = Pick<CandidateFacts, 'lsn' | 'timeline' | 'reservedTimeline'>
type OnTimeline = { readonly lsn: Lsn; readonly timeline: Timeline | null }

/** `because` says why this member has not won. `lostTo` says in what way the better member is better, and is absent if only votes are missing. */
export type Comparison = (
  | { readonly won: true }
  | { readonly won: false; readonly because: string; readonly lostTo?: MemberVerdict }
) & {
  /** Whether the votes of other members alone prove that this member has every acknowledged commit. */
  readonly hasElectingSet: boolean
  /** The reasons, for the log. */
  readonly notes: readonly LogLine[]
}

/**
 * A member may lead if no answer shows a better candidate, and if it can prove that it has every acknowledged commit.
 * In quorum mode the proof is an electing set: `quorum` + 1 members of the `sync` key, none of which has WAL that this member lacks. Each such member
 * counts as a vote. Suppose that commits waited for any one of b, c and d, and that d is silent. Then b must wait even if it is ahead of c, because a
 * commit may be on d alone.
 */
export function compareCandidate(own: CandidateFacts, answers: readonly PeerStatus[]): Comparison {
  const peers = answers.filter((peer) => peer.kind === 'reachable')
  const notes = peers.flatMap((peer) => reasonsToDisregard(peer, own)).map(info)
  const { quorum: sync } = own
  // An elector is a member of the `sync` key that counts as a vote: its answer proves that this member has all its commits. `missing` counts the
  // electors still needed.
  const electors = peers
    .filter((peer) => sync && isSyncMember(sync, peer.name) && !isAhead(peer, own) && isConfirming(peer, own))
    .map(({ name }) => name)
  const missing = sync ? missingElectors(sync, [own.name, ...electors]) : 0
  // Without enough votes only the leader of the `sync` key can win. If it gave way in a tie, no member would lead.
  const isOnlyCandidate = sync !== null && missing > 0 && isSyncLeader(sync, own.name)
  const ownInTies = isOnlyCandidate ? { ...own, barred: peers.map(({ name }) => name) } : own
  for (const peer of peers) {
    const objection = objectionOf(peer, ownInTies)
    if (!objection) continue
    const lostTo = peerVerdict(peer, ownInTies)
    return { won: false, because: objection.text, lostTo, hasElectingSet: false, notes: [...notes, objection] }
  }
  if (!sync) return { won: true, hasElectingSet: false, notes }

  if (electors.length > 0) notes.push(info(`This member has all that ${electors.join(', ')} may have acknowledged`))
  // The leader of the `sync` key wrote every commit itself. A standby with more WAL shows that this leader has lost WAL since.
  const isIntactLeader =
    isSyncLeader(sync, own.name) && peers.every((peer) => !isAhead(peer, own) || isPassedOver(peer, own))
  if (missing === 0 || isIntactLeader) return { won: true, hasElectingSet: missing === 0, notes }
  const because =
    sync.quorum === 0
      ? 'it is no synchronous standby, and none has voted for it'
      : `${Math.max(sync.quorum - missing, 0)} of ${sync.quorum} votes are not enough`
  return { won: false, because, hasElectingSet: false, notes }
}

/**
 * How a peer compares with this member, in the terms of the journal. `passed-over` means that the peer is on an abandoned timeline (`isPassedOver`).
 */
export function peerVerdict(peer: PeerStatus, own: CandidateFacts): MemberVerdict {
  if (peer.kind === 'unreachable') return 'unreachable'
  // A second primary would be split-brain, whatever the tags of the first one say.
  if (!peer.inRecovery) return 'primary'
  if (isPassedOver(peer, own)) return 'passed-over'
  // A member that may not lead is no rival, but it still votes. If it has more WAL, another rule (`catchUpFirst`) has this member stream that WAL
  // first.
  const unable = whyCannotTakeOver(peer)
  if (unable) return unable.rule
  if (isAhead(peer, own)) return 'ahead'
  if (peer.lsn !== own.lsn || peer.timeline !== own.timeline) return 'behind'
  return tieBreak(peer, own)
}

/** Decides between equal positions, by the preferred site and then by `failover_priority`. `equal` means that the peer has no advantage. */
function tieBreak(peer: Reachable, own: CandidateFacts): MemberVerdict {
  const advantage = siteAdvantage(own.siteRanks, peer.name, own.name)
  if (advantage !== 0) return advantage > 0 && !isAhead(own, peer) ? 'equal-in-preferred-site' : 'equal'
  return failoverPriority(peer.tags) > own.priority ? 'equal-with-priority' : 'equal'
}

/** Why this member must stand back for the peer. Tools match these texts. */
function objectionOf(peer: Reachable, own: CandidateFacts): LogLine | null {
  const { name } = peer
  const verdict = peerVerdict(peer, own)
  if (verdict === 'primary') return warning(`Primary (${name}) is still alive`)
  if (whyCannotTakeOver(peer) || reasonsToDisregard(peer, own).length > 0) return null
  if (verdict === 'ahead') return info(aheadText(name))
  // Giving way to a member that will not take the lock would leave the cluster without a primary.
  const isCandidate =
    name !== own.formerLeader && !own.barred?.includes(name) && (!own.quorum || isSyncMember(own.quorum, name))
  const tie = tieBreak(peer, own)
  // An LSN of 0 means that the peer reports no position.
  if (!isCandidate || peer.lsn === 0 || peer.lsn !== own.lsn || tie === 'equal') return null
  return info(
    tie === 'equal-in-preferred-site'
      ? `${name} has the same WAL position and is in the preferred site`
      : `${name} has equally tolerable WAL position and priority ${failoverPriority(peer.tags)}, while this node has priority ${own.priority}`,
  )
}

/** Why a peer that looks like the better candidate does not hold this member back. The list is empty for any other peer. */
function reasonsToDisregard(peer: Reachable, own: CandidateFacts): readonly string[] {
  const { name } = peer
  const verdict = peerVerdict(peer, own)
  if (verdict === 'passed-over')
    return [`Ignoring timeline ${peer.timeline} of ${name}: it was passed over when this node was elected`]
  // In synchronous mode, WAL that only the former leader has was never acknowledged to a client.
  if (verdict === 'ahead' && name.toLowerCase() === own.syncLeader?.toLowerCase())
    return [aheadText(name), 'That does not count: it is the former leader, and its extra WAL was never acknowledged']
  if (verdict === 'equal-with-priority' && name === own.formerLeader)
    return [`The higher failover_priority of ${name} does not count, because it is the former leader`]
  return []
}

function aheadText(name: string): string {
  return `Wal position of ${name} is ahead of my wal position`
}

/** Whether the position of a peer that is not ahead proves that this member has every commit that the peer has confirmed. */
export function isConfirming(peer: Reachable, own: OwnWal): boolean {
  if (peer.lsn === 0) return false
  if (peer.lsn > own.lsn) return hasOnlyAbandonedWal(peer, own)
  // A member that does not know its timeline may have begun it a moment ago, and have acknowledged commits on it.
  return (peer.timeline === null) === (own.timeline === null)
}

/**
 * Whether a peer's extra WAL on an older timeline was never acknowledged. This member must be on the timeline of the last election, which began with
 * every commit that was acknowledged until then. A peer that has replayed an older timeline past the LSN at which that new timeline began cannot
 * have received the new one. So its extra WAL holds no acknowledged commit.
 *
 * The check uses `replayed`, not `peer.timeline`. That value is cached, and the peer's LSN may already be on the new timeline.
 */
function hasOnlyAbandonedWal({ replayed }: Reachable, own: OwnWal): boolean {
  if (!replayed || own.timeline === null || own.timeline !== own.reservedTimeline) return false
  return replayed.timeline < own.timeline && replayed.lsn > own.lsn
}

/**
 * Positions on different timelines cannot be compared. The WAL that a member has beyond the end of its timeline was given up when the next
 * timeline began, however much it is.
 *
 * Example: timeline 2 began at 0/5000. Member b is on it, at 0/5100; member c is still on timeline 1, at 0/9000. b is ahead.
 */
export function isAhead(peer: OnTimeline, own: OnTimeline): boolean {
  if (own.timeline !== null && peer.timeline !== null && own.timeline !== peer.timeline)
    return peer.timeline > own.timeline
  return peer.lsn > own.lsn
}

/**
 * Whether a peer's newer timeline was abandoned before the election of this member, and so does not count.
 *
 * Example: member b was elected with every acknowledged commit, and the `sync` key has named it as the leader since, so no other member was
 * promoted after it. For its promotion b reserved timeline 11, which it never began. Member a is on timeline 10, which is newer than b's 9
 * but began before that election, and nothing was acknowledged on it. So b does not wait for a.
 *
 * There are two exceptions. If a has more WAL than b, it may hold what b had at its election and has lost since. If a's timeline has reached
 * the number that b reserved, b's reservation may come from a DCS that was restored from a backup, and a may have been promoted after b.
 */
function isPassedOver(peer: Reachable, own: CandidateFacts): boolean {
  if (!own.quorum || !isSyncLeader(own.quorum, own.name)) return false
  if (own.timeline === null || peer.timeline === null || own.reservedTimeline === null) return false
  return own.timeline < peer.timeline && peer.timeline < own.reservedTimeline && peer.lsn <= own.lsn
}
