/** Divides the time that a DCS operation has (its budget) among the servers of the DCS, and paces the retries. */
import { backoff, elapsedMs, type Instant } from '../cluster/time.ts'
import type { Budget, Clock, Random } from '../ports/clock.ts'

/** Each of the first `endpoints` in the list gets one attempt of `perTryMs`. */
export interface AttemptPlan {
  readonly endpoints: number
  readonly perTryMs: number
  readonly connectMs: number
}

/** No attempt is made with less time than this, unless the whole retry time is short. */
const LEAST_TRY_MS = 1000

export function leastTryMs(retryTimeoutMs: number): number {
  return Math.min(LEAST_TRY_MS, retryTimeoutMs / 3)
}

/** Even with one endpoint, a connection that hangs must leave time for new ones. */
const ATTEMPTS_MIN = 3

/**
 * Cuts the time that is left into equal attempts, so that a silent endpoint cannot use up the time of the others. An attempt shorter
 * than `leastMs` would fail on a healthy server, so there are fewer where time is short.
 * @returns `null` when there is no time for a single attempt
 */
export function splitTimeIntoAttempts(timeMs: number, endpoints: number, leastMs: number): AttemptPlan | null {
  // The factor 0.95 tolerates the time spent preparing the request. Without it, a budget of exactly N times `leastMs` would allow only N-1 attempts.
  const attempts = Math.min(Math.max(endpoints, ATTEMPTS_MIN), Math.floor(timeMs / (leastMs * 0.95)))
  if (attempts < 1) return null
  const perTryMs = timeMs / attempts
  // A dead host shows already when connecting. So the connect timeout is `leastMs` plus only a third of the rest of the attempt's time.
  return {
    endpoints: Math.min(endpoints, attempts),
    perTryMs,
    connectMs: Math.min(perTryMs, leastMs + (perTryMs - leastMs) / 3),
  }
}

export function timeLeftMs(clock: Clock, budget: Budget): number {
  return budget.signal.aborted ? 0 : Math.max(0, elapsedMs(clock.now(), budget.deadline))
}

/** A deadline's abort can come this much too early, because timers count whole milliseconds. */
const EARLY_TIMER_MS = 3

/** Whether the caller has cancelled before the deadline. The end of an attempt then says nothing about the server. */
export function isCancelled(clock: Clock, budget: Budget): boolean {
  return budget.signal.aborted && elapsedMs(clock.now(), budget.deadline) > EARLY_TIMER_MS
}

/** Shortens a budget to at most `ms` from now, and keeps its signal. */
export function shortenBudget(clock: Clock, budget: Budget, ms: number): Budget {
  return { signal: budget.signal, deadline: Math.min(budget.deadline, clock.now() + ms) as Instant }
}

/** The backoff between passes over the endpoints. It has jitter, so that the agents do not all return to a recovering DCS at once. */
export class RetryBackoff {
  readonly #random: Random
  #passes = 0

  constructor(random: Random) {
    this.#random = random
  }

  next(): number {
    return backoff(100, 1000, this.#passes++) * (1 + this.#random.next())
  }
}
