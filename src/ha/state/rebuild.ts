import type { Observed } from '../../cluster/reports/member-problem.ts'
import type { Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { WalSearch } from '../../cluster/wal/missing-wal.ts'
import type { WalEnd } from '../../cluster/wal/wal-end.ts'
import type { StreamError } from '../../ports/postgres-probes.ts'
import type { DataVerdict } from '../data/data-verdict.ts'

/**
 * Whether a new copy may replace the local data. Of the data verdicts only `replaceable` allows that, because the leader has the local commits or the
 * fork is known. In two more cases the safety of a replacement is neither proven nor disproven, and the data may be replaced only if they are set
 * aside and kept:
 * - `inconsistent`: the local data can never be opened or promoted.
 * - `superseded`: the leader is on a later timeline, and its history left the local timeline only after the local position.
 */
export type ReplacementProof = DataVerdict | 'inconsistent' | 'superseded'

/**
 * What a standby knows about why it gets no WAL, and about its rebuild (the automatic replacement of its data by a new copy). Written only by
 * rebuild/rebuild.ts.
 */
export interface Rebuild {
  /** `null`: the standby gets WAL, or needs none. */
  readonly stuck: Stuck | null
  /** The standby has tried a replication login since it got stuck. */
  readonly hasTriedLogin: boolean
  /** PostgreSQL's last error since the standby got stuck; `null`: its log was not read yet. */
  readonly logged: StreamError | null
  /** A search for the missing WAL runs beside the cycle. */
  readonly isSearching: boolean
  /**
   * The result of the last search for the missing WAL since the standby got stuck. `data` is `null` until the data are compared with the leader's.
   */
  readonly found: { readonly wal: WalSearch; readonly at: Instant; readonly data: ReplacementProof | null } | null
  /**
   * The end of the standby's WAL when it was last stuck for another reason than removed WAL: a source offered WAL that the standby did not take, or
   * the standby had more WAL than the leader.
   */
  readonly otherCauseAt: Lsn | null
  /**
   * The number under which this member has claimed its turn to rebuild, because members rebuild one at a time (data/rebuild-turn.ts). The claim lasts
   * until the new copy streams, or is stuck again.
   */
  readonly claim: number | null
  readonly backoff: Backoff | null
  /** The reason that `status` shows; `null`: none was found. */
  readonly problem: Observed<'cannot_reach_leader'> | null
}

/** A standby that needs WAL from `leader`, and has got none since `since`. */
export interface Stuck {
  readonly leader: string
  /** Where the standby's WAL ends; `null`: the server is starting or fails to start, and cannot be asked. */
  readonly end: WalEnd | null
  readonly since: Instant
}

/** The backoff after rebuilds that have not led to streaming. */
export interface Backoff {
  readonly attempts: number
  /** One of these rebuilds has set the old data directory aside, and the agent will not delete it. */
  readonly hasKeptData: boolean
  readonly reason: string
  readonly pauseMs: number
  readonly until: Instant
}
