import type { StoredValue } from '../../cluster/keys/stored.ts'
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import { type Budget, type Clock, withBudget } from '../../ports/clock.ts'
import type { DcsTiming, StoreEvent } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import { Cache, type Change, type Listing } from './cache.ts'
import { eventOf } from './events.ts'
import { isKnownKey } from './known-keys.ts'
import { OwnWrites } from './own-writes.ts'
import { isNewer } from './revision.ts'
import { SizeWatch } from './size.ts'

/** How a store tells what is in it and what changes. */
export interface Source {
  /** All keys of the cluster, as new as the moment of asking; or why not. */
  list(budget: Budget): Promise<Listing | string>
  /** Tells what changes after `revision`, until the signal or anything else ends it. */
  follow(revision: string, sink: Sink, signal: AbortSignal): Promise<RoundEnd>
}

export interface Sink {
  /** From now on every change is told. To be called once, before the others. */
  began(): void
  /**
   * Changes in their order; those that belong to one step of the store in one call.
   * @param complete everything up to this revision has been told, where that is not the one of the last change: of a store
   *                 that tells of its keys by several watches, which do not wait for each other
   */
  changed(changes: readonly Change[], complete?: string): void
  /** The whole tree once more, from a store that answers a change with that. */
  listed(listing: Listing): void
}

/** Why following is over. `expected`: nothing is wrong with the server, begin anew at once. */
export interface RoundEnd {
  readonly reason: string
  readonly expected: boolean
}

export const DROPPED: RoundEnd = { reason: 'dropped', expected: true }

export function trouble(reason: string): RoundEnd {
  return { reason, expected: false }
}

export interface MirrorDeps {
  /** Of the store, for the log. */
  readonly store: string
  readonly clock: Clock
  readonly log: Log
  readonly timing: () => DcsTiming
  readonly notify: (event: StoreEvent) => void
}

/** After a failed attempt to list or to watch. */
const REBUILD_PAUSE_MS = 1000

/**
 * A copy of the whole tree in memory: listed once, then kept up to date by a watch. It is either known to be up to
 * date, or not used: whenever that becomes doubtful, `drop` ends the watch and begins again with a list.
 */
export class Mirror {
  readonly cache = new Cache()
  readonly ownWrites = new OwnWrites()
  /** Why there was no good copy the last time there was none. */
  trouble = 'not connected yet'
  readonly #source: Source
  readonly #deps: MirrorDeps
  readonly #size: SizeWatch
  readonly #end = new AbortController()
  #running: Promise<void> | null = null
  /** The watch in force; aborted to begin anew. */
  #round = new AbortController()
  #ready = false
  /** The list of this round may be older than an answer that came since. */
  #contradicted = false
  /** Somebody was told that the store is away: worth telling when it is back. */
  #wasAway = false
  /** Since when the store is known to have a newer revision than the copy. */
  #behindSince: Instant | null = null
  #waiting: (() => void)[] = []

  constructor(source: Source, deps: MirrorDeps) {
    this.#source = source
    this.#deps = deps
    this.#size = new SizeWatch(deps.log)
  }

  get ready(): boolean {
    return this.#ready
  }

  start(): void {
    this.#running ??= this.#run()
  }

  async close(): Promise<void> {
    this.#end.abort()
    this.#round.abort()
    await this.#running
  }

  /** The copy may be outdated. Lists and watches anew at once. */
  drop(why: string): void {
    if (!this.#ready) return
    this.#deps.log.debug(`${this.#deps.store} watch dropped: ${why}`)
    this.#ready = false
    this.#round.abort()
  }

  /** A refused write has shown that the copy is outdated. Unlike `drop`, this also counts while a watch is opening. */
  contradict(why: string): void {
    this.#contradicted = true
    this.drop(why)
  }

  /** What was known belongs to a store that is no more. */
  forget(): void {
    this.cache.forgetRevisions()
    this.drop('the DCS is a different one')
  }

  /** An answer, to whatever question, has told the store's revision. */
  heard(revision: string): void {
    if (isNewer(revision, this.cache.revision)) this.#behindSince ??= this.#deps.clock.now()
  }

  /** A change that a write of ours has made, by its answer. */
  written(change: Change): void {
    this.cache.apply(change)
  }

  /** Reads everything once more: after a write of ours whose answer does not tell the revision. @returns whether the copy is up to date */
  async refresh(budget: Budget): Promise<boolean> {
    if (!this.#ready) return false
    const listed = await this.#list(budget)
    if (typeof listed === 'string') this.trouble = listed
    return typeof listed !== 'string'
  }

  /**
   * Waits until the copy can be relied on. Where the store is known to have moved on for `patienceMs` and the watch has
   * told nothing (it may look at a hung server through a proxy that does not hang), a list is the proof.
   * @returns false when the budget ended first
   */
  async whenCurrent(budget: Budget, patienceMs: number): Promise<boolean> {
    if (!(await this.#whenReady(budget))) return false
    const { clock } = this.#deps
    if (this.#behindSince === null || clock.now() < later(this.#behindSince, patienceMs)) return true
    const news = await this.#list(budget)
    if (typeof news === 'string') return false
    this.#behindSince = null
    if (news > 0) this.drop('it has missed changes')
    return true
  }

  async #whenReady(budget: Budget): Promise<boolean> {
    if (this.#ready) return true
    const time = this.#deps.clock.deadline(budget.deadline, budget.signal)
    const wakeUp = (): void => this.#wake()
    time.signal.addEventListener('abort', wakeUp, { once: true })
    try {
      while (!this.#ready && !time.signal.aborted && !this.#end.signal.aborted) {
        await new Promise<void>((resolve) => this.#waiting.push(resolve))
      }
    } finally {
      time.done()
    }
    this.#wasAway ||= !this.#ready
    return this.#ready
  }

  async #run(): Promise<void> {
    const { clock, log, store } = this.#deps
    while (!this.#end.signal.aborted) {
      this.#round = new AbortController()
      const begunAt = clock.now()
      const end = await this.#follow(this.#round.signal).catch((error: unknown) => {
        // A bug, or one of a listener's; it must not end our view of the store for ever.
        log.error(`Unexpected exception while following ${store}`, error)
        return trouble('unexpected exception')
      })
      const wasReady = this.#ready
      this.#ready = false
      if (this.#end.signal.aborted) break
      log.debug(`${store} watch ended: ${end.reason}`)
      if (!end.expected) this.trouble = end.reason
      // At once, unless the server lets every watch end as soon as it has begun.
      if (end.expected || (wasReady && elapsedMs(begunAt, clock.now()) > REBUILD_PAUSE_MS)) continue
      await clock.sleep(REBUILD_PAUSE_MS, this.#end.signal)
    }
    this.#wake()
  }

  /** Lists, then watches until something ends it. */
  async #follow(signal: AbortSignal): Promise<RoundEnd> {
    const { clock, timing } = this.#deps
    this.#contradicted = false
    const listed = await withBudget(clock, timing().retryTimeoutMs, signal, (budget) => this.#list(budget))
    if (signal.aborted) return DROPPED
    if (typeof listed === 'string') return trouble(listed)
    const sink: Sink = {
      began: () => (this.#contradicted ? this.#round.abort() : this.#becomeReady()),
      changed: (changes, complete) => this.#absorb(changes, complete),
      listed: (listing) => void this.#takeOver(listing),
    }
    return this.#source.follow(this.cache.revision, sink, signal)
  }

  /** @returns how many changes it told that were not known, or why there is no list */
  async #list(budget: Budget): Promise<number | string> {
    const listing = await this.#source.list(budget)
    return typeof listing === 'string' ? listing : this.#takeOver(listing)
  }

  #takeOver(listing: Listing): number {
    const { revision, keys } = listing
    const news = this.cache.newsIn({ revision, keys: keys.filter(({ key }) => isKnownKey(key)) })
    const applied = news.map((change) => ({ change, before: this.cache.correct(change) }))
    this.cache.reached(revision)
    this.#tell(applied)
    return news.length
  }

  #absorb(changes: readonly Change[], complete = changes.at(-1)?.revision): void {
    const applied: Applied[] = []
    for (const change of changes.filter(({ key }) => isKnownKey(key))) {
      const before = this.cache.apply(change)
      if (before !== undefined) applied.push({ change, before })
    }
    if (complete !== undefined) this.cache.reached(complete)
    this.#behindSince = null
    this.#tell(applied)
  }

  /** Once for each kind of event, and only when all of it can be read. */
  #tell(applied: readonly Applied[]): void {
    if (applied.length > 0) this.#size.look(this.cache.keys)
    const events = new Set<StoreEvent>()
    for (const { change, before } of applied) {
      if (this.ownWrites.explains(change)) continue
      const event = eventOf(change.key, { before: before?.text ?? null, after: change.to?.text ?? null })
      if (event) events.add(event)
    }
    for (const event of events) this.#deps.notify(event)
  }

  #becomeReady(): void {
    this.#ready = true
    this.#wake()
    if (this.#wasAway) this.#deps.notify('connection')
    this.#wasAway = false
  }

  #wake(): void {
    const waiting = this.#waiting
    this.#waiting = []
    for (const resolve of waiting) resolve()
  }
}

interface Applied {
  readonly change: Change
  readonly before: StoredValue | null
}
