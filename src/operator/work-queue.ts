import { type Instant, later } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'

interface Deps<T> {
  readonly clock: Clock
  /** So many things are worked on at once, and never one of them twice. */
  readonly workers: number
  /** After this a thing is looked at even if nothing has changed. */
  readonly restMs: number
  /** Never rejects. @returns when the thing is due again, in milliseconds; `null`: after its rest */
  readonly work: (item: T, signal: AbortSignal) => Promise<number | null>
}

interface Entry<T> {
  readonly item: T
  /** When it was first asked for since work on it began. */
  askedAt: Instant
  isUrgent: boolean
  /** When it is due in any case. */
  againAt: Instant
  isBusy: boolean
}

const NEVER = Number.POSITIVE_INFINITY as Instant

/** Things that are due at some time. One that is added while somebody works on it is due again right after. */
export class WorkQueue<T> {
  readonly #deps: Deps<T>
  readonly #entries = new Map<string, Entry<T>>()
  #wake: () => void = () => {}

  constructor(deps: Deps<T>) {
    this.#deps = deps
  }

  /** Due at once. @param isUrgent a user waits for it: it goes before the others that are due */
  add(key: string, item: T, isUrgent = false): void {
    const entry = this.#entries.get(key) ?? { item, askedAt: NEVER, isUrgent, againAt: NEVER, isBusy: false }
    this.#entries.set(key, entry)
    if (entry.askedAt === NEVER) entry.askedAt = this.#deps.clock.now()
    entry.isUrgent ||= isUrgent
    this.#wake()
  }

  remove(key: string): void {
    this.#entries.delete(key)
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, workers, restMs } = this.#deps
    signal.addEventListener('abort', () => this.#wake(), { once: true })
    while (!signal.aborted) {
      const entries = [...this.#entries.values()]
      const waiting = entries.filter(({ isBusy }) => !isBusy)
      const hasRoom = entries.length - waiting.length < workers
      const next = waiting.reduce((first, one) => (first && !isBefore(one, first) ? first : one), waiting[0])
      const leftMs = hasRoom && next ? dueAt(next) - clock.now() : restMs
      if (next && leftMs <= 0) {
        void this.#work(next, signal)
        continue
      }
      const woken = new AbortController()
      this.#wake = () => woken.abort()
      await clock.sleep(Math.min(leftMs, restMs), woken.signal)
    }
  }

  /** A look that comes early, because something has changed, does not replace the one that was due. */
  async #work(entry: Entry<T>, signal: AbortSignal): Promise<void> {
    const { clock, restMs, work } = this.#deps
    entry.isBusy = true
    entry.askedAt = NEVER
    entry.isUrgent = false
    if (entry.againAt <= clock.now()) entry.againAt = NEVER
    const againMs = await work(entry.item, signal)
    entry.isBusy = false
    const againAt = later(clock.now(), againMs ?? restMs)
    if (againAt < entry.againAt) entry.againAt = againAt
    this.#wake()
  }
}

function dueAt({ askedAt, againAt }: Entry<unknown>): number {
  return Math.min(askedAt, againAt)
}

/** Else in the order in which they became due: things that change all the time do not starve the others. */
function isBefore(one: Entry<unknown>, other: Entry<unknown>): boolean {
  return one.isUrgent === other.isUrgent ? dueAt(one) < dueAt(other) : one.isUrgent
}
