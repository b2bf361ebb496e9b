// Schedules the operator's reconciles, so that many or slow clusters do not delay the one that a user is waiting for. An item has a due time in each
// of three lanes, and never runs twice at once.

import { type Instant, later } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'

/**
 * Each lane has its own workers, so work never waits for work of another lane. An item that is due in two lanes runs in the one that is listed
 * first.
 */
const LANES = [
  /** A user is waiting for the result. */
  'urgent',
  /** A change of the item is under way. */
  'progress',
  /** A periodic check of an item that is not known to have changed. */
  'routine',
] as const
export type Lane = (typeof LANES)[number]

interface Deps<T> {
  readonly clock: Clock
  /** This many items of a lane are worked on at once, and never the same item twice. */
  readonly workers: number
  /**
   * Names an item's group. The slow items of one group can occupy all workers, so a lane has another `workers` spare ones. A spare worker takes only
   * an item whose group has no work running in that lane.
   */
  readonly groupOf: (item: T) => string
  /** After this time an item is due even if nothing has changed. */
  readonly restMs: number
  /**
   * This must never reject.
   * @returns the milliseconds until the item is due again, or `null` for `restMs`
   */
  readonly work: (item: T, signal: AbortSignal) => Promise<number | null>
}

interface Entry<T> {
  readonly item: T
  readonly group: string
  readonly dueAt: Record<Lane, Instant>
  /** The time for which an earlier run has asked to be repeated. It is kept apart from `dueAt`, so that a run before that time does not cancel it. */
  againAt: Instant
}

interface DueItem<T> {
  readonly key: string
  readonly entry: Entry<T>
  readonly lane: Lane
  readonly at: Instant
}

/**
 * Urgent work that takes longer than this is probably waiting for a server that hangs, so its worker counts as free again. That holds for at most
 * `SLOW_FACTOR` times `workers` items at once.
 */
const SLOW_MS = 1000
const SLOW_FACTOR = 8

const NEVER = Number.POSITIVE_INFINITY as Instant

/** Runs work on items when they are due. An item that is added during its work is due again right afterwards. */
export class WorkQueue<T> {
  readonly #deps: Deps<T>
  readonly #entries = new Map<string, Entry<T>>()
  /** The running work by key. From `slowAt` on, urgent work no longer counts against the workers of its lane (`SLOW_MS`). */
  readonly #busy = new Map<string, { readonly lane: Lane; readonly group: string; readonly slowAt: Instant }>()
  #wake: () => void = () => {}

  constructor(deps: Deps<T>) {
    this.#deps = deps
  }

  /** Makes the item due at once. */
  add(key: string, item: T, lane: Lane = 'progress'): void {
    const { clock, groupOf } = this.#deps
    const dueAt = { urgent: NEVER, progress: NEVER, routine: NEVER }
    const entry = this.#entries.get(key) ?? { item, group: groupOf(item), dueAt, againAt: NEVER }
    this.#entries.set(key, entry)
    entry.dueAt[lane] = earlier(entry.dueAt[lane], clock.now())
    this.#wake()
  }

  remove(key: string): void {
    this.#entries.delete(key)
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, restMs } = this.#deps
    signal.addEventListener('abort', () => this.#wake(), { once: true })
    while (!signal.aborted) {
      const now = clock.now()
      const candidates = LANES.flatMap((lane) => this.#nextIn(lane, now) ?? [])
      const due = candidates.find(({ at }) => at <= now)
      if (due) {
        void this.#work(due, signal)
        continue
      }
      const woken = new AbortController()
      this.#wake = () => woken.abort()
      // The loop sleeps until the next item is due, or until running work becomes slow and frees its worker.
      const slowAts = [...this.#busy.values()].map(({ slowAt }) => slowAt).filter((at) => at > now)
      const moments = [...candidates.map(({ at }) => at), ...slowAts]
      await clock.sleep(Math.min(restMs, ...moments.map((at) => at - now)), woken.signal)
    }
  }

  /**
   * Picks the item that is due first, so that items which change all the time do not starve the others.
   * @returns `null` if no item can get a worker
   */
  #nextIn(lane: Lane, now: Instant): DueItem<T> | null {
    const { workers } = this.#deps
    const busy = [...this.#busy.values()].filter((one) => one.lane === lane)
    const slow = new Set(busy.filter(({ slowAt }) => slowAt <= now).slice(0, SLOW_FACTOR * workers))
    // This has one entry for each occupied worker, so its length is their number.
    const groups = busy.filter((one) => !slow.has(one)).map(({ group }) => group)
    // The regular and the spare workers are all occupied.
    if (groups.length >= 2 * workers) return null
    // Once the regular workers are occupied, only a group without running work gets a spare one.
    const busyGroups = new Set(groups.length < workers ? [] : groups)
    let first: DueItem<T> | null = null
    let firstAt = NEVER
    for (const [key, entry] of this.#entries) {
      const at = entry.dueAt[lane]
      if (at >= firstAt || this.#busy.has(key) || busyGroups.has(entry.group)) continue
      first = { key, entry, lane, at }
      firstAt = at
    }
    return first
  }

  async #work({ key, entry, lane }: DueItem<T>, signal: AbortSignal): Promise<void> {
    const { clock, restMs, work } = this.#deps
    const { item, group, dueAt } = entry
    this.#busy.set(key, { lane, group, slowAt: lane === 'urgent' ? later(clock.now(), SLOW_MS) : NEVER })
    // This run serves all three lanes. An `add` during the run makes the item due again.
    for (const one of LANES) dueAt[one] = NEVER
    if (entry.againAt <= clock.now()) entry.againAt = NEVER
    const againMs = await work(item, signal)
    this.#busy.delete(key)
    if (againMs !== null) entry.againAt = earlier(entry.againAt, later(clock.now(), againMs))
    dueAt.progress = earlier(dueAt.progress, entry.againAt)
    dueAt.routine = earlier(dueAt.routine, later(clock.now(), restMs))
    this.#wake()
  }
}

function earlier(one: Instant, other: Instant): Instant {
  return one < other ? one : other
}
