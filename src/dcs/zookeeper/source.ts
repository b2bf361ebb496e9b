import { type Budget, type Clock, withBudget } from '../../ports/clock.ts'
import type { DcsTiming } from '../../ports/dcs.ts'
import type { Change, Listing } from '../tree/cache.ts'
import { isKnownKey } from '../tree/known-keys.ts'
import { type Sink, type Source, WATCH_DROPPED, type WatchEnd, watchFailure } from '../tree/mirror.ts'
import { asListing, NodeReader, storedValue, ZnodeReadError } from './nodes.ts'
import type { Session } from './session.ts'
import type { Connection } from './wire/connection.ts'
import { REQUEST, recursiveWatch, ZK_ERROR, zkErrorText } from './wire/protocol.ts'

interface Deps {
  readonly session: Session
  readonly base: string
  readonly clock: Clock
  readonly timing: () => DcsTiming
}

/**
 * Keeps the agent's cache of the DCS (`sink`) current on ZooKeeper. It follows the cluster's znodes with one persistent watch, and reads the changed
 * znode after each event. Servers before 3.6 have only one-time watches, so there everything is read again after each event, with new watches.
 */
export class NodeSource implements Source {
  readonly #deps: Deps
  /** Becomes false once a server has refused a persistent watch. The agent does not ask again, because such a server also closes the connection. */
  #hasPersistentWatch = true

  constructor(deps: Deps) {
    this.#deps = deps
  }

  async list(budget: Budget): Promise<Listing | string> {
    const { session } = this.#deps
    const connection = await session.connected(budget, 'persist')
    return typeof connection === 'string' ? connection : this.#list(connection, budget, false)
  }

  async follow(_revision: string, sink: Sink, signal: AbortSignal): Promise<WatchEnd> {
    const { session } = this.#deps
    const connection = await this.#withRetryTimeout(signal, (budget) => session.connected(budget, 'persist'))
    if (signal.aborted) return WATCH_DROPPED
    if (typeof connection === 'string') return watchFailure(connection)
    const pending = new PendingPaths(connection, signal)
    try {
      return await this.#follow(connection, pending, sink, signal)
    } finally {
      pending.unsubscribe()
    }
  }

  async #follow(connection: Connection, pending: PendingPaths, sink: Sink, signal: AbortSignal): Promise<WatchEnd> {
    const isPersistent = this.#hasPersistentWatch ? await this.#addPersistentWatch(connection, signal) : false
    if (typeof isPersistent === 'string') return watchFailure(isPersistent)
    // From here on each change is reported, by this listing or after it.
    let listing = await this.#withRetryTimeout(signal, (budget) => this.#list(connection, budget, !isPersistent))
    if (typeof listing === 'string') return signal.aborted ? WATCH_DROPPED : watchFailure(listing)
    sink.listed(listing)
    sink.began()
    for (;;) {
      const paths = await pending.next()
      if (signal.aborted) return WATCH_DROPPED
      if (paths === null) return watchFailure(connection.ended ?? 'the connection has ended')
      if (isPersistent) {
        const changes = await this.#withRetryTimeout(signal, (budget) =>
          this.#readChanges(connection, paths, pending, budget),
        )
        if (typeof changes === 'string') return watchFailure(changes)
        if (changes.length > 0) sink.changed(changes)
      } else {
        listing = await this.#withRetryTimeout(signal, (budget) => this.#list(connection, budget, true))
        if (typeof listing === 'string') return watchFailure(listing)
        sink.listed(listing)
      }
    }
  }

  #withRetryTimeout<T>(signal: AbortSignal, work: (budget: Budget) => Promise<T>): Promise<T> {
    return withBudget(this.#deps.clock, this.#deps.timing().retryTimeoutMs, signal, work)
  }

  /** Returns `true`, or the reason why the server has not set the watch. */
  async #addPersistentWatch(connection: Connection, signal: AbortSignal): Promise<true | string> {
    const { session, base } = this.#deps
    const body = recursiveWatch(base)
    const asked = await this.#withRetryTimeout(signal, (budget) =>
      session.ask(connection, REQUEST.addWatch, body, () => undefined, budget),
    )
    if (asked.kind === 'answer') return true
    if (asked.kind === 'lost') return asked.reason
    if (asked.code === ZK_ERROR.unimplemented) this.#hasPersistentWatch = false
    return `ZooKeeper answered ${zkErrorText(asked.code)} to a watch`
  }

  /** Reads all of the cluster's znodes. With `watch`, each read also sets a one-time watch. */
  #list(connection: Connection, budget: Budget, watch: boolean): Promise<Listing | string> {
    const reader = new NodeReader(this.#deps.session, connection, this.#deps.base, budget)
    // The server first catches up with ZooKeeper's leader, so that the listing is not stale.
    reader.catchUp()
    return orReason(async () => asListing(await reader.all({ watch })))
  }

  /**
   * Reads the znodes that watch events have named. If another event arrives during the read, its znode and all the others are read again. That other
   * change may be older than the ones just read, and the cache must get changes in order: it assumes that it knows everything before a change that
   * it applies.
   */
  #readChanges(
    connection: Connection,
    paths: ReadonlySet<string>,
    pending: PendingPaths,
    budget: Budget,
  ): Promise<readonly Change[] | string> {
    const { session, base } = this.#deps
    const reader = new NodeReader(session, connection, base, budget)
    return orReason(async () => {
      for (let all = paths; ; all = new Set([...all, ...pending.take()])) {
        const keys = [...all].filter((path) => path.startsWith(`${base}/`)).map((path) => path.slice(base.length + 1))
        const known = keys.filter(isKnownKey)
        if (known.length === 0) return []
        const { zxid, found } = await reader.some(known)
        if (pending.hasAny) continue
        const changes = known.map((key): Change & { readonly at: bigint } => {
          const node = found.get(key)
          // The revision is the ZooKeeper transaction ID (zxid) of the znode's last write. A deleted znode gets the zxid of this read.
          const at = node?.stat.writtenBy ?? zxid
          return { key, revision: String(at), newValue: node ? storedValue(key, node) : null, at }
        })
        return changes
          .sort((a, b) => (a.at < b.at ? -1 : 1))
          .map(({ key, revision, newValue }) => ({ key, revision, newValue }))
      }
    })
  }
}

/** The paths that the server has reported, and that have not been read yet. */
class PendingPaths {
  readonly unsubscribe: () => void
  readonly #ended: readonly AbortSignal[]
  #paths = new Set<string>()
  #wake: () => void = () => {}

  constructor(connection: Connection, signal: AbortSignal) {
    this.#ended = [connection.gone, signal]
    this.unsubscribe = connection.onEvent((path) => {
      this.#paths.add(path)
      this.#wake()
    })
    for (const end of this.#ended) end.addEventListener('abort', () => this.#wake(), { once: true })
  }

  get hasAny(): boolean {
    return this.#paths.size > 0
  }

  take(): ReadonlySet<string> {
    const paths = this.#paths
    this.#paths = new Set()
    return paths
  }

  /** Waits for the next reported paths. Returns `null` once the connection or the watch has ended. */
  async next(): Promise<ReadonlySet<string> | null> {
    while (!this.hasAny) {
      if (this.#ended.some((signal) => signal.aborted)) return null
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    return this.take()
  }
}

/** Turns the exception of a failed read, after a lost connection or a refusal, into its reason. */
export async function orReason<T>(read: () => Promise<T>): Promise<T | string> {
  try {
    return await read()
  } catch (error) {
    if (error instanceof ZnodeReadError) return error.message
    throw error
  }
}
