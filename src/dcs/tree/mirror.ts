import type { StoredValue } from '../../cluster/keys/stored.ts'
import { elapsedMs, type Instant, later } from '../../cluster/time.ts'
import { type Budget, withBudget } from '../../ports/clock.ts'
import type { StoreEvent } from '../../ports/dcs.ts'
import { type StoreOutcome } from '../../ports/dcs.ts'
import { Cache, type Change, type Listing } from './cache.ts'
import { type AdapterContext } from './context.ts'
import { eventOf } from './events.ts'
import { isKnownKey } from './known-keys.ts'
import { type OwnWrite, OwnWrites } from './own-writes.ts'
import { isNewer } from './revision.ts'
import { SizeWatch } from './size.ts'
import { type Keys, type Write } from './tree.ts'

/** How an adapter reports the keys of the DCS and their changes. */
export interface Source {
  /** Lists all keys of the cluster, at least as new as this call. A string says why that has failed. */
  list(budget: Budget): Promise<Listing | string>
  /** Reports the changes after `revision`, until the signal or an error ends it. */
  follow(revision: string, sink: Sink, signal: AbortSignal): Promise<WatchEnd>
}

/** Receives what a `Source` sees in one watch. */
export interface Sink {
  /** From now on every change is reported. The source calls this once, before the other methods. */
  began(): void
  /**
   * Reports changes in their order. The changes of one step of the DCS come in one call.
   * @param completeUpTo the revision up to which everything has been reported, if that is not the one of the last change. It is for a DCS with
   * several watches, which do not wait for each other
   */
  changed(changes: readonly Change[], completeUpTo?: string): void
  /** Reports the whole tree again, for a DCS that answers a change with a full listing. */
  listed(listing: Listing): void
}

/** Why a watch has ended. `expected`: nothing is wrong with the server, so the next watch begins at once. */
export interface WatchEnd {
  readonly reason: string
  readonly expected: boolean
}

/** The agent itself has ended the watch. */
export const WATCH_DROPPED: WatchEnd = { reason: 'dropped', expected: true }

export function watchFailure(reason: string): WatchEnd {
  return { reason, expected: false }
}

type MirrorDeps = Pick<AdapterContext, 'dcsName' | 'clock' | 'log' | 'timing' | 'notify'>

/** The pause after a failed attempt to list or to watch. */
const REBUILD_PAUSE_MS = 1000

/**
 * A copy of the cluster's DCS keys in memory, so that a cycle needs no read. It is listed once and then kept current by a watch. It is used only
 * while it is known to be current. Whenever that becomes doubtful, `drop` ends the watch and begins again with a listing.
 */
export class Mirror {
  readonly cache = new Cache()
  readonly ownWrites = new OwnWrites()
  lastFailure = 'not connected yet'
  readonly #source: Source
  readonly #deps: MirrorDeps
  readonly #size: SizeWatch
  readonly #end = new AbortController()
  #running: Promise<void> | null = null
  /** Controls the running watch. Aborting it begins a new one. */
  #watch = new AbortController()
  #ready = false
  /** A write was refused after the current listing began, so that listing may be outdated and must not be used. */
  #isListingOutdated = false
  /** A reader was told that the DCS is unreachable, so the listeners get an event when it is reachable again. */
  #wasUnreachable = false
  /** Since when the DCS is known to have a newer revision than the copy. */
  #behindSince: Instant | null = null
  /** The readers that wait in `#whenReady`. */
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
    this.#watch.abort()
    await this.#running
  }

  /** The copy may be outdated. Lists and watches anew at once. */
  drop(why: string): void {
    if (!this.#ready) return
    this.#deps.log.debug(`${this.#deps.dcsName} watch dropped: ${why}`)
    this.#ready = false
    this.#watch.abort()
  }

  /**
   * Drops the copy because a refused write has shown that it is outdated. Unlike `drop`, this also discards the listing of a watch that is still
   * opening.
   */
  invalidate(why: string): void {
    this.#isListingOutdated = true
    this.drop(why)
  }

  /** Forgets the known revisions, because the DCS was replaced. */
  forgetRevisions(): void {
    this.cache.forgetRevisions()
    this.drop('the DCS is a different one')
  }

  /** Notes the current revision of the DCS from any answer, which shows whether the watch is lagging. */
  recordDcsRevision(revision: string): void {
    if (isNewer(revision, this.cache.revision)) this.#behindSince ??= this.#deps.clock.now()
  }

  /** Applies a change that this agent's own write has made, as its answer shows it. */
  applyOwnWrite(change: Change): void {
    this.cache.apply(change)
  }

  /** Lists everything again, as after a write whose answer has no revision. @returns whether the copy is current */
  async refresh(budget: Budget): Promise<boolean> {
    if (!this.#ready) return false
    const listed = await this.#list(budget)
    if (typeof listed === 'string') this.lastFailure = listed
    return typeof listed !== 'string'
  }

  async read(budget: Budget, maxSilenceMs: number): Promise<StoreOutcome<Keys>> {
    if (!(await this.whenCurrent(budget, maxSilenceMs))) return { kind: 'unknown', reason: this.lastFailure }
    return { kind: 'done', value: this.cache.keys }
  }

  /**
   * Waits until the copy can be relied on. If the DCS has been ahead for `maxSilenceMs` and the watch has reported nothing, a listing has to confirm
   * the copy, because the watch may be connected to a hung server through a proxy that still works.
   * @returns false if the budget ended first, or that listing has failed
   */
  async whenCurrent(budget: Budget, maxSilenceMs: number): Promise<boolean> {
    if (!(await this.#whenReady(budget))) return false
    const { clock } = this.#deps
    if (this.#behindSince === null || clock.now() < later(this.#behindSince, maxSilenceMs)) return true
    const unknownChanges = await this.#list(budget)
    if (typeof unknownChanges === 'string') return false
    this.#behindSince = null
    if (unknownChanges > 0) this.drop('it has missed changes')
    return true
  }

  /** Waits until the keys are listed and the watch has begun. Returns false if the budget ends or the mirror is closed first. */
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
    this.#wasUnreachable ||= !this.#ready
    return this.#ready
  }

  async #run(): Promise<void> {
    const { clock, log, dcsName } = this.#deps
    while (!this.#end.signal.aborted) {
      this.#watch = new AbortController()
      const begunAt = clock.now()
      const end = await this.#follow(this.#watch.signal).catch((error: unknown) => {
        // A bug here or in a listener must not end the watch for ever.
        log.error(`Unexpected exception while following ${dcsName}`, error)
        return watchFailure('unexpected exception')
      })
      const wasReady = this.#ready
      this.#ready = false
      if (this.#end.signal.aborted) break
      log.debug(`${dcsName} watch ended: ${end.reason}`)
      if (!end.expected) this.lastFailure = end.reason
      // The next watch begins at once, unless the server ends every watch as soon as it has begun.
      if (end.expected || (wasReady && elapsedMs(begunAt, clock.now()) > REBUILD_PAUSE_MS)) continue
      await clock.sleep(REBUILD_PAUSE_MS, this.#end.signal)
    }
    this.#wake()
  }

  /** Lists, then watches until something ends it. */
  async #follow(signal: AbortSignal): Promise<WatchEnd> {
    const { clock, timing } = this.#deps
    this.#isListingOutdated = false
    const listed = await withBudget(clock, timing().retryTimeoutMs, signal, (budget) => this.#list(budget))
    if (signal.aborted) return WATCH_DROPPED
    if (typeof listed === 'string') return watchFailure(listed)
    const sink: Sink = {
      began: () => (this.#isListingOutdated ? this.#watch.abort() : this.#becomeReady()),
      changed: (changes, completeUpTo) => this.#applyChanges(changes, completeUpTo),
      listed: (listing) => void this.#applyListing(listing),
    }
    return this.#source.follow(this.cache.revision, sink, signal)
  }

  /** @returns how many unknown changes the listing showed, or why there is no listing */
  async #list(budget: Budget): Promise<number | string> {
    const listing = await this.#source.list(budget)
    return typeof listing === 'string' ? listing : this.#applyListing(listing)
  }

  /** Makes the copy equal to the listing, apart from keys that the agent does not use. Returns how many changes that took. */
  #applyListing(listing: Listing): number {
    const { revision, keys } = listing
    const unknownChanges = this.cache.changesIn({ revision, keys: keys.filter(({ key }) => isKnownKey(key)) })
    const applied = unknownChanges.map((change) => ({ change, before: this.cache.applyUnchecked(change) }))
    this.cache.advanceTo(revision)
    this.#notify(applied)
    return unknownChanges.length
  }

  #applyChanges(changes: readonly Change[], completeUpTo = changes.at(-1)?.revision): void {
    const applied: Applied[] = []
    for (const change of changes.filter(({ key }) => isKnownKey(key))) {
      const before = this.cache.apply(change)
      // `before` is undefined if the cache has ignored the change as outdated, and `null` if the key is new.
      if (before !== undefined) applied.push({ change, before })
    }
    if (completeUpTo !== undefined) this.cache.advanceTo(completeUpTo)
    this.#behindSince = null
    this.#notify(applied)
  }

  /** Notifies the listeners once for each kind of event, and only after all changes are in the copy. */
  #notify(applied: readonly Applied[]): void {
    if (applied.length > 0) this.#size.check(this.cache.keys)
    const events = new Set<StoreEvent>()
    for (const { change, before } of applied) {
      if (this.ownWrites.explains(change)) continue
      const event = eventOf(change.key, { before: before?.text ?? null, after: change.newValue?.text ?? null })
      if (event) events.add(event)
    }
    for (const event of events) this.#deps.notify(event)
  }

  #becomeReady(): void {
    this.#ready = true
    this.#wake()
    if (this.#wasUnreachable) this.#deps.notify('connection')
    this.#wasUnreachable = false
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

/** Runs `send`, whose changes must not wake the HA loop. A client has no mirror. */
export function asOwnWrites<T>(mirror: Mirror | null, writes: readonly OwnWrite[], send: () => Promise<T>): Promise<T> {
  return mirror ? mirror.ownWrites.during(writes, send) : send()
}

export function asOwnWrite<T>(mirror: Mirror | null, { key, newValue }: Write, send: () => Promise<T>): Promise<T> {
  return asOwnWrites(mirror, [{ key, text: newValue?.text ?? null }], send)
}

export function deletionsOf(keys: Keys | undefined): readonly OwnWrite[] {
  return [...(keys?.keys() ?? [])].map((key) => ({ key, text: null }))
}
