import type { Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'

/** The state of this member's promotion, from winning the lock until its server is a primary. Written only by promotion/attempt.ts. */
export interface Promotion {
  /** The result of the `pre_promote` script since this member last won the lock. */
  readonly prePromote: 'none' | 'running' | 'passed' | 'failed'
  /** This member has won the lock during a pause, as the candidate of a manual failover or switchover, and has not begun its promotion yet. */
  readonly isRequestedInPause: boolean
  /** The last promotion did not succeed. */
  readonly failed: boolean
  /** When an obstacle first postponed the promotion, since this member last won the lock. */
  readonly obstructedAt: Instant | null
  /** The timeline that this agent has reserved for the promotion. A view of the DCS may not show it yet, or may no longer show it. */
  readonly reserved: Timeline | null
  /** PostgreSQL was asked to promote onto the reserved timeline, so a further attempt must reserve another timeline ID. */
  readonly begun: boolean
  /** The promotion began in the current pause, which happens only on request. The standbys may then be rewound. */
  readonly isOfThisPause: boolean
  /** The progress of WAL replay during the promotion. It is set only if the promotion takes longer than the agent has waited for it. */
  readonly replay: PromotionReplay | null
  /** When this member last gave up a stuck promotion. */
  readonly handedOverAt: Instant | null
}

/** Replay on a server that was told to promote and is still in recovery. */
export interface PromotionReplay {
  readonly lsn: Lsn
  /** When replay was first seen at this position. */
  readonly since: Instant
  /** A stall of this promotion has been written to the journal. */
  readonly isReported: boolean
}
