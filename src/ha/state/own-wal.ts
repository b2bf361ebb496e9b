import type { IncompleteWalMarker } from '../../cluster/wal/wal-end.ts'

/** Whether this data directory may lack WAL that its member has confirmed. Written only by data/wal-doubt.ts. */
export interface OwnWal {
  /** This agent has looked for the marker of missing WAL that an earlier agent may have left. */
  readonly isRead: boolean
  /** Why the WAL may be incomplete, such as a new copy or a damaged segment. It is `null` if there is no such reason. */
  readonly doubt: IncompleteWalMarker | null
}
