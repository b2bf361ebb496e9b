import { type Instant, later } from '../cluster/time.ts'

/** Decisions read the time only through this interface, so that the simulator can supply its own. */
export interface Clock {
  /** The monotonic clock, which does not jump when the wall clock is set. */
  now(): Instant
  /** Wall clock in milliseconds since 1970: for printing and for `scheduled_at`, never for a deadline. */
  wallMs(): number
  /** For how long since that moment this process could not run. Only the agent's clock measures it. */
  starvedMs?(since: Instant): number
  /** Resolves after `ms`, or as soon as the signal aborts; never rejects. */
  sleep(ms: number, signal: AbortSignal): Promise<void>
  /** See `nextTick`. Only the real clock has it. */
  tick?(periodMs: number, signal: AbortSignal): Promise<void>
  /** A signal that aborts at `deadline`, or as soon as `parent` does. Call `done` to free its timer. */
  deadline(deadline: Instant, parent?: AbortSignal): { readonly signal: AbortSignal; readonly done: () => void }
}

export interface Random {
  /** Uniform in [0, 1). */
  next(): number
}

/**
 * The deadline of a whole operation, including its retries. The operation creates it and passes it down unchanged. No callee sets a longer
 * timeout of its own, or retries after the deadline.
 */
export interface Budget {
  readonly deadline: Instant
  readonly signal: AbortSignal
}

/** Creates a budget that ends `limitMs` from now. With `null`, only the signal ends it. */
export function budgetOf(clock: Clock, limitMs: number | null, signal: AbortSignal): Budget {
  return { deadline: later(clock.now(), limitMs ?? Number.POSITIVE_INFINITY), signal }
}

/** Runs `work` with a signal that aborts when the time of `budget` is over as well. */
export async function within<T>(clock: Clock, budget: Budget, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const { signal, done } = clock.deadline(budget.deadline, budget.signal)
  try {
    return await work(signal)
  } finally {
    done()
  }
}

/** Runs `work` with a budget that ends `limitMs` from now. With `null`, only the signal ends it. */
export function withBudget<T>(
  clock: Clock,
  limitMs: number | null,
  signal: AbortSignal,
  work: (budget: Budget) => Promise<T>,
): Promise<T> {
  const budget = budgetOf(clock, limitMs, signal)
  return within(clock, budget, (limited) => work({ ...budget, signal: limited }))
}

/**
 * The pause of a loop that runs for as long as the agent. It is a sleep that may end early, so that such loops share their wake-ups. For that,
 * their periods should divide each other.
 */
export function nextTick(clock: Pick<Clock, 'sleep' | 'tick'>, periodMs: number, signal: AbortSignal): Promise<void> {
  return clock.tick?.(periodMs, signal) ?? clock.sleep(periodMs, signal)
}

/** Resolves when the signal aborts. Callers race it against work that ignores the signal. */
export function aborted(signal: AbortSignal): Promise<null> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve(null)
    else signal.addEventListener('abort', () => resolve(null), { once: true })
  })
}

/** @returns `null` if the answer has not come within the limit; the work is not cancelled */
export async function inTime<T>(clock: Clock, limitMs: number, answer: Promise<T>): Promise<T | null> {
  const answered = new AbortController()
  try {
    return await Promise.race([answer, clock.sleep(limitMs, answered.signal).then(() => null)])
  } finally {
    // Without a reason, each call would create an exception with its stack trace.
    answered.abort('answered')
  }
}

export interface Polling {
  readonly everyMs: number
  /** The time limit. Without one, polling goes on until the signal aborts. */
  readonly limitMs?: number
  readonly signal: AbortSignal
}

type NotYet = null | undefined | false

/**
 * Calls `probe` at once and then after each pause, until it returns a result. An exception of the probe ends the polling.
 * The limit shortens the last pause but interrupts no probe.
 * @returns `null` if the limit has passed or the signal has aborted
 */
export async function pollUntil<T>(
  clock: Pick<Clock, 'now' | 'sleep'>,
  { everyMs, limitMs = Number.POSITIVE_INFINITY, signal }: Polling,
  probe: () => T | NotYet | Promise<T | NotYet>,
): Promise<T | null> {
  const deadline = later(clock.now(), limitMs)
  do {
    const result = await probe()
    if (result !== null && result !== undefined && result !== false) return result
    const leftMs = deadline - clock.now()
    if (leftMs <= 0) break
    await clock.sleep(Math.min(everyMs, Math.ceil(leftMs)), signal)
  } while (!signal.aborted)
  return null
}
