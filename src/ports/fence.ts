import type { Instant } from '../cluster/time.ts'

/**
 * What stops a primary that may no longer be one although its agent does not: a watchdog device, the lease guard.
 */
export interface Fence {
  /**
   * Must be on before this server may write.
   * @param termMs how long the lock holds after a renewal: `ttl`, or what the store grants of it
   * @returns false: it cannot, and the configuration says it must
   */
  activate(leaseEnd: Instant, termMs: number): Promise<boolean>
  readonly isRunning: boolean
  /** When it ends the server, or the host, unless it hears of a renewal; `null` or missing: it does not. */
  readonly firesAt?: Instant | null
  /** False only where the fence is required and cannot work. */
  readonly isHealthy: boolean
  /** The lease was confirmed: this server may write until `leaseEnd`. */
  keepAlive(leaseEnd: Instant, termMs: number): Promise<void>
  /** This server does not write any more. */
  disable(): Promise<void>
}
