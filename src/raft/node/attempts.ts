import { aborted, type Budget } from '../../ports/clock.ts'

/** Decides whether and when `firstSuccess` starts another attempt. */
export interface Pacing {
  readonly mayTry: () => boolean
  /**
   * Starts a timer for how long an attempt runs alone before the next one starts beside it. The timer fires at the end of the budget at the latest.
   */
  readonly headStart: () => { readonly signal: AbortSignal; readonly done: () => void }
  readonly pause: () => Promise<void>
}

/**
 * Sends hedged attempts of an idempotent request. An overdue attempt may have been lost, so another one starts. The overdue attempt is not cancelled,
 * because with a slow disk every attempt is overdue and none would ever finish.
 * @param attempt must end when its signal aborts
 * @returns the first success, or else the outcome of the last attempt, or `undefined` if no attempt was made
 */
export async function firstSuccess<T>(
  { deadline }: Budget,
  pacing: Pacing,
  attempt: (budget: Budget) => Promise<T>,
  isSuccess: (outcome: T) => boolean,
): Promise<T | undefined> {
  const running = new Map<AbortController, Promise<T>>()
  const successes: T[] = []
  const run = async (abort: AbortController): Promise<T> => {
    const outcome = await attempt({ deadline, signal: abort.signal })
    running.delete(abort)
    if (isSuccess(outcome)) successes.push(outcome)
    return outcome
  }
  let last: Promise<T> | undefined
  while (successes.length === 0 && pacing.mayTry()) {
    const [abort, headStart] = [new AbortController(), pacing.headStart()]
    last = run(abort)
    running.set(abort, last)
    await Promise.race([...running.values(), aborted(headStart.signal)])
    headStart.done()
    if (successes.length === 0) await pacing.pause()
  }
  for (const abort of running.keys()) abort.abort()
  return successes[0] ?? last
}
