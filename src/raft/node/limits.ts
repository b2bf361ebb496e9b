import type { Instant } from '../../cluster/time.ts'
import type { Budget, Clock } from '../../ports/clock.ts'

/** Shortens a budget to at most `ms` from now, and keeps its signal. */
export function atMost(clock: Clock, budget: Budget, ms: number): Budget {
  return { signal: budget.signal, deadline: Math.min(budget.deadline, clock.now() + ms) as Instant }
}

/** Creates a budget that ends `ms` from now. Call `done` to free its timer. */
export function withinMs(
  clock: Clock,
  ms: number,
  parent?: AbortSignal,
): { readonly budget: Budget; readonly done: () => void } {
  const deadline = (clock.now() + ms) as Instant
  const time = clock.deadline(deadline, parent)
  return { budget: { deadline, signal: time.signal }, done: time.done }
}
