import type { Lsn } from './lsn.ts'
import type { Timeline } from './timeline.ts'

/** The outcome of a search for the WAL that a standby needs next. Only `removed` means that WAL may be missing. */
export type WalSearch =
  /** The search has no result, because a server refused the login, did not answer, or gave an error other than that the segment was removed. */
  | { readonly kind: 'unknown'; readonly reason: string }
  /** The server of the member `by` has the segment. */
  | { readonly kind: 'offered'; readonly by: string }
  /** PostgreSQL finds the WAL without streaming, in the archive or in `pg_wal`. */
  | { readonly kind: 'archived' }
  | RemovedWal

/** Each server that was asked has said that it has removed the segment, and `restore_command` has not delivered it. */
export interface RemovedWal {
  readonly kind: 'removed'
  /** The name of a member that was asked for the segment, with the error that its PostgreSQL gave. */
  readonly said: string
  /** Why the archive may have the segment after all. `null` if there is no archive, or if it delivers other segments. */
  readonly whyArchiveMayHaveIt: string | null
  /** `recovery_min_apply_delay` is set. */
  readonly isDelayed: boolean
  /** The server is starting, and the whole segment lies before its minimum recovery point: it can never become consistent. */
  readonly blocksStart: boolean
  /** The standby's `pg_wal` has no WAL beyond this position. */
  readonly bound: { readonly timeline: Timeline; readonly lsn: Lsn }
}
