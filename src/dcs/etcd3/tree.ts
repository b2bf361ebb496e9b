import type { StoredValue } from '../../cluster/keys/stored.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Budget } from '../../ports/clock.ts'
import type { DcsTiming, StoreEvent, StoreOutcome } from '../../ports/dcs.ts'
import type { OptionsOutcome } from '../etcd/options.ts'
import type { StartOutcome } from '../tree/store.ts'
import type { HeldKey, KeepOutcome, Keys, Tree, Write, WriteOutcome } from '../tree/tree.ts'
import { waitForStore } from '../tree/waiting.ts'
import type { Parts } from './parts.ts'
import { readEverything, readKeys, readNames } from './reading.ts'

/**
 * The tree of keys on etcd v3 by its JSON gateway. Only an agent has `parts.member`: its etcd lease, and its `mirror`, a cache of the keys that a
 * watch keeps current. A client such as `matriarchctl` has neither, and asks etcd each time.
 */
export class Etcd3Tree implements Tree {
  /** One write can check conditions on any keys of the tree, in an etcd transaction. */
  readonly atomic = 'tree'
  readonly #parts: Parts
  readonly #parseSection: (section: JsonObject) => OptionsOutcome

  constructor(parts: Parts, parseSection: (section: JsonObject) => OptionsOutcome) {
    this.#parts = parts
    this.#parseSection = parseSection
  }

  /** The keys as the mirror has them, without a request; `null`: there is no usable mirror. */
  get copy(): Keys | null {
    const mirror = this.#parts.member?.mirror
    return mirror?.ready ? mirror.cache.keys : null
  }

  get session(): string | null {
    return this.#parts.member?.lease.id ?? null
  }

  start(signal: AbortSignal): Promise<StartOutcome> {
    const { clock, log, timing } = this.#parts
    return waitForStore('etcd', { clock, log, timing: timing.now }, signal, (budget) => this.#connect(budget))
  }

  /**
   * Makes one attempt to find the servers, log in and get a lease. `stopped` is a failure that the caller may retry, and `fatal` one that it may not.
   */
  async #connect(budget: Budget): Promise<StartOutcome> {
    const { topology, session, member, useProxies } = this.#parts
    // With `false`, the cached addresses of the servers' names are kept.
    let found = await topology.discover(budget, false)
    // `token-wanted`: etcd lists its servers only after a login. If credentials are configured, the adapter logs in even without that demand.
    if (found.kind === 'token-wanted' || (found.kind === 'found' && session.hasCredentials)) {
      const login = await session.login(budget)
      if (login.kind === 'wrong') return { kind: 'fatal', text: login.text }
      if (login.kind === 'not-configured') return { kind: 'stopped', reason: 'the server wants user name and password' }
      if (login.kind === 'unreachable') return { kind: 'stopped', reason: login.reason }
      if (found.kind === 'token-wanted') found = await topology.discover(budget, false)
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
    if (!member) return { kind: 'ready' }
    const lease = await member.lease.ensure(budget)
    if (lease.kind === 'error') return { kind: 'stopped', reason: lease.error.message }
    if (lease.kind === 'unreachable') return { kind: 'stopped', reason: lease.reason }
    // With an etcd version whose watches cannot be used, the mirror is not started, and every `read` asks etcd.
    if (topology.dialect.watches) member.mirror.start()
    return { kind: 'ready' }
  }

  async read(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { member, topology, gateway, prefix, timing, useProxies } = this.#parts
    if (!member || !topology.dialect.watches) {
      const listing = await readKeys(gateway, prefix, budget)
      if (typeof listing === 'string') return { kind: 'unknown', reason: listing }
      // The listing has the form of changes, in which `to` is the key's value.
      const keys = listing.keys.flatMap(({ key, to }): (readonly [string, StoredValue])[] => (to ? [[key, to]] : []))
      return { kind: 'done', value: new Map(keys) }
    }
    const { mirror } = member
    // A watch that has been silent for this long is no longer trusted. The limit is shorter with a proxy, which may stay up in front of a hung
    // server.
    const watchSilenceMs = useProxies ? timing.now.loopWaitMs : timing.now.ttlMs
    if (!(await mirror.whenCurrent(budget, watchSilenceMs))) return { kind: 'unknown', reason: mirror.trouble }
    return { kind: 'done', value: mirror.cache.keys }
  }

  readAll(budget: Budget): Promise<StoreOutcome<Keys>> {
    return readEverything(this.#parts.gateway, this.#parts.prefix, budget)
  }

  async names(budget: Budget): Promise<StoreOutcome<readonly string[]>> {
    const { gateway, prefix } = this.#parts
    const read = await readNames(gateway, prefix, budget)
    return read.kind === 'done'
      ? { kind: 'done', value: read.value.names.map((key) => key.slice(prefix.length)) }
      : read
  }

  write(write: Write, budget: Budget): Promise<WriteOutcome> {
    return this.#parts.writes.write(write, budget)
  }

  /**
   * One keep-alive prolongs all keys of the lease. The cached keys show whether this key is bound to the lease, but the leader key is checked
   * with a linearizable read.
   */
  async prolong(held: HeldKey, budget: Budget): Promise<KeepOutcome> {
    const { member, prefix } = this.#parts
    if (!member) return { kind: 'not-held' }
    // With `always` the keep-alive is really sent, and the key is read back. Otherwise a recent keep-alive is enough.
    const lease = await (held.always
      ? member.lease.refreshWithMajority(prefix + held.key, budget)
      : member.lease.ensure(budget))
    if (lease.kind === 'error') return { kind: 'forbidden', reason: lease.error.message }
    if (lease.kind === 'unreachable') return { kind: 'unknown', reason: lease.reason }
    // Without a usable mirror, the caller's own knowledge of the key stands in for the cache.
    const cached = member.mirror.ready ? member.mirror.cache.get(held.key) : held
    const { id, sentAt, lastsMs, present } = lease
    if (cached?.text !== held.text || cached.session !== id) return { kind: 'not-held' }
    // `present` is the key as `refreshWithMajority` has read it back, or `null` if it does not exist.
    if (present !== undefined && (present?.value !== held.text || present.lease !== id)) return { kind: 'not-held' }
    return { kind: 'kept', lease: { sentAt, lastsMs } }
  }

  deleteAll(budget: Budget): Promise<WriteOutcome> {
    return this.#parts.writes.deleteAll(budget)
  }

  /** Marks the mirror as outdated, so that the next read does not use it. */
  contradict(why: string): void {
    this.#parts.member?.mirror.contradict(why)
  }

  listen(listener: (event: StoreEvent) => void): void {
    this.#parts.notify.listener = listener
  }

  configure(timing: DcsTiming): void {
    this.#parts.timing.now = timing
    this.#parts.member?.lease.configure(timing)
  }

  reload(section: JsonObject): void {
    const parsed = this.#parseSection(section)
    if (parsed.kind === 'options') this.#parts.session.setCredentials(parsed.options.credentials)
  }

  async close(): Promise<void> {
    this.#parts.closing.abort()
    await this.#parts.member?.mirror.close()
    this.#parts.http.close()
  }
}
