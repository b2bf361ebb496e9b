/**
 * In quorum mode, a candidate needs the votes of enough synchronous standbys (voters) that have no more WAL than itself. But such a vote binds
 * the voter to nothing: it goes on confirming the old primary's WAL, and that primary may only have been frozen. So the winner counts again while
 * it holds the lock. It now counts only "promises": votes of the voters that have switched to following it.
 *
 * Invariant: when the promotion begins, the old primary has too few standbys left to acknowledge a commit that the winner lacks. A voter streams
 * from the old primary again only after that primary has taken the lock again.
 */

import { isSyncLeader, isSyncMember, type SyncState, votesNeeded } from '../../../cluster/keys/sync-state.ts'
import type { ClusterView } from '../../../cluster/keys/view.ts'
import type { Timeline } from '../../../cluster/wal/timeline.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import type { WalPosition } from '../facts/facts.ts'
import { mayBeFailsafePrimary } from '../facts/failsafe-members.ts'
import { wasWinnerPromoted } from '../facts/last-leader.ts'
import { isAhead, isConfirming } from './comparison.ts'

export interface PromiseFacts {
  readonly name: string
  readonly sync: SyncState
  readonly position: WalPosition
  /** The highest timeline number that any member has reserved for a promotion; `null`: none is known. */
  readonly reservedTimeline: Timeline | null
  readonly answers: readonly PeerStatus[]
  /** The old primary was known to have stopped before the voters were asked. A voter's answer from before that stop may lack the last commits. */
  readonly isOldPrimaryStopped: boolean
}

export type PromiseVerdict =
  | { readonly kind: 'promote' }
  /** `give up`: waiting does not help. */
  | { readonly kind: 'wait' | 'give up'; readonly because: string }

/**
 * Whether the agent of the last primary says that its server is no primary, so that `mayBeFailsafePrimary` is false. That server cannot become one
 * without the lock. The last primary is normally the leader in the `sync` key. But an election winner names itself there before its promotion, while
 * it still confirms the WAL of the real old primary. So that leader counts only if the timeline that was last reserved has begun
 * (`wasWinnerPromoted`).
 */
export function hasOldPrimaryEnded(
  view: Pick<ClusterView, 'sync' | 'status' | 'history'>,
  answers: readonly PeerStatus[],
): boolean {
  return answers
    .filter((peer) => isSyncLeader(view.sync, peer.name) && !mayBeFailsafePrimary(peer))
    .some((peer) => wasWinnerPromoted(view, peer.kind === 'reachable' ? [peer] : []))
}

/** Decides whether the winner of the lock has enough promises to promote. If the old primary is known to have stopped, every vote counts as one. */
export function judgePromises({
  name,
  sync,
  position,
  reservedTimeline,
  answers,
  isOldPrimaryStopped,
}: PromiseFacts): PromiseVerdict {
  const voters = answers.filter((peer) => peer.kind === 'reachable').filter((peer) => isSyncMember(sync, peer.name))
  const notAhead = voters.filter(
    (peer) => peer.inRecovery && !isAhead(peer, position) && isConfirming(peer, { ...position, reservedTimeline }),
  )
  // Patroni does not report which member it follows, so its votes count without that check.
  const promised = notAhead.filter(({ follows }) => isOldPrimaryStopped || follows === undefined || follows === name)
  const needed = votesNeeded(sync, name)
  if (promised.length >= needed) return { kind: 'promote' }
  const ahead = voters.find((peer) => !peer.inRecovery || isAhead(peer, position))
  if (ahead) return { kind: 'give up', because: `${ahead.name} has more WAL by now` }
  const missing = sync.voters.filter((voter) => voter !== name && !promised.some((peer) => peer.name === voter))
  const count = `${promised.length} of ${needed} replicas have stopped confirming the WAL of ${sync.leader}`
  if (missing.length === 0) return { kind: 'give up', because: `${count}, and the sync key names no other` }
  const reasons = missing.map((voter) =>
    notAhead.some((peer) => peer.name === voter)
      ? `${voter} may need access to the DCS for that`
      : `${voter} reports no WAL position that counts as a vote`,
  )
  return { kind: 'wait', because: [count, ...reasons].join('; ') }
}
