import type { Instant } from '../../cluster/time.ts'

/** The state of a bootstrap, and the identity of this member's data. Written only by bootstrap.ts. */
export interface Bootstrapping {
  /** This member initializes the cluster. */
  readonly active: boolean
  /** Whether `post_bootstrap` has succeeded; `null` until it has run. */
  readonly result: boolean | null
  /** Since when the DCS has had no `initialize` key, although this member knows that there was one. */
  readonly missingSince: Instant | null
  /** The system identifier of the data directory, as it was last read. */
  readonly systemIdentifier: string | null
  /** This replica could not join the cluster, so the agent leaves PostgreSQL as it is when it exits. */
  readonly joinAborted: boolean
}
