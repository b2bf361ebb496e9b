/*
 * An idle agent spends most of its CPU time on waking up, because its code has left the processor's caches by then. So the loops that repeat at a
 * fixed period share one timer, and those whose periods divide each other run in the same wake-up. A tick is a multiple of a loop's period on a clock
 * of its own, the grid. That clock runs with real time, but stands still while the timer is late. Invariant: no wait is longer than a sleep of its
 * period, apart from the delay of one timer. The ticks of the shortest period are a whole period apart, so they never catch up after a stall. Raft
 * relies on that, because it counts ticks to time its elections.
 */
import { performance } from 'node:perf_hooks'

interface Waiter {
  /** Its tick, in the time of the grid. */
  readonly tick: number
  /** When a sleep of its period would end, in real time. */
  readonly latestAt: number
  readonly signal: AbortSignal
  readonly resolve: () => void
}

export class Ticks {
  readonly #now: () => number
  #waiters: Waiter[] = []
  /** The signals of loops live long, so each gets one listener, rather than one for each tick. */
  readonly #signals = new WeakSet<AbortSignal>()
  /** The tick that fired last, and the real time at which it did. The grid's time is counted from there. */
  #last: { readonly tick: number; readonly at: number }
  #timer: { readonly tick: number; readonly handle: NodeJS.Timeout } | null = null

  constructor(now: () => number = () => performance.now()) {
    this.#now = now
    this.#last = { tick: 0, at: now() }
  }

  /** Resolves at the next multiple of `periodMs` on the grid, or when the signal aborts. */
  next(periodMs: number, signal: AbortSignal): Promise<void> {
    if (signal.aborted) return Promise.resolve()
    if (!this.#signals.has(signal)) {
      this.#signals.add(signal)
      signal.addEventListener('abort', () => this.#cancel(signal), { once: true })
    }
    const now = this.#now()
    // While a tick is overdue, the grid's time stays just before it. The timer may not be set yet, if the stall was in the work of a loop.
    const time = Math.min(this.#timeAt(now), this.#earliestTick() - 1)
    const tick = (Math.floor(time / periodMs) + 1) * periodMs
    return new Promise((resolve) => {
      this.#waiters.push({ tick, latestAt: now + periodMs, signal, resolve })
      this.#arm(now)
    })
  }

  #timeAt(now: number): number {
    return this.#last.tick + now - this.#last.at
  }

  #earliestTick(): number {
    let tick = Number.POSITIVE_INFINITY
    for (const waiter of this.#waiters) tick = Math.min(tick, waiter.tick)
    return tick
  }

  /** Sets the one timer for the earliest tick that a loop waits for. */
  #arm(now: number): void {
    const tick = this.#earliestTick()
    if (tick === this.#timer?.tick) return
    clearTimeout(this.#timer?.handle)
    const leftMs = Math.max(1, Math.ceil(tick - this.#timeAt(now)))
    this.#timer = this.#waiters.length === 0 ? null : { tick, handle: setTimeout(() => this.#fire(tick), leftMs) }
  }

  #fire(tick: number): void {
    const at = this.#now()
    this.#timer = null
    this.#last = { tick, at }
    this.#release((waiter) => waiter.tick <= tick || waiter.latestAt <= at)
    // The loops that have just been released usually ask for an earlier tick than the others, and the timer is then set only once.
    queueMicrotask(() => this.#timer ?? this.#arm(this.#now()))
  }

  #cancel(signal: AbortSignal): void {
    this.#release((waiter) => waiter.signal === signal)
    this.#arm(this.#now())
  }

  #release(isDue: (waiter: Waiter) => boolean): void {
    const waiters = this.#waiters
    this.#waiters = []
    for (const waiter of waiters) {
      if (isDue(waiter)) waiter.resolve()
      else this.#waiters.push(waiter)
    }
  }
}
