import type { Instant } from '../../cluster/time.ts'

/** Until when this member is the leader, by its own clock. Written only by lease.ts. */
export interface OwnLease {
  readonly until: Instant
  /** How long the lease lasts after a renewal: `ttl`, or as much of it as the DCS grants. */
  readonly termMs: number
  /** This agent took the lock itself. Otherwise it only found its name in the DCS, as after a restart of the agent or a restore of the DCS. */
  readonly taken: boolean
}
