/*
 * After a failover, a member may have WAL that the new leader lacks. It has then diverged, and needs a repair: `pg_rewind` or a new copy. These types
 * hold what the agent remembers between cycles about its comparison with the leader's timeline history, and about such repairs.
 */
import type { Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { DiscardedWal } from '../data/compare-histories.ts'
import type { DataVerdict } from '../data/data-verdict.ts'

/** A leader and its timeline. The result of a comparison is valid only for this pair. */
export interface LeaderTimeline {
  readonly name: string
  readonly timeline: Timeline
}

/** A divergence that a comparison has found: the local WAL is not all in the history of the named leader. */
export interface DivergenceFinding extends LeaderTimeline {
  /** Where the leader left the local timeline. */
  readonly fork: Lsn | null
  /** The histories differ although their timelines have the same number. */
  readonly numberUsedTwice: boolean
  /** pg_rewind would leave changes behind, so only a new copy repairs the data. */
  readonly misleadsRewind?: boolean
  /** The local WAL that a repair would discard, if that is known. */
  readonly loss: DiscardedWal | null
}

/** A sign that the number of the local timeline is used for another history too (data/reused-timeline.ts). */
export interface Reuse {
  readonly timeline: Timeline
  /** A comparison with a leader has confirmed the sign. */
  readonly isProven: boolean
  /** The lock holder that gave the sign. */
  readonly leader: string
  /** When an unproven sign stops holding the standby back; `null`: it has. The sign is then kept, so that it is not raised again. */
  readonly until: Instant | null
}

/** What this member knows about how its history compares with its leader's. Written only in data/. */
export interface Divergence {
  /** The leader for which no repair is due, because the data match its history or no setting would allow a repair. */
  readonly clearedFor: LeaderTimeline | null
  readonly finding: DivergenceFinding | null
  /** This lasts until a comparison shows that the leader has the local WAL, or the data are replaced. */
  readonly reuse: Reuse | null
  /** A comparison was due, and the leader has not answered yet. */
  readonly isComparisonPending: boolean
  /** The leader that has let a question time out, and when a running standby asks it again. */
  readonly silence: { readonly leader: string; readonly until: Instant } | null
  /** `rewound` lasts until the server has started, and `failed` until the next comparison. */
  readonly lastRepair: 'rewound' | 'failed' | null
  /** The verdict on whether the local data may be discarded, from the last comparison with the named leader. */
  readonly lastVerdict: { readonly leader: string; readonly verdict: DataVerdict; readonly at: Instant } | null
  /** Why the histories could not be compared or repaired at the last attempt; `null`: nothing is known to stand in the way. */
  readonly obstacle: string | null
  /** The number of repairs that have failed in a row. */
  readonly failures: number
  /** The last rewind failed, and no setting allowed a new copy in its place. */
  readonly awaitsReinitPermission: boolean
  /** No repair is attempted before this moment. */
  readonly retryAt: Instant
}
