import type { StoredValue } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import { isObject, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import type { Budget } from '../../ports/clock.ts'
import type { DcsTiming, Lease, StoreEvent, StoreOutcome } from '../../ports/dcs.ts'
import { parseEtcdOptions } from '../etcd/options.ts'
import { isKnownKey } from '../tree/known-keys.ts'
import type { StartOutcome } from '../tree/store.ts'
import type { Condition, HeldKey, KeepOutcome, Keys, Tree, Write, WriteOutcome } from '../tree/tree.ts'
import { waitForStore } from '../tree/waiting.ts'
import { type Lifetime, pathOf, readNode, readVerdict, writeRequest } from './keys.ts'
import { headersFor, type Parts } from './parts.ts'
import { Rewrites } from './rewrites.ts'

/**
 * The server that takes a request adds the TTL to its own clock, and etcd's leader expires keys by another clock. So a key gets one second
 * more than the agent counts on.
 */
const CLOCKS_DIFFER_BY_S = 1

/**
 * How one attempt to write a key ended. The kind `conditions` means that the conditions of the write did not hold. With `doubtful`, an earlier
 * attempt got no answer, and may have been applied.
 */
type Attempt =
  | Exclude<WriteOutcome, { readonly kind: 'not-applied' }>
  | { readonly kind: 'conditions'; readonly doubtful: boolean }

/**
 * The DCS adapter for version 2 of etcd's API (spec dcs.md 3.3). That API has neither transactions nor sessions. So a key that should end with its
 * agent (`onSession`) gets a TTL of its own, which `prolong` prolongs, and the alternative conditions of a write are tried one request after another.
 * An agent reads from `mirror`, a cache that a watch keeps current. A client such as `matriarchctl` has none, and writes no TTL. So a test for
 * `mirror` also asks whether this process is an agent.
 */
export class Etcd2Tree implements Tree {
  /** Callers must expect that the leader key can vanish before its TTL is over, without the leader noticing. */
  readonly losesSessions = true
  /** No keys can be changed together in one transaction. */
  readonly atomic = []
  readonly session = null
  readonly #parts: Parts
  /**
   * Here every renewal changes the version of the leader key. Fast failover deletes that key by its version, so it has to tell renewals from
   * rewrites, by which the leader withdraws its permission for that deletion.
   */
  readonly #rewrites: Rewrites
  /** This member is bootstrapping: it has written the empty `initialize` key, and prolongs it together with its member key. */
  #isInitializing = false

  constructor(parts: Parts) {
    this.#parts = parts
    this.#rewrites = new Rewrites(parts)
  }

  /** The cached keys, or `null` while there is no usable cache. */
  get copy(): Keys | null {
    const { mirror } = this.#parts
    return mirror?.ready ? mirror.cache.keys : null
  }

  start(signal: AbortSignal): Promise<StartOutcome> {
    const { clock, log, timing } = this.#parts
    return waitForStore('etcd', { clock, log, timing: timing.now }, signal, (budget) => this.#connect(budget))
  }

  async #connect(budget: Budget): Promise<StartOutcome> {
    const { servers, source, mirror } = this.#parts
    const trouble = await servers.find(budget)
    if (trouble !== null) return { kind: 'stopped', reason: trouble }
    const listing = await source.list(budget)
    if (typeof listing === 'string') return { kind: 'stopped', reason: listing }
    if (mirror) await this.#recommendVersion3(budget)
    mirror?.start()
    return { kind: 'ready' }
  }

  async #recommendVersion3(budget: Budget): Promise<void> {
    const answer = await this.#parts.gateway.call({ method: 'GET', path: '/version' }, budget, 'once')
    const document = answer.kind === 'answer' ? parseJson(answer.body) : null
    const release = isObject(document) ? document['etcdserver'] : null
    if (typeof release !== 'string' || !release.startsWith('3.')) return
    this.#parts.log.info(
      `This etcd (${release}) has version 3 of its API as well, which is safer, and the only one from etcd 3.6 on: ` +
        'plan to change the section etcd to etcd3, on all members together',
    )
  }

  async read(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { mirror, timing, servers } = this.#parts
    if (mirror) {
      // Searches for etcd's servers again, if the last search is old.
      servers.refresh(false)
      const isCurrent = await mirror.whenCurrent(budget, timing.now.ttlMs)
      return isCurrent ? { kind: 'done', value: mirror.cache.keys } : { kind: 'unknown', reason: mirror.trouble }
    }
    const read = await this.readAll(budget)
    if (read.kind !== 'done') return read
    return { kind: 'done', value: new Map([...read.value].filter(([key]) => isKnownKey(key))) }
  }

  async readAll(budget: Budget): Promise<StoreOutcome<Keys>> {
    const listing = await this.#parts.source.list(budget)
    if (typeof listing === 'string') return { kind: 'unknown', reason: listing }
    const keys = listing.keys.flatMap(({ key, to }): (readonly [string, StoredValue])[] => (to ? [[key, to]] : []))
    return { kind: 'done', value: new Map(keys) }
  }

  async write(write: Write, budget: Budget): Promise<WriteOutcome> {
    const { key, to } = write
    // `lives`: the key gets a TTL, and so exists only while this agent prolongs it.
    const lives = to?.onSession === true && this.#parts.mirror !== null
    const lifetime = lives ? this.#lifetime(false) : null
    // The mirror is told of the write until its answer has arrived, so that it recognizes the change as this agent's own.
    const done = this.#parts.mirror?.ownWrites.begin(key, to?.text ?? null)
    try {
      let doubtful = false
      for (const conditions of write.when) {
        const attempt = await this.#attempt(write, conditions, lifetime, budget)
        if (attempt.kind === 'conditions') {
          doubtful ||= attempt.doubtful
          continue
        }
        if (key === KEYS.initialize) this.#isInitializing = lives && attempt.kind === 'applied'
        else if (key.startsWith(KEYS.members)) await this.#prolongInitializeKey(budget)
        return attempt
      }
      // No set of conditions held. Any member that bootstraps writes the same empty `initialize`, so a key with that value may be another member's,
      // and must not be prolonged.
      return await this.#resolveFailedWrite(write, { lives: lives && key !== KEYS.initialize, doubtful }, budget)
    } finally {
      done?.()
    }
  }

  /**
   * Prolongs the TTL of a key. The leader key is written again with the same value, which notifies watchers, because Patroni members run their
   * cycles in step with its renewals. The other keys are only refreshed, which notifies no watcher.
   */
  async prolong({ key, text }: HeldKey, budget: Budget): Promise<KeepOutcome> {
    const write: Write = { key, to: { text, onSession: true }, when: [], effort: 'persist' }
    const attempt = await this.#attempt(
      write,
      [{ kind: 'text', key, text }],
      this.#lifetime(key !== KEYS.leader),
      budget,
    )
    if (attempt.kind === 'conditions') return { kind: 'not-held' }
    if (attempt.kind !== 'applied') return attempt
    if (key !== KEYS.leader) await this.#prolongInitializeKey(budget)
    return attempt.lease ? { kind: 'kept', lease: attempt.lease } : { kind: 'not-held' }
  }

  /**
   * Prolongs the `initialize` key during a bootstrap. etcd cannot make a write conditional on an empty value, which this key has. So the write is
   * conditional on the key's version, to be sure that the key is still this member's.
   */
  async #prolongInitializeKey(budget: Budget): Promise<void> {
    if (!this.#isInitializing) return
    const key = KEYS.initialize
    const known = this.copy?.get(key)
    if (!known) return
    this.#isInitializing = known.text === ''
    if (!this.#isInitializing) return
    const write: Write = { key, to: { text: '', onSession: true }, when: [], effort: 'once' }
    await this.#attempt(write, [{ kind: 'version', key, version: known.version }], this.#lifetime(false), budget)
  }

  async deleteAll(budget: Budget): Promise<WriteOutcome> {
    const { gateway, prefix, mirror } = this.#parts
    const endOwnWrites = [...(mirror?.cache.keys.keys() ?? [])].map((key) => mirror?.ownWrites.begin(key, null))
    try {
      const request = { method: 'DELETE', path: pathOf(prefix), query: { recursive: 'true' } } as const
      const answer = await gateway.call(request, budget, 'persist')
      if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
      const verdict = readVerdict(answer)
      if (verdict.kind === 'forbidden') return { kind: 'forbidden', reason: verdict.reason }
      if (verdict.kind !== 'node' && verdict.kind !== 'missing')
        return { kind: 'unknown', reason: unexpectedAnswer(verdict) }
      await mirror?.refresh(budget)
      return { kind: 'applied', version: null, lease: null }
    } finally {
      for (const end of endOwnWrites) end?.()
    }
  }

  /** Reports that the cache may be wrong, so that it is read again from etcd. */
  contradict(why: string): void {
    this.#parts.mirror?.contradict(why)
  }

  listen(listener: (event: StoreEvent) => void): void {
    this.#parts.notify.listener = listener
  }

  configure(timing: DcsTiming): void {
    this.#parts.timing.now = timing
  }

  reload(section: JsonObject): void {
    const { gateway } = this.#parts
    const parsed = parseEtcdOptions(section, 'etcd')
    if (parsed.kind === 'options') gateway.access = { ...gateway.access, headers: headersFor(parsed.options) }
  }

  async close(): Promise<void> {
    const { closing, mirror, gateway } = this.#parts
    closing.abort()
    await mirror?.close()
    gateway.access.http.close()
  }

  /** The TTL of a write. With `refresh`, etcd only restarts the TTL and notifies no watcher. */
  #lifetime(refresh: boolean): Lifetime {
    return { seconds: Math.ceil(this.#parts.timing.now.ttlMs / 1000) + CLOCKS_DIFFER_BY_S, refresh }
  }

  /** Writes under one of the alternative sets of conditions in `write.when`. */
  async #attempt(
    write: Write,
    conditions: readonly Condition[],
    lifetime: Lifetime | null,
    budget: Budget,
  ): Promise<Attempt> {
    if (write.key !== KEYS.leader) return this.#send(write, conditions, lifetime, budget)
    if (write.to === null) {
      // Fast failover (`strictVersion`) deletes the key by a version that it has seen. If the leader has only renewed the key since, the condition is
      // moved to the version after those renewals.
      const skipRenewals = async (one: Condition): Promise<Condition> =>
        write.strictVersion && one.kind === 'version'
          ? { ...one, version: await this.#rewrites.afterRenewals(one.version, budget) }
          : one
      return this.#send(write, await Promise.all(conditions.map(skipRenewals)), lifetime, budget)
    }
    const creates = conditions.some(({ kind }) => kind === 'absent')
    // `announce` lets other members distinguish this rewrite of the leader key from a mere renewal (rewrites.ts).
    const failure = creates ? null : await this.#rewrites.announce(write, budget)
    if (failure !== null) return { kind: 'unknown', reason: failure }
    const attempt = await this.#send(write, conditions, lifetime, budget)
    if (creates && attempt.kind === 'applied') this.#rewrites.noteCreated()
    return attempt
  }

  async #send(
    { key, to, effort }: Write,
    conditions: readonly Condition[],
    lifetime: Lifetime | null,
    budget: Budget,
  ): Promise<Attempt> {
    const { gateway, prefix, mirror, timing } = this.#parts
    const lastsMs = timing.now.ttlMs
    const request = writeRequest(prefix + key, to?.text ?? null, conditions, lifetime)
    const answer = await gateway.call(request, budget, effort)
    if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
    const { doubtful, sentAt } = answer
    const verdict = readVerdict(answer)
    switch (verdict.kind) {
      // etcd has made the change, and answers with the key's new state.
      case 'node': {
        const change = readNode(prefix, verdict.node)
        if (!change) return { kind: 'unknown', reason: 'etcd answered with another key than it was asked for' }
        mirror?.applyOwnWrite(change)
        const lease: Lease | null = lifetime ? { sentAt, lastsMs } : null
        return { kind: 'applied', version: change.to?.version ?? null, lease }
      }
      case 'missing':
        if (to === null && conditions.length === 0) return { kind: 'applied', version: null, lease: null }
        return { kind: 'conditions', doubtful }
      case 'conditions':
        return { kind: 'conditions', doubtful }
      case 'forbidden':
        // Where an earlier attempt may have got through, a refusal of the later one proves nothing.
        return { kind: doubtful ? 'unknown' : 'forbidden', reason: verdict.reason }
      case 'forgotten':
      case 'unreadable':
        return { kind: 'unknown', reason: unexpectedAnswer(verdict) }
    }
  }

  /**
   * Reads the key after its conditions have failed. If it already has the new value, an attempt whose answer was lost (`doubtful`) may have written
   * it. `lives` says that the key has a TTL, which this agent may prolong.
   */
  async #resolveFailedWrite(
    { key, to }: Write,
    { lives, doubtful }: { readonly lives: boolean; readonly doubtful: boolean },
    budget: Budget,
  ): Promise<WriteOutcome> {
    const { gateway, prefix } = this.#parts
    const request = { method: 'GET', path: pathOf(prefix + key), query: { quorum: 'true' } } as const
    const answer = await gateway.call(request, budget, 'persist')
    if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
    const verdict = readVerdict(answer)
    if (verdict.kind !== 'node' && verdict.kind !== 'missing')
      return { kind: 'unknown', reason: unexpectedAnswer(verdict) }
    const present = verdict.kind === 'node' ? (readNode(prefix, verdict.node)?.to ?? null) : null
    const isAsWanted = present?.text === to?.text
    if (isAsWanted && to && lives) {
      // The key's remaining TTL is unknown, so it has to be renewed before the caller counts on it.
      const kept = await this.prolong({ key, text: to.text, session: null, always: true }, budget)
      if (kept.kind !== 'kept') return { kind: 'unknown', reason: 'the key is ours, but could not be prolonged' }
      return { kind: 'not-applied', present, lease: kept.lease }
    }
    if (!doubtful) return { kind: 'not-applied', present, lease: null }
    this.contradict(`${key} was written without an answer`)
    if (isAsWanted) return { kind: 'applied', version: present?.version ?? null, lease: null }
    return { kind: 'unknown', reason: 'an earlier attempt got no answer and may still be carried out' }
  }
}

function unexpectedAnswer(verdict: ReturnType<typeof readVerdict>): string {
  return 'reason' in verdict ? verdict.reason : `etcd answered what does not fit the question (${verdict.kind})`
}
