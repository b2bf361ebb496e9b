import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { WalProof } from '../../cluster/wal/wal-end.ts'

/** How far this member is in the WAL, as it was last seen. Written only by local-server.ts. */
export interface OwnPosition {
  readonly lsn: Lsn | null
  /** At the start of the previous cycle. */
  readonly previousLsn: Lsn | null
  /** Of a replica: what others are told. */
  readonly timeline: Timeline | null
  /** Set no earlier than `timeline` is right for it. */
  readonly proof: WalProof | null
  /** The run of the server whose `pg_wal` is being read for a proof. */
  readonly measuring: string | null
}
