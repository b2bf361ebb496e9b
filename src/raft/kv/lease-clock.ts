import { type Instant, later } from '../../cluster/time.ts'
import type { LeaseState } from './key-values.ts'

export interface DueLease {
  readonly lease: string
  readonly renewal: number
}

/**
 * Tracks when leases end, by the clock of one member. A renewal counts from the moment at which this member learnt of it, which is never
 * before it was sent. So under any leader, a lease never ends earlier than its owner expects. A member that has just started, or has
 * installed a snapshot, restarts the TTL of every lease.
 */
export class LeaseClock {
  readonly #ends = new Map<string, { readonly renewal: number; readonly at: Instant }>()

  /** Restarts the TTL of each lease that was granted or renewed since the last call. The caller must call this after it has applied entries. */
  trackRenewals(leases: ReadonlyMap<string, LeaseState>, now: Instant): void {
    for (const [lease, { ttlMs, renewal }] of leases) {
      if (this.#ends.get(lease)?.renewal !== renewal) this.#ends.set(lease, { renewal, at: later(now, ttlMs) })
    }
    for (const lease of this.#ends.keys()) if (!leases.has(lease)) this.#ends.delete(lease)
  }

  /**
   * Restarts the TTL of every lease. Call it after a snapshot was installed, because a snapshot does not say how long ago the leases were
   * renewed.
   */
  reset(): void {
    this.#ends.clear()
  }

  /** The leases that have run out. Only the leader expires them, and only when it has applied everything that was committed before its term. */
  due(now: Instant): DueLease[] {
    return [...this.#ends].flatMap(([lease, { renewal, at }]) => (at <= now ? [{ lease, renewal }] : []))
  }
}
