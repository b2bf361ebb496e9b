// Keeps the agent's cached copy of the cluster's keys (dcs/tree/mirror.ts) current on Consul. Consul has no watch stream, only blocking queries: a
// read that returns once the index of the requested keys has passed a given one. A listing is the result of one such read, and its revision is that
// index.

import { KEYS } from '../../cluster/keys/view.ts'
import { elapsedMs, type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { Answer, Gateway } from '../../http/gateway.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import { aborted, withBudget } from '../../ports/clock.ts'
import type { DcsTiming } from '../../ports/dcs.ts'
import type { Listing } from '../tree/cache.ts'
import { type Sink, type Source, WATCH_DROPPED, type WatchEnd, watchFailure } from '../tree/mirror.ts'
import { isNewer } from '../tree/revision.ts'
import { answerText } from './errors.ts'
import { pathOf, readListing } from './keys.ts'
import type { ConsulOptions } from './options.ts'

interface Deps {
  readonly gateway: Gateway
  readonly prefix: string
  readonly clock: Clock
  readonly timing: () => DcsTiming
  readonly consistency: () => ConsulOptions['consistency']
}

/** The prefixes of the keys whose change must wake the HA loop. `fail` covers `failover` and `failsafe`. */
const URGENT: readonly string[] = [KEYS.leader, 'fail', KEYS.config, KEYS.sync]
/** The longest wait that Consul allows in a blocking query. */
const LONGEST_WAIT_MS = 600_000
/** A listing of at most this age counts as current. */
const FRESH_MS = 500

/**
 * Follows the prefix with blocking queries, each of which returns the whole tree. Every member writes its WAL position in each cycle, and every write
 * ends the queries of all members. So when nothing else has changed for two cycles, this source watches only the `URGENT` keys, and each cycle reads
 * the tree before it decides.
 */
export class PrefixSource implements Source {
  readonly #deps: Deps
  /** The last listing of the whole tree. `#lastAt` is the time at which it was read. */
  #last: Listing | null = null
  #lastAt: Instant = LONG_AGO
  /** When a key last changed, apart from the member keys and `status`, which are written in each cycle. */
  #significantChangeAt: Instant = LONG_AGO
  /** This is set while only the urgent keys are watched. Aborting it returns to watching the whole prefix. */
  #urgentWatch: AbortController | null = null

  constructor(deps: Deps) {
    this.#deps = deps
  }

  /** A watch of only the `URGENT` keys misses new WAL positions, so a reader then has to call `list`. */
  get mayBeOutdated(): boolean {
    return this.#urgentWatch !== null && elapsedMs(this.#lastAt, this.#deps.clock.now()) > FRESH_MS
  }

  async list(budget: Budget): Promise<Listing | string> {
    if (!this.#last) return this.#listConsistently(budget)
    const answer = await this.#deps.gateway.call(this.#request('', {}), budget, 'persist')
    return this.#hasIndexGoneBack(answer) ? this.#listConsistently(budget) : this.#acceptListing(answer)
  }

  /**
   * Lists the keys with a consistent read, which waits until the server has applied its whole Raft log. A restarted server answers other reads
   * earlier, at first with an empty tree. Without a consistent read it would look like a server that was restored from an old backup. So whatever
   * `consistency` says, this is used for the first read, and to repeat a read whose index has gone back.
   */
  async #listConsistently(budget: Budget): Promise<Listing | string> {
    return this.#acceptListing(await this.#deps.gateway.call(this.#request('', {}, 'consistent'), budget, 'persist'))
  }

  /** Whether the answer has a lower index than the last listing, as after a restart or a restore of Consul. */
  #hasIndexGoneBack(answer: Answer): boolean {
    const index = answer.kind === 'answer' ? answer.headers['x-consul-index'] : undefined
    return index !== undefined && this.#last !== null && isNewer(this.#last.revision, index)
  }

  /** Reports each new listing after `revision` to `sink`, until a query fails or the signal aborts. */
  async follow(revision: string, sink: Sink, signal: AbortSignal): Promise<WatchEnd> {
    const { clock, timing } = this.#deps
    // The first blocking query returns any change from now on, so none is missed.
    sink.began()
    let index = revision
    while (!signal.aborted) {
      const { loopWaitMs } = timing()
      if (this.#last && elapsedMs(this.#significantChangeAt, clock.now()) > 2 * loopWaitMs) {
        const failure = await this.#watchUrgentKeys(this.#last, signal)
        if (signal.aborted) break
        if (failure !== null) return watchFailure(failure)
      }
      const answer = await this.#blockingQuery('', index, loopWaitMs, signal)
      const listing = this.#hasIndexGoneBack(answer)
        ? await withBudget(clock, timing().retryTimeoutMs, signal, (budget) => this.#listConsistently(budget))
        : this.#acceptListing(answer)
      if (signal.aborted) break
      if (typeof listing === 'string') return watchFailure(listing)
      if (listing.revision !== index) sink.listed(listing)
      // If Consul's index has gone back, a query with the old index would block until Consul has reached that index again.
      index = isNewer(index, listing.revision) ? '0' : listing.revision
    }
    return WATCH_DROPPED
  }

  /** Watches only the urgent keys, until one of them changes or a listing shows something new. @returns the reason if a query has failed */
  async #watchUrgentKeys({ keys }: Listing, signal: AbortSignal): Promise<string | null> {
    const urgentWatch = new AbortController()
    const end = (): void => urgentWatch.abort()
    signal.addEventListener('abort', end, { once: true })
    this.#urgentWatch = urgentWatch
    const ended = aborted(urgentWatch.signal)
    const waits = URGENT.flatMap((name) => {
      const known = keys.filter(({ key }) => key.startsWith(name))
      // A missing key is not watched, because a blocking query for it would return at each write of a key nearby. The listing of the next cycle finds
      // it if it is created.
      return known.length === 0 ? [] : [this.#untilChanged(name, versionsOf(known), urgentWatch.signal)]
    })
    try {
      return await Promise.race([ended, ...waits])
    } finally {
      this.#urgentWatch = null
      signal.removeEventListener('abort', end)
      urgentWatch.abort()
    }
  }

  /**
   * Waits until a key that begins with `name` changes. It compares the versions of those keys with `known`, because the index of Consul's answer
   * also reflects keys that were deleted long ago.
   */
  async #untilChanged(name: string, known: string, signal: AbortSignal): Promise<string | null> {
    let index = '0'
    while (!signal.aborted) {
      const answer = await this.#blockingQuery(name, index, LONGEST_WAIT_MS, signal)
      if (answer.kind === 'unreachable') return answer.reason
      const listing = readListing(this.#deps.prefix, answer)
      if (!listing || versionsOf(listing.keys) !== known) return null
      index = listing.revision
    }
    return null
  }

  async #blockingQuery(name: string, index: string, waitMs: number, signal: AbortSignal): Promise<Answer> {
    const { gateway, clock, timing } = this.#deps
    // Consul adds up to a sixteenth of the requested wait time as jitter.
    const deadline = later(clock.now(), (waitMs * 17) / 16 + timing().retryTimeoutMs)
    const time = clock.deadline(deadline, signal)
    const request = this.#request(name, { index, wait: `${waitMs}ms` })
    return gateway.longPoll(request, { deadline, signal: time.signal }).finally(time.done)
  }

  /**
   * Parses and remembers a listing of the whole tree, or returns the reason for a failure. A significant change ends the watch of only the urgent
   * keys.
   */
  #acceptListing(answer: Answer): Listing | string {
    if (answer.kind === 'unreachable') return answer.reason
    const listing = readListing(this.#deps.prefix, answer)
    if (!listing) return answerText(answer)
    this.#lastAt = this.#deps.clock.now()
    if (!this.#last || !isRoutine(this.#last, listing)) {
      this.#significantChangeAt = this.#lastAt
      this.#urgentWatch?.abort()
    }
    this.#last = listing
    return listing
  }

  #request(name: string, query: Readonly<Record<string, string>>, consistency = this.#deps.consistency()) {
    return {
      method: 'GET',
      path: pathOf(`${this.#deps.prefix}${name}`),
      query: { recurse: '1', ...(consistency === 'default' ? {} : { [consistency]: '1' }), ...query },
    } as const
  }
}

function versionsOf(keys: Listing['keys']): string {
  return keys.map(({ key, revision }) => `${key} ${revision}`).join()
}

/** Whether no key was added or removed, and at most the member keys and `status` have changed, which are written in each cycle. */
function isRoutine(before: Listing, { keys }: Listing): boolean {
  const known = new Map(before.keys.map(({ key, revision }) => [key, revision]))
  return (
    keys.length === known.size &&
    keys.every(({ key, revision }) => {
      const isPosition = key === KEYS.status || key.startsWith(KEYS.members)
      return known.has(key) && (isPosition || known.get(key) === revision)
    })
  )
}
