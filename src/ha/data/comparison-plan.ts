/**
 * After a failover, a member's timeline history has to be compared with the leader's to find diverged WAL. That needs a connection to the leader, so
 * it is not done in each cycle. These pure rules say when a comparison is due.
 *
 * Invariant: a comparison of histories counts only for the leader, the timeline and the data that it compared. Otherwise the agent
 * could discard WAL that the present leader has, or let a standby replay one history on top of another.
 */
import type { Instant } from '../../cluster/time.ts'
import type { Divergence, LeaderTimeline } from '../state/divergence.ts'

/** The local server, as this cycle has found it. */
export type LocalServerState = RunningStandby | 'stopped'

export interface RunningStandby {
  /** This cycle points the standby at another upstream. */
  readonly isChangingUpstream: boolean
  /** The standby's timeline suggests that it cannot follow the leader. */
  readonly mayHaveDiverged: boolean
  /** The standby streams a later timeline than the leader has published, so the DCS is outdated. */
  readonly isAheadOfDcs: boolean
}

interface ComparisonFacts {
  readonly server: LocalServerState
  /** The leader's name and its published timeline. It is `null` without a leader, and in a standby cluster, whose primary publishes nothing. */
  readonly leader: LeaderTimeline | null
  readonly isPaused: boolean
  readonly now: Instant
}

/** Whether the result of a comparison with `compared` still holds for the present leader and its timeline. */
export function isValidForSource(compared: LeaderTimeline, leader: LeaderTimeline): boolean {
  return compared.name === leader.name && compared.timeline >= leader.timeline
}

/** Whether a comparison has found a divergence that is still to be repaired. After a failed repair, the next attempt needs a new comparison. */
export function awaitsRepair({ finding, lastRepair }: Divergence): boolean {
  return finding !== null && lastRepair !== 'failed'
}

/** Whether a divergence was found or its repair has failed. */
export function isUnrepaired({ finding, lastRepair }: Divergence): boolean {
  return finding !== null || lastRepair === 'failed'
}

/** Whether a sign of a reused timeline number still holds the standby back (reused-timeline.ts). */
export function awaitsWalComparison({ reuse }: Divergence): boolean {
  return reuse !== null && (reuse.isProven || reuse.until !== null)
}

export function isComparisonDue(known: Divergence, { server, leader, isPaused, now }: ComparisonFacts): boolean {
  const { clearedFor, lastRepair } = known
  if (lastRepair === 'failed' && known.awaitsReinitPermission && !isPaused && now >= known.retryAt) return true
  // The files of a stopped server may have changed in any way, unless a repair was the last to touch them.
  if (server === 'stopped') return lastRepair === null
  if (server.mayHaveDiverged || (awaitsWalComparison(known) && leader !== null && lastRepair !== 'failed')) return true
  if (leader === null || lastRepair === 'failed' || server.isAheadOfDcs) return false
  // A standby whose history matched the last leader's connects to the new leader before any comparison, because commits may be waiting for it.
  return clearedFor === null || (!server.isChangingUpstream && !isValidForSource(clearedFor, leader))
}
