import type { Instant } from '../../cluster/time.ts'

/** Until when this member is the leader, by its own clock. Written only by lease.ts. */
export interface OwnLease {
  readonly until: Instant
  /** How long it holds after a renewal: `ttl`, or what the store grants of it. */
  readonly termMs: number
  /** This agent took the lock itself; else it only found its name in the store, as after a restart or a restored backup. */
  readonly taken: boolean
}
