import type { Instant } from '../../cluster/time.ts'

/** How long this member has held the leader lock while its server is not a primary. Written only by idle-primary.ts. */
export interface Idleness {
  /** Since when the lock holder's server has not been a primary; `null`: it is one. */
  readonly since: Instant | null
}
