import type { Budget } from '../ports/clock.ts'
import { aborted, pollUntil, withBudget } from '../ports/clock.ts'
import type { Session } from './session.ts'

type Waiter = Pick<Session, 'clock' | 'signal'>

interface Polling {
  readonly everyMs: number
  readonly limitMs: number
}

/** Runs `work` with a budget that ends after `limitMs`, or at Ctrl-C. */
export function withLimit<T>(
  { clock, signal }: Waiter,
  limitMs: number,
  work: (budget: Budget) => Promise<T>,
): Promise<T> {
  return withBudget(clock, limitMs, signal, work)
}

/** @returns `null` if `work` has no result after `limitMs`, or at Ctrl-C; it is not cancelled */
export function resultWithin<T>(waiter: Waiter, limitMs: number, work: () => Promise<T>): Promise<T | null> {
  return withLimit(waiter, limitMs, ({ signal }) => Promise.race([work(), aborted(signal)]))
}

/** Ctrl-C during the sleep ends the command. */
export async function sleep({ clock, signal }: Waiter, ms: number): Promise<void> {
  await clock.sleep(ms, signal)
  signal.throwIfAborted()
}

/** Like `pollUntil`, but Ctrl-C ends the command. Returns `null` if the limit has passed. */
export async function poll<T>(
  { clock, signal }: Waiter,
  polling: Polling,
  probe: () => Promise<T | null | false>,
): Promise<T | null> {
  const result = await pollUntil<T>(clock, { ...polling, signal }, probe)
  if (result === null) signal.throwIfAborted()
  return result
}

/** Polls until `find` finds no obstacle. @returns the one that is left when the limit has passed, or `null` */
export async function lastingObstacle<T>(
  waiter: Waiter,
  polling: Polling,
  find: () => Promise<T | null>,
): Promise<T | null> {
  let obstacle: T | null = null
  await poll(waiter, polling, async () => {
    obstacle = await find()
    return obstacle === null
  })
  return obstacle
}
