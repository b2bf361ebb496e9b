import type { JsonObject } from '../../cluster/text/json.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { timeLeftMs } from '../../http/budget.ts'
import type { Budget, Clock } from '../../ports/clock.ts'
import type { DcsTiming, StoreEvent, StoreOutcome } from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import { isKnownKey } from '../tree/known-keys.ts'
import type { Mirror } from '../tree/mirror.ts'
import type { StartOutcome } from '../tree/store.ts'
import type { HeldKey, KeepOutcome, Keys, Tree, Write, WriteOutcome } from '../tree/tree.ts'
import { waitForStore } from '../tree/waiting.ts'
import { asKeys, NodeReader } from './nodes.ts'
import type { Session } from './session.ts'
import { orReason } from './source.ts'
import type { ZnodeWriter } from './writer.ts'

/** The components of the ZooKeeper adapter. */
export interface Parts {
  readonly clock: Clock
  readonly log: Log
  readonly timing: { now: DcsTiming }
  readonly session: Session
  readonly writer: ZnodeWriter
  /** The path of the cluster's node. */
  readonly base: string
  /** The cached keys, which a watch keeps current. It is `null` for a client such as `matriarchctl`. */
  readonly mirror: Mirror | null
  readonly notify: { listener: (event: StoreEvent) => void }
  /** Starts to poll Exhibitor for the list of servers, if Exhibitor is configured. */
  readonly pollExhibitor: () => void
}

/**
 * The tree of keys on ZooKeeper. The leader key and the member key are ephemeral znodes of this agent's session. Pings keep that session alive only
 * while the agent goes on calling `session.keepAlive`, so an agent that hangs loses its keys.
 */
export class ZooKeeperTree implements Tree {
  /** ZooKeeper may end a session before its timeout, without the leader noticing. */
  readonly losesSessions = true
  /** One write can check any keys of the tree atomically. */
  readonly atomic = 'tree'
  readonly #parts: Parts

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /** The keys that are known without a request, or `null` if nothing certain is known. */
  get copy(): Keys | null {
    const { mirror } = this.#parts
    return mirror?.ready ? mirror.cache.keys : null
  }

  get session(): string | null {
    const { session, mirror } = this.#parts
    return mirror && session.id !== null ? String(session.id) : null
  }

  start(signal: AbortSignal): Promise<StartOutcome> {
    const { clock, log, timing, session, mirror, pollExhibitor } = this.#parts
    return waitForStore('zookeeper', { clock, log, timing: timing.now }, signal, async (budget) => {
      const connection = await session.connected(budget, 'persist')
      if (typeof connection === 'string') return { kind: 'stopped', reason: connection }
      mirror?.start()
      pollExhibitor()
      return { kind: 'ready' }
    })
  }

  async read(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { mirror, timing } = this.#parts
    if (!mirror) {
      const read = await this.readAll(budget)
      if (read.kind !== 'done') return read
      return { kind: 'done', value: new Map([...read.value].filter(([key]) => isKnownKey(key))) }
    }
    if (!(await mirror.whenCurrent(budget, timing.now.ttlMs))) return { kind: 'unknown', reason: mirror.trouble }
    return { kind: 'done', value: mirror.cache.keys }
  }

  async readAll(budget: Budget): Promise<StoreOutcome<Keys>> {
    return this.#readFromQuorum(budget, async (reader) => asKeys(await reader.all({ groups: true })))
  }

  async names(budget: Budget): Promise<StoreOutcome<readonly string[]>> {
    const { base } = this.#parts
    return this.#readFromQuorum(budget, async (reader) =>
      (await reader.paths()).map((path) => path.slice(base.length + 1)),
    )
  }

  /** Reads the state that a quorum has, and repeats the read if the connection is lost. */
  async #readFromQuorum<T extends object>(
    budget: Budget,
    read: (reader: NodeReader) => Promise<T>,
  ): Promise<StoreOutcome<T>> {
    const { session, base } = this.#parts
    for (;;) {
      const connection = await session.connected(budget, 'persist')
      if (typeof connection === 'string') return { kind: 'unknown', reason: connection }
      const reader = new NodeReader(session, connection, base, budget)
      reader.catchUp()
      const found = await orReason(() => read(reader))
      if (typeof found !== 'string') return { kind: 'done', value: found }
      // `found` is the reason for a failure. If the connection has not `ended`, that failure had another cause, and the read is not repeated.
      if (budget.signal.aborted || connection.ended === null) return { kind: 'unknown', reason: found }
    }
  }

  async write(write: Write, budget: Budget): Promise<WriteOutcome> {
    const { mirror, writer, session } = this.#parts
    // The mirror is told of this write, so that it does not report it as another client's change.
    const endOwnWrite = mirror?.ownWrites.begin(write.key, write.to?.text ?? null)
    if (write.to?.onSession) session.keepAlive()
    try {
      return await writer.write(write, budget)
    } finally {
      endOwnWrite?.()
    }
  }

  /**
   * Renews a key of this agent. For the member key, a live connection is enough to show that the session, and so the key, still exists. The leader
   * key (`held.always`) must be confirmed by a quorum.
   */
  async prolong(held: HeldKey, budget: Budget): Promise<KeepOutcome> {
    const { session, writer, mirror, clock } = this.#parts
    if (!mirror) return { kind: 'not-held' }
    session.keepAlive()
    if (!held.always && mirror.ready) {
      const cached = mirror.cache.get(held.key)
      if (cached?.text !== held.text || cached.session !== this.session) return { kind: 'not-held' }
      return { kind: 'kept', lease: session.lease(clock.now()) }
    }
    const kept = await writer.confirmOwnership(held, budget)
    if (kept.kind !== 'kept' || !held.always) return kept
    // After the agent has been frozen, the ZooKeeper leader knows of no recent request of this session, so the lease is short. A second attempt a
    // moment later gets a longer lease.
    const { lastsMs, sentAt } = kept.lease
    // `reportMs` is how long the ZooKeeper leader may take to learn of this session's activity. The second attempt is made only if the lease is at
    // most half the session timeout, and the budget has room for it.
    const waitMs = session.reportMs
    if (lastsMs > session.timeoutMs / 2 || elapsedMs(sentAt, clock.now()) + waitMs * 2 > timeLeftMs(clock, budget))
      return kept
    await clock.sleep(waitMs, budget.signal)
    const again = await writer.confirmOwnership(held, budget)
    return again.kind === 'unknown' ? kept : again
  }

  async deleteAll(budget: Budget): Promise<WriteOutcome> {
    const { mirror, writer } = this.#parts
    const endOwnWrites = [...(mirror?.cache.keys.keys() ?? [])].map((key) => mirror?.ownWrites.begin(key, null))
    try {
      const outcome = await writer.deleteAll(budget)
      if (outcome.kind === 'applied') await mirror?.refresh(budget)
      return outcome
    } finally {
      for (const end of endOwnWrites) end?.()
    }
  }

  /** The DCS has shown that the mirror is outdated, so the next read must not use it. */
  contradict(why: string): void {
    this.#parts.mirror?.contradict(why)
  }

  listen(listener: (event: StoreEvent) => void): void {
    this.#parts.notify.listener = listener
  }

  configure(timing: DcsTiming): void {
    this.#parts.timing.now = timing
  }

  /** Certificates are read again at each connection; nothing else of the section changes while running. */
  reload(_section: JsonObject): void {}

  async close(): Promise<void> {
    const { session, mirror } = this.#parts
    // A client ends its session at once. An agent's session is left to expire.
    const closing = session.close(mirror === null)
    await mirror?.close()
    await closing
  }
}
