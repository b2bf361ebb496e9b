import type { JsonObject } from '../../cluster/text/json.ts'
import type { Budget } from '../../ports/clock.ts'
import type { DcsTiming, StoreOutcome } from '../../ports/dcs.ts'
import { parseEtcdOptions } from '../etcd/options.ts'
import { readOutcomeOf } from '../tree/cache.ts'
import { MirroredTree } from '../tree/mirrored-tree.ts'
import type { StartOutcome } from '../tree/store.ts'
import type { HeldKey, Keys, ProlongOutcome, Tree, Write, WriteOutcome } from '../tree/tree.ts'
import { reasonOf } from './gateway.ts'
import type { Parts } from './parts.ts'
import { readEverything, readKeys, readNames } from './reading.ts'

/** The tree of keys on etcd v3, by its JSON gateway. */
export class Etcd3Tree extends MirroredTree<Parts> implements Tree {
  readonly atomic = 'tree'

  get session(): string | null {
    return this.parts.lease?.id ?? null
  }

  /** Finds the servers, logs in and gets a lease. */
  protected async connect(budget: Budget): Promise<StartOutcome> {
    const { topology, session, lease, mirror, useProxies } = this.parts
    let found = await topology.discover(budget)
    // `token-wanted`: etcd lists its servers only after a login. If credentials are configured, the adapter logs in even without that demand.
    if (found.kind === 'token-wanted' || (found.kind === 'found' && session.hasCredentials)) {
      const login = await session.login(budget)
      if (login.kind === 'wrong-credentials') return { kind: 'fatal', text: login.text }
      if (login.kind === 'not-configured') return { kind: 'stopped', reason: 'the server wants user name and password' }
      if (login.kind === 'unreachable') return { kind: 'stopped', reason: login.reason }
      if (found.kind === 'token-wanted') found = await topology.discover(budget)
    }
    switch (found.kind) {
      case 'unsupported':
        // etcd's version is not supported. With `use_proxies` that ends the start, and otherwise the search is repeated.
        return useProxies ? { kind: 'fatal', text: found.text } : { kind: 'stopped', reason: found.text }
      case 'token-wanted':
        return { kind: 'stopped', reason: found.error.message }
      case 'nothing':
        return { kind: 'stopped', reason: found.reason }
      case 'found':
        break
    }
    const held = await lease?.ensure(budget)
    if (held && held.kind !== 'held') return { kind: 'stopped', reason: reasonOf(held) }
    // With an etcd version whose watches cannot be used, the mirror is not started, and every `read` asks etcd.
    if (topology.dialect.watches) mirror?.start()
    return { kind: 'ready' }
  }

  override async read(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { mirror, topology, gateway, prefix, timing, useProxies } = this.parts
    if (!mirror || !topology.dialect.watches) return readOutcomeOf(await readKeys(gateway, prefix, budget))
    // A watch that has been silent for this long is no longer trusted. The limit is shorter with a proxy, which may stay up in front of a hung
    // server.
    return mirror.read(budget, useProxies ? timing().loopWaitMs : timing().ttlMs)
  }

  readAll(budget: Budget): Promise<StoreOutcome<Keys>> {
    return readEverything(this.parts.gateway, this.parts.prefix, budget)
  }

  async names(budget: Budget): Promise<StoreOutcome<readonly string[]>> {
    const { gateway, prefix } = this.parts
    const read = await readNames(gateway, prefix, budget)
    return read.kind === 'done'
      ? { kind: 'done', value: read.value.names.map((key) => key.slice(prefix.length)) }
      : read
  }

  write(write: Write, budget: Budget): Promise<WriteOutcome> {
    return this.parts.writes.write(write, budget)
  }

  /**
   * One keep-alive prolongs all keys of the lease. The cached keys show whether this key is bound to the lease, but the leader key is checked
   * with a linearizable read.
   */
  async prolong(held: HeldKey, budget: Budget): Promise<ProlongOutcome> {
    const { lease, prefix } = this.parts
    if (!lease) return { kind: 'not-held' }
    const renewed = await (held.mustAskDcs
      ? lease.refreshWithMajority(prefix + held.key, budget)
      : lease.ensure(budget))
    if (renewed.kind === 'error') return { kind: 'forbidden', reason: renewed.error.message }
    if (renewed.kind === 'unreachable') return { kind: 'unknown', reason: renewed.reason }
    // Without a usable mirror, the caller's own knowledge of the key stands in for the cache.
    const cached = this.cachedKeys ? this.cachedKeys.get(held.key) : held
    const { id, sentAt, lastsMs, readBack } = renewed
    if (cached?.text !== held.text || cached.session !== id) return { kind: 'not-held' }
    if (readBack !== undefined && (readBack?.value !== held.text || readBack.lease !== id)) return { kind: 'not-held' }
    return { kind: 'kept', lease: { sentAt, lastsMs } }
  }

  deleteAll(budget: Budget): Promise<WriteOutcome> {
    return this.parts.writes.deleteAll(budget)
  }

  override configure(timing: DcsTiming): void {
    super.configure(timing)
    this.parts.lease?.configure(timing)
  }

  reload(section: JsonObject): void {
    const parsed = parseEtcdOptions(section, 'etcd3')
    if (parsed.kind === 'options') this.parts.session.setCredentials(parsed.options.credentials)
  }

  async close(): Promise<void> {
    this.parts.endBackgroundWork()
    await this.parts.mirror?.close()
    this.parts.http.close()
  }
}
