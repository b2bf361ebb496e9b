/**
 * A server can lose the end of its WAL, through a disk that does not honour fsync or a restored backup, and still start without an error. These pure
 * rules compare the measured end of a stopped server's WAL with what the DCS and the other members know, and decide whether it may recover as a
 * primary.
 */
import { slotName } from '../../cluster/connections/slot-name.ts'
import { clusterTimeline } from '../../cluster/keys/history.ts'
import { isSyncMember } from '../../cluster/keys/sync-state.ts'
import { isLocked, lockOwner } from '../../cluster/keys/view.ts'
import { type Lsn, printLsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import type { IncompleteWalMarker } from '../../cluster/wal/wal-end.ts'
import type { WalOnDisk } from '../../ports/control.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import type { MeasuredWal } from '../../ports/postgres-recovery.ts'
import { walOf } from '../leadership/facts/dcs-trust.ts'
import { type ClusterFacts, isSyncActive } from '../leadership/facts/facts.ts'

/**
 * `in place`: the server starts as the primary that this agent saw running. `crash recovery`: it recovers in single-user mode, perhaps
 * after a reboot.
 */
export type PlannedStart = 'in place' | 'crash recovery' | 'standby'

/** A stopped server whose WAL was measured before anything has started it. */
export interface WalCheckFacts extends ClusterFacts {
  readonly name: string
  readonly wal: MeasuredWal
  readonly start: PlannedStart
  /** The control file shows that it ended as a primary, without a clean shutdown. This is checked only if the WAL is damaged. */
  readonly hasCrashed: boolean
  /** The WAL positions that the other members have reported. */
  readonly answers: readonly PeerStatus[]
}

export interface WalCheck {
  /**
   * Why the server may only be started as a standby; `null`: it may recover as a primary. That recovery writes a checkpoint where
   * the WAL ends, on the same timeline, and would hide that other members have commits there.
   */
  readonly objection: string | null
  /** The evidence that this member lacks WAL that it has confirmed, so that it must neither vote nor lead (incomplete-wal.ts). */
  readonly incomplete: IncompleteWalMarker | null
}

/** WAL is flushed and sent in whole pages, so a position at a page boundary may lie inside a record that the crash has torn. */
const PAGE_BYTES = 8192

/** Whether the `sync` key counts on this member to have acknowledged commits, as the leader or as a synchronous standby. */
export function isCountedBySyncKey(facts: ClusterFacts, name: string): boolean {
  const { sync } = facts.view
  return isSyncActive(facts) && sync.voters.length > 0 && isSyncMember(sync, name)
}

/**
 * Compares the end of the WAL with, in this order: the position that this member has published as the primary, the position of its slot on the
 * leader, and the WAL of the other members. Only damage and the first two can prove that it has lost WAL of its own.
 */
export function checkWal(facts: WalCheckFacts): WalCheck {
  const { wal, name } = facts
  // Damaged WAL is marked as a primary's, unless the server is to start as a standby and did not crash as a primary.
  const kind = facts.start === 'standby' && !facts.hasCrashed ? 'unreadable' : 'unreadable primary'
  if (wal.damage !== null) return { objection: wal.damage, incomplete: { kind, evidence: wal.damage } }
  const ownEnd = `its WAL ends at ${printLsn(wal.lsn)}`
  // WAL counts as lost only if the `sync` key relies on this member, and no torn last record explains the difference.
  const isLost = (position: Lsn): boolean =>
    isCountedBySyncKey(facts, name) && !(position % PAGE_BYTES === 0 && position <= wal.pagesEnd)
  const published = ownPublishedLsn(facts)
  if (published !== null && published > wal.lsn) {
    const evidence = `${ownEnd}, but it had flushed ${printLsn(published)} as the primary`
    return { objection: evidence, incomplete: isLost(published) ? { kind: 'lost', evidence } : null }
  }
  // The position of this member's physical slot on the leader is what this member last reported as flushed.
  const confirmed = facts.view.status.slots?.[slotName(name)] ?? ZERO_LSN
  if (confirmed > wal.lsn && isLost(confirmed)) {
    const evidence = `${ownEnd}, but its replication slot had reached ${printLsn(confirmed)}`
    return { objection: evidence, incomplete: { kind: 'lost', evidence } }
  }
  const otherEvidence = evidenceOfMoreWal(facts) ?? unknownVoter(facts)
  return { objection: otherEvidence === null ? null : `${ownEnd}, but ${otherEvidence}`, incomplete: null }
}

/** No checkpoint record is longer, even with the header of a page inside it. */
const CHECKPOINT_MAX_BYTES = 176

/** A stopped former primary whose WAL could not be measured. */
export interface UnmeasuredWalFacts {
  /** The control file shows that the WAL reaches this position. After a clean shutdown the last record begins there. */
  readonly known: WalOnDisk
  readonly hasCrashed: boolean
  /** Where the lengths of the records lead. It spares an intact primary the start as a standby, which may never open. */
  readonly chainEnd: WalOnDisk | null
  readonly answers: readonly PeerStatus[]
}

/**
 * Names a member that may have more WAL. The server then recovers as a standby, whose replay finds the end of the WAL
 * without adding to it, and the positions are compared before a promotion. A silent member is no reason for that,
 * because a standby may never accept connections (`opensAsStandby`), and then no other member could take over.
 */
export function objectionToUnmeasuredWal({ known, hasCrashed, chainEnd, answers }: UnmeasuredWalFacts): string | null {
  const reached = chainEnd?.timeline === known.timeline && chainEnd.lsn > known.lsn ? chainEnd.lsn : known.lsn
  const end = Math.max(reached, known.lsn + (hasCrashed ? 0 : CHECKPOINT_MAX_BYTES))
  for (const peer of answers) {
    const theirs = walOf(peer)
    if (theirs && theirs.timeline === known.timeline && theirs.lsn > end)
      return `its WAL could not be measured beyond ${printLsn(reached)}, and ${peer.name} has ${printLsn(theirs.lsn)}`
  }
  return null
}

/**
 * The WAL position in the DCS, if this member has published it itself. Until a new primary has written the history, the published position
 * may still be that of its predecessor.
 */
function ownPublishedLsn({ view: { status, history }, name, wal }: WalCheckFacts): Lsn | null {
  const current = Math.max(clusterTimeline(history), 1)
  const isOwn = status.leader?.name === name && (status.timeline ?? 1) === current
  return isOwn && wal.timeline <= current ? status.lastLsn : null
}

/** Says whether the `history` key or another member shows WAL beyond this member's on the same timeline. Returns `null` if neither does. */
function evidenceOfMoreWal({ view, wal, answers }: WalCheckFacts): string | null {
  const ended = view.history?.records?.find(({ timeline }) => timeline === wal.timeline)
  if (ended && ended.lsn > wal.lsn) return `timeline ${wal.timeline} went on to ${printLsn(ended.lsn)}`
  for (const peer of answers) {
    const theirs = walOf(peer)
    if (theirs?.timeline === wal.timeline && theirs.lsn > wal.lsn) return `${peer.name} has ${printLsn(theirs.lsn)}`
  }
  return null
}

/**
 * Names a synchronous standby whose position is unknown, as is common after a power failure. The crashed primary then recovers as a standby,
 * and the election compares the positions later.
 */
function unknownVoter(facts: WalCheckFacts): string | null {
  const { view, name, wal, start, answers } = facts
  const mayLead = !isLocked(view) || lockOwner(view) === name
  if (start !== 'crash recovery' || !mayLead || !wal.opensAsStandby || !isCountedBySyncKey(facts, name)) return null
  const isKnown = (voter: string): boolean => answers.some((peer) => peer.kind === 'reachable' && peer.name === voter)
  const unknown = view.sync.voters.find((voter) => voter !== name && !isKnown(voter))
  return unknown === undefined ? null : `the position of ${unknown} is unknown`
}
