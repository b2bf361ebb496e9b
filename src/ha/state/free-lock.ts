import type { Version } from '../../cluster/keys/stored.ts'
import type { Instant } from '../../cluster/time.ts'
import type { PeerAddress } from '../../ports/peers.ts'
import type { Upstream } from '../../ports/upstream.ts'

/**
 * The state of an election (a *race* for the free leader lock) that this member keeps between cycles. Most fields are the start times of waits, which
 * must be bounded so that the cluster gets a primary. Written only in leadership/.
 */
export interface FreeLock {
  /** When this member first saw that the lock was free. */
  readonly since: Instant | null
  /** When this member last regained the DCS after an outage of `ttl` or longer. */
  readonly returnedAt: Instant
  /** When this member first left the lock to a better member, or to the candidate of a request. */
  readonly gaveWayAt: Instant | null
  /** The version of the `failover` key (a switchover or manual failover) that was in force in the last election. */
  readonly request: Version | null
  /** Since when another member has been about to start its server; `null`: none is. */
  readonly startSeenAt: Instant | null
  /** Since when a standby that will not lead has had more WAL than this member; `null`: none has. */
  readonly aheadSeenAt: Instant | null
  /**
   * When this member first found that the DCS holds an older state than its own data, as after a restore of the DCS. The restore happened before
   * this time, but possibly after `since`.
   */
  readonly outdatedSeenAt: Instant | null
  /** By which rules this member last tried to take the lock; `null`: it has not tried. */
  readonly win: Win | null
  /**
   * The other members that took part in the election that this member last won. They are remembered because those whose member keys have expired are
   * missing from later reads of the DCS.
   */
  readonly raced: readonly PeerAddress[]
  /**
   * During or after the last race, the old primary's agent has said that its server is no primary any more. The winner then need not wait for the
   * voters to leave the old primary.
   */
  readonly isOldPrimaryStopped: boolean
  /** Since when this member has held the lock and waited, before its promotion, for the quorum standbys to stop streaming from the old primary. */
  readonly promisesAskedAt: Instant | null
  /** A server that may be a primary without an agent. */
  readonly suspect: Suspect | null
  /** A standby with more WAL, which this member streams from before it races. */
  readonly catchUpFrom: string | null
  /** A member that still answered as a primary during an election for the free lock. */
  readonly primarySeen: { readonly name: string; readonly at: Instant } | null
  /** When this member gave the lock back because its pre-promote script or its promotion had failed. */
  readonly promotionFailedAt: Instant | null
  /** When this member gave the lock back because its watchdog or lease guard could not be armed. */
  readonly fenceFailedAt: Instant | null
}

/** `order`: as the candidate of a manual failover, or of any request in a pause, which skips the comparison of WAL. `votes`: by the usual rules. */
export type Win = 'order' | 'votes'

/** A server that may still take writes although no member has the lock. `sign` says why it is suspected. */
export interface Suspect {
  readonly name: string
  readonly sign: SignOfPrimary
  readonly server: Upstream
  /** The suspect server has said or shown that it is a primary since the lock became free. */
  readonly isPrimary: boolean
  /**
   * This standby received WAL from the suspect since the previous cycle. That WAL may predate the loss of the lock, so at first it does not prove a
   * live primary.
   */
  readonly hasSentWal?: boolean
  /** When the suspect server last answered, or was first asked. */
  readonly heardAt: Instant
  readonly since: Instant
  /** The latest time at which the suspect server's lease can end. It is set if the DCS has ended that member's session early. */
  readonly leaseUntil?: Instant
}

/**
 * Why the last leader's server may still be a primary.
 * - `left-in-pause`: its agent was stopped while the cluster was paused.
 * - `no-lease-guard`: its agent, such as Patroni, has no lease guard.
 * - `sends-wal`: this agent has seen no leader since its start, and WAL arrives from that server.
 * - `lease-may-run`: none of these applies, but the DCS may have ended the lock early, or the lease guard may be off or dead.
 */
export type SignOfPrimary = 'left-in-pause' | 'no-lease-guard' | 'sends-wal' | 'lease-may-run'
