import { elapsedMs } from '../../cluster/time.ts'
import { timeLeftMs } from '../../http/budget.ts'
import type { Budget } from '../../ports/clock.ts'
import type { StoreOutcome } from '../../ports/dcs.ts'
import { asOwnWrite, asOwnWrites, deletionsOf } from '../tree/mirror.ts'
import { type MirroredParts, MirroredTree } from '../tree/mirrored-tree.ts'
import type { StartOutcome } from '../tree/store.ts'
import type { HeldKey, Keys, ProlongOutcome, Tree, Write, WriteOutcome } from '../tree/tree.ts'
import { type Ensemble } from './ensemble.ts'
import { asKeys, NodeReader } from './nodes.ts'
import type { Session } from './session.ts'
import { orReason } from './source.ts'
import type { ZnodeWriter } from './writer.ts'

/** The components of the ZooKeeper adapter. */
interface Parts extends MirroredParts {
  readonly ensemble: Ensemble
  readonly session: Session
  readonly writer: ZnodeWriter
  /** The path of the cluster's node. */
  readonly base: string
}

/**
 * The tree of keys on ZooKeeper. The leader key and the member key are ephemeral znodes of this agent's session. Pings keep that session alive only
 * while the agent goes on calling `session.keepAlive`, so an agent that hangs loses its keys.
 */
export class ZooKeeperTree extends MirroredTree<Parts> implements Tree {
  readonly losesSessions = true
  readonly atomic = 'tree'

  get session(): string | null {
    const { session, mirror } = this.parts
    return mirror && session.id !== null ? String(session.id) : null
  }

  protected async connect(budget: Budget): Promise<StartOutcome> {
    const { session, mirror, ensemble } = this.parts
    const connection = await session.connected(budget, 'persist')
    if (typeof connection === 'string') return { kind: 'stopped', reason: connection }
    mirror?.start()
    ensemble.pollExhibitor(session.closing)
    return { kind: 'ready' }
  }

  async readAll(budget: Budget): Promise<StoreOutcome<Keys>> {
    return this.#readFromQuorum(budget, async (reader) => asKeys(await reader.all({ groups: true })))
  }

  async names(budget: Budget): Promise<StoreOutcome<readonly string[]>> {
    const { base } = this.parts
    return this.#readFromQuorum(budget, async (reader) =>
      (await reader.paths()).map((path) => path.slice(base.length + 1)),
    )
  }

  /** Reads the state that a quorum has, and repeats the read if the connection is lost. */
  async #readFromQuorum<T extends object>(
    budget: Budget,
    read: (reader: NodeReader) => Promise<T>,
  ): Promise<StoreOutcome<T>> {
    const { session, base } = this.parts
    for (;;) {
      const connection = await session.connected(budget, 'persist')
      if (typeof connection === 'string') return { kind: 'unknown', reason: connection }
      const reader = new NodeReader(session, connection, base, budget)
      reader.catchUp()
      const found = await orReason(() => read(reader))
      if (typeof found !== 'string') return { kind: 'done', value: found }
      if (budget.signal.aborted || connection.ended === null) return { kind: 'unknown', reason: found }
    }
  }

  write(write: Write, budget: Budget): Promise<WriteOutcome> {
    const { mirror, writer, session } = this.parts
    if (write.newValue?.onSession) session.keepAlive()
    return asOwnWrite(mirror, write, () => writer.write(write, budget))
  }

  /**
   * Renews a key of this agent. For the member key, a live connection is enough to show that the session, and so the key, still exists. The leader
   * key (`held.mustAskDcs`) must be confirmed by a quorum.
   */
  async prolong(held: HeldKey, budget: Budget): Promise<ProlongOutcome> {
    const { session, writer, mirror, clock } = this.parts
    if (!mirror) return { kind: 'not-held' }
    session.keepAlive()
    if (!held.mustAskDcs && mirror.ready) {
      const cached = mirror.cache.get(held.key)
      if (cached?.text !== held.text || cached.session !== this.session) return { kind: 'not-held' }
      return { kind: 'kept', lease: session.lease(clock.now()) }
    }
    const kept = await writer.confirmOwnership(held, budget)
    if (kept.kind !== 'kept' || !held.mustAskDcs) return kept
    // After the agent has been frozen, the ZooKeeper leader knows of no recent request of this session, so the lease is short. A second attempt a
    // moment later gets a longer lease.
    const { lastsMs, sentAt } = kept.lease
    const waitMs = session.reportDelayMs
    const hasTimeForRetry = elapsedMs(sentAt, clock.now()) + waitMs * 2 <= timeLeftMs(clock, budget)
    if (lastsMs > session.timeoutMs / 2 || !hasTimeForRetry) return kept
    await clock.sleep(waitMs, budget.signal)
    const again = await writer.confirmOwnership(held, budget)
    return again.kind === 'unknown' ? kept : again
  }

  deleteAll(budget: Budget): Promise<WriteOutcome> {
    const { mirror, writer } = this.parts
    return asOwnWrites(mirror, deletionsOf(mirror?.cache.keys), async () => {
      const outcome = await writer.deleteAll(budget)
      if (outcome.kind === 'applied') await mirror?.refresh(budget)
      return outcome
    })
  }

  /** Certificates are read again at each connection; nothing else of the section changes while running. */
  reload(): void {}

  async close(): Promise<void> {
    const { session, mirror } = this.parts
    // A client ends its session at once. An agent's session is left to expire.
    const closing = session.close({ endsSession: mirror === null })
    await mirror?.close()
    await closing
  }
}
