import type { Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'

/** The way from the lock to a primary. Written only by promotion/attempt.ts. */
export interface Promotion {
  /** What the `pre_promote` script says about the lock that this member has now. */
  readonly prePromote: 'none' | 'running' | 'passed' | 'failed'
  /** A request has won this lock in a pause, and its promotion is still to come. */
  readonly isRequestedInPause: boolean
  /** The last promotion did not succeed. */
  readonly failed: boolean
  /** The timeline that this agent has reserved for the promotion. A view of the DCS may not show it yet, or no longer. */
  readonly reserved: Timeline | null
  /** PostgreSQL was told to begin the reserved timeline, so another promotion needs another number. */
  readonly begun: boolean
  /** The promotion began in the current pause, which happens only on request. The standbys may then be rewound. */
  readonly isOfThisPause: boolean
  /** This is set only for a promotion that outlasts the agent's wait for it. */
  readonly replay: PromotionReplay | null
  /** When this member last gave up a stuck promotion. */
  readonly handedOverAt: Instant | null
}

/** Replay on a server that was told to promote and is still in recovery. */
export interface PromotionReplay {
  readonly lsn: Lsn
  /** When replay was first seen at this position. */
  readonly since: Instant
  /** The journal has a stall of this promotion. */
  readonly isReported: boolean
}
