import type { Instant } from '../../cluster/time.ts'

/** The beginning of a cluster, and of this member's data. Written only by bootstrap.ts. */
export interface Bootstrapping {
  /** This member initializes the cluster. */
  readonly active: boolean
  /** Of post_bootstrap; `null` until it has run. */
  readonly result: boolean | null
  /** Since when the store has no `initialize` key although this member knows a cluster that had one. */
  readonly missingSince: Instant | null
  /** Of the data directory, as it was last read. */
  readonly systemIdentifier: string | null
  /** A replica found no way to join: PostgreSQL is left as it is. */
  readonly joinAborted: boolean
}
