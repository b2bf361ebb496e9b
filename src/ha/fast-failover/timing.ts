/**
 * Fast failover lets standbys (the voters) delete the leader key of a silent primary. With each heartbeat that it acknowledges, a voter promises not
 * to do so for one timeout (`fast_failover_timeout`). The primary must be suspended before any such promise ends, although the clocks are not
 * synchronized and the lease guard needs time to act. So the primary's lease is shorter than the promise. This file derives that margin, and the
 * protocol's other intervals, from the one timeout.
 */
import { isShortTimeout, PEER_LEASE_MS } from '../../cluster/keys/peer-lease.ts'

export interface PeerTiming {
  /**
   * The time between two heartbeats. All timeouts below 1 s share one interval, so that the gaps between acknowledgements that were measured
   * under one of them hold for the others.
   */
  readonly intervalMs: number
  /** The longest round trip that a voter may have. */
  readonly roundTripMs: number
  /** After this time without any acknowledgement the primary disarms: it ends fast failover, and relies on the lease in the DCS alone. */
  readonly silenceMs: number
  /** The primary's lease from sending a heartbeat. The rest of the timeout is the guard's time to act, and covers clock drift. */
  readonly leaseMs: number
}

/** A round trip may take a sixth of the timeout. */
export const ROUND_TRIP_SHARE = 6
/**
 * The lease ends a sixth of the timeout before the voters' promise. The guard gets half of that time, a twelfth, to suspend the server. The
 * other half covers clocks whose rates differ by up to 10 %.
 */
export const GUARD_SHARE = 12

/** The primary sends five heartbeats per timeout, or 12 a second if the timeout is below 1 s. */
export function peerTiming(timeoutMs: number): PeerTiming {
  const sixth = Math.round(timeoutMs / ROUND_TRIP_SHARE)
  const intervalMs = isShortTimeout(timeoutMs) ? Math.round(PEER_LEASE_MS.min / 6) : Math.round(timeoutMs / 5)
  return { intervalMs, roundTripMs: sixth, silenceMs: timeoutMs / 2, leaseMs: timeoutMs - sixth }
}

/**
 * With `fast_failover_agent_grace`, the lease guard keeps the lease alive by its own queries (echoes) while the agent is away. It begins this long
 * after the last acknowledged heartbeat, when the answer to the next one is overdue.
 */
export const firstEchoMs = (timeoutMs: number): number => Math.round(0.4 * timeoutMs)

/**
 * How long after a heartbeat a voter must assume that echoes keep the primary's lease alive. Echoes go on for `graceMs` from the first one, and the
 * factor 1.2 covers clock drift, as the margin of a promise does. The last echo then renews the lease for one more timeout.
 * @param enrolledMs the result of `enrolledTimeoutMs`
 */
export const echoesEndMs = (enrolledMs: number, graceMs: number): number =>
  Math.ceil(1.2 * (firstEchoMs(enrolledMs) + graceMs)) + enrolledMs

/**
 * The timeout that the voters accept when fast failover is set up (their enrollment). If the configured timeout is below 1 s, they enroll with the
 * default, and the primary announces the shorter one later, in its heartbeats.
 */
export const enrolledTimeoutMs = (wantedMs: number): number =>
  isShortTimeout(wantedMs) ? PEER_LEASE_MS.default : wantedMs

export function timeoutAdvice(neededMs: number): string {
  if (neededMs > PEER_LEASE_MS.max) return 'no fast_failover_timeout is long enough for that'
  return `that needs a fast_failover_timeout of at least ${Math.ceil(neededMs / 100) / 10}`
}

/** A DCS request that was lost in the DCS's own election is answered only after seconds, so another one is sent after this time. */
export const DCS_REPEAT_MS = 500

/**
 * The one assumption about a restore of the DCS from a snapshot: the time from stopping the DCS to its first answer is longer than this
 * constant plus the fast failover timeout.
 */
export const DCS_RESTORE_MIN_MS = 5000

/** An agent that is about to be stopped or restarted takes no part in fast failover for this time, so that its absence causes no failover. */
export const AGENT_RESTART_MS = 30_000
