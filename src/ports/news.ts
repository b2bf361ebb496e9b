import type { Clock } from './clock.ts'

/** A recurring event that callers can wait for, as with a condition variable. */
export class Notifier {
  readonly #clock: Clock
  readonly #waiting = new Set<AbortController>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  notifyAll(): void {
    for (const one of this.#waiting) one.abort()
    this.#waiting.clear()
  }

  /** Waits for the next `notifyAll`, but at most for `limitMs`. */
  async next(limitMs: number, signal: AbortSignal): Promise<void> {
    const waiting = new AbortController()
    const end = (): void => waiting.abort()
    this.#waiting.add(waiting)
    if (signal.aborted) end()
    signal.addEventListener('abort', end, { once: true })
    await this.#clock.sleep(limitMs, waiting.signal)
    signal.removeEventListener('abort', end)
    this.#waiting.delete(waiting)
  }
}
