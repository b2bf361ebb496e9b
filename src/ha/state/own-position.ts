import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { WalProof } from '../../cluster/wal/wal-end.ts'

/** How far this member is in the WAL, as it was last seen. Written only by local-server.ts. */
export interface OwnPosition {
  readonly lsn: Lsn | null
  /** The position at the start of the previous cycle. */
  readonly previousLsn: Lsn | null
  /** The timeline that a replica reports to the other members. */
  readonly timeline: Timeline | null
  /** The proof is set only once `timeline` matches it. */
  readonly proof: WalProof | null
  /** The run of the server whose `pg_wal` is being read for a proof. */
  readonly measuring: string | null
}
