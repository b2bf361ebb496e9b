import { KEYS } from '../../cluster/keys/view.ts'
import { type JsonObject } from '../../cluster/text/json.ts'
import type { Budget } from '../../ports/clock.ts'
import type { Lease, StoreOutcome } from '../../ports/dcs.ts'
import { readVersions } from '../etcd/members.ts'
import { parseEtcdOptions } from '../etcd/options.ts'
import { readOutcomeOf } from '../tree/cache.ts'
import { asOwnWrite, asOwnWrites, deletionsOf } from '../tree/mirror.ts'
import { MirroredTree } from '../tree/mirrored-tree.ts'
import type { StartOutcome } from '../tree/store.ts'
import type { Condition, HeldKey, Keys, ProlongOutcome, Tree, Write, WriteOutcome } from '../tree/tree.ts'
import { type Lifetime, pathOf, readNode, readVerdict, writeRequest } from './keys.ts'
import { headersFor, type Parts } from './parts.ts'
import { Rewrites } from './rewrites.ts'

/**
 * The server that takes a request adds the TTL to its own clock, and etcd's leader expires keys by another clock. So a key gets one second
 * more than the agent counts on.
 */
const CLOCKS_DIFFER_BY_S = 1

type Attempt =
  | Exclude<WriteOutcome, { readonly kind: 'not-applied' }>
  | { readonly kind: 'conditions-failed'; readonly mayHaveApplied: boolean }

/**
 * The DCS adapter for version 2 of etcd's API (spec dcs.md 3.3). That API has neither transactions nor sessions. So a key that should end with its
 * agent (`onSession`) gets a TTL of its own, and the alternative conditions of a write are tried one request after another. A client such as
 * `matriarchctl` writes no TTL.
 */
export class Etcd2Tree extends MirroredTree<Parts> implements Tree {
  readonly losesSessions = true
  readonly atomic = []
  readonly session = null
  readonly #rewrites: Rewrites
  /** This member is bootstrapping: it has written the empty `initialize` key, and prolongs it together with its member key. */
  #isInitializing = false

  constructor(parts: Parts) {
    super(parts)
    this.#rewrites = new Rewrites(parts)
  }

  protected async connect(budget: Budget): Promise<StartOutcome> {
    const { servers, source, mirror } = this.parts
    const failure = await servers.find(budget)
    if (failure !== null) return { kind: 'stopped', reason: failure }
    const listing = await source.list(budget)
    if (typeof listing === 'string') return { kind: 'stopped', reason: listing }
    if (this.#isAgent) await this.#recommendVersion3(budget)
    mirror?.start()
    return { kind: 'ready' }
  }

  async #recommendVersion3(budget: Budget): Promise<void> {
    const answer = await this.parts.gateway.call({ method: 'GET', path: '/version' }, budget, 'once')
    const release = answer.kind === 'answer' ? readVersions(answer.body).etcdserver : ''
    if (!release.startsWith('3.')) return
    this.parts.log.info(
      `This etcd (${release}) has version 3 of its API as well, which is safer, and the only one from etcd 3.6 on: ` +
        'plan to change the section etcd to etcd3, on all members together',
    )
  }

  override read(budget: Budget): Promise<StoreOutcome<Keys>> {
    if (this.#isAgent) this.parts.servers.searchIfDue()
    return super.read(budget)
  }

  async readAll(budget: Budget): Promise<StoreOutcome<Keys>> {
    return readOutcomeOf(await this.parts.source.list(budget))
  }

  write(write: Write, budget: Budget): Promise<WriteOutcome> {
    const { key, newValue } = write
    const hasTtl = newValue?.onSession === true && this.#isAgent
    const lifetime = hasTtl ? this.#lifetime({ refresh: false }) : null
    return asOwnWrite(this.parts.mirror, write, async () => {
      let mayHaveApplied = false
      for (const conditions of write.onlyIf) {
        const attempt = await this.#attempt(write, conditions, lifetime, budget)
        if (attempt.kind === 'conditions-failed') {
          mayHaveApplied ||= attempt.mayHaveApplied
          continue
        }
        if (key === KEYS.initialize) this.#isInitializing = hasTtl && attempt.kind === 'applied'
        else if (key.startsWith(KEYS.members)) await this.#prolongInitializeKey(budget)
        return attempt
      }
      // No set of conditions held. Any member that bootstraps writes the same empty `initialize`, so a key with that value may be another member's,
      // and must not be prolonged.
      const mayProlong = hasTtl && key !== KEYS.initialize
      return this.#resolveFailedWrite(write, { mayProlong, mayHaveApplied }, budget)
    })
  }

  /**
   * Prolongs the TTL of a key. The leader key is written again with the same value, which notifies watchers, because Patroni members run their
   * cycles in step with its renewals. The other keys are only refreshed, which notifies no watcher.
   */
  async prolong({ key, text }: HeldKey, budget: Budget): Promise<ProlongOutcome> {
    const write: Write = { key, newValue: { text, onSession: true }, onlyIf: [], effort: 'persist' }
    const attempt = await this.#attempt(
      write,
      [{ kind: 'text', key, text }],
      this.#lifetime({ refresh: key !== KEYS.leader }),
      budget,
    )
    if (attempt.kind === 'conditions-failed') return { kind: 'not-held' }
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
    const known = this.cachedKeys?.get(key)
    if (!known) return
    this.#isInitializing = known.text === ''
    if (!this.#isInitializing) return
    const write: Write = { key, newValue: { text: '', onSession: true }, onlyIf: [], effort: 'once' }
    await this.#attempt(
      write,
      [{ kind: 'version', key, version: known.version }],
      this.#lifetime({ refresh: false }),
      budget,
    )
  }

  deleteAll(budget: Budget): Promise<WriteOutcome> {
    const { gateway, prefix, mirror } = this.parts
    return asOwnWrites(mirror, deletionsOf(mirror?.cache.keys), async () => {
      const request = { method: 'DELETE', path: pathOf(prefix), query: { recursive: 'true' } } as const
      const answer = await gateway.call(request, budget, 'persist')
      if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
      const verdict = readVerdict(answer)
      if (verdict.kind === 'forbidden') return { kind: 'forbidden', reason: verdict.reason }
      if (verdict.kind !== 'node' && verdict.kind !== 'missing')
        return { kind: 'unknown', reason: unexpectedAnswer(verdict) }
      await mirror?.refresh(budget)
      return { kind: 'applied', version: null, lease: null }
    })
  }

  reload(section: JsonObject): void {
    const { gateway } = this.parts
    const parsed = parseEtcdOptions(section, 'etcd')
    if (parsed.kind === 'options') gateway.access = { ...gateway.access, headers: headersFor(parsed.options) }
  }

  async close(): Promise<void> {
    const { endBackgroundWork, mirror, gateway } = this.parts
    endBackgroundWork()
    await mirror?.close()
    gateway.access.http.close()
  }

  get #isAgent(): boolean {
    return this.parts.mirror !== null
  }

  #lifetime({ refresh }: Pick<Lifetime, 'refresh'>): Lifetime {
    return { seconds: Math.ceil(this.parts.timing().ttlMs / 1000) + CLOCKS_DIFFER_BY_S, refresh }
  }

  /** Writes under one of the alternative sets of conditions in `write.onlyIf`. */
  async #attempt(
    write: Write,
    conditions: readonly Condition[],
    lifetime: Lifetime | null,
    budget: Budget,
  ): Promise<Attempt> {
    if (write.key !== KEYS.leader) return this.#send(write, conditions, lifetime, budget)
    if (write.newValue === null) {
      // Fast failover (`strictVersion`) deletes the key by a version that it has seen. If the leader has only renewed the key since, the condition is
      // moved to the version after those renewals.
      const skipRenewals = async (one: Condition): Promise<Condition> =>
        write.strictVersion && one.kind === 'version'
          ? { ...one, version: await this.#rewrites.afterRenewals(one.version, budget) }
          : one
      return this.#send(write, await Promise.all(conditions.map(skipRenewals)), lifetime, budget)
    }
    const creates = conditions.some(({ kind }) => kind === 'absent')
    const failure = creates ? null : await this.#rewrites.announce(write, budget)
    if (failure !== null) return { kind: 'unknown', reason: failure }
    const attempt = await this.#send(write, conditions, lifetime, budget)
    if (creates && attempt.kind === 'applied') this.#rewrites.noteCreated()
    return attempt
  }

  async #send(
    { key, newValue, effort }: Write,
    conditions: readonly Condition[],
    lifetime: Lifetime | null,
    budget: Budget,
  ): Promise<Attempt> {
    const { gateway, prefix, mirror, timing } = this.parts
    const lastsMs = timing().ttlMs
    const request = writeRequest(prefix + key, newValue?.text ?? null, conditions, lifetime)
    const answer = await gateway.call(request, budget, effort)
    if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
    const { mayHaveApplied, sentAt } = answer
    const verdict = readVerdict(answer)
    switch (verdict.kind) {
      case 'node': {
        const change = readNode(prefix, verdict.node)
        if (!change) return { kind: 'unknown', reason: 'etcd answered with another key than it was asked for' }
        mirror?.applyOwnWrite(change)
        const lease: Lease | null = lifetime ? { sentAt, lastsMs } : null
        return { kind: 'applied', version: change.newValue?.version ?? null, lease }
      }
      case 'missing':
        if (newValue === null && conditions.length === 0) return { kind: 'applied', version: null, lease: null }
        return { kind: 'conditions-failed', mayHaveApplied }
      case 'conditions-failed':
        return { kind: 'conditions-failed', mayHaveApplied }
      case 'forbidden':
        // Where an earlier attempt may have got through, a refusal of the later one proves nothing.
        return { kind: mayHaveApplied ? 'unknown' : 'forbidden', reason: verdict.reason }
      case 'index-cleared':
      case 'unreadable':
        return { kind: 'unknown', reason: unexpectedAnswer(verdict) }
    }
  }

  /** Reads the key after its conditions have failed. If it already has the new value, an attempt whose answer was lost may have written it. */
  async #resolveFailedWrite(
    { key, newValue }: Write,
    { mayProlong, mayHaveApplied }: { readonly mayProlong: boolean; readonly mayHaveApplied: boolean },
    budget: Budget,
  ): Promise<WriteOutcome> {
    const { gateway, prefix } = this.parts
    const request = { method: 'GET', path: pathOf(prefix + key), query: { quorum: 'true' } } as const
    const answer = await gateway.call(request, budget, 'persist')
    if (answer.kind === 'unreachable') return { kind: 'unknown', reason: answer.reason }
    const verdict = readVerdict(answer)
    if (verdict.kind !== 'node' && verdict.kind !== 'missing')
      return { kind: 'unknown', reason: unexpectedAnswer(verdict) }
    const present = verdict.kind === 'node' ? (readNode(prefix, verdict.node)?.newValue ?? null) : null
    const isAsWanted = present?.text === newValue?.text
    if (isAsWanted && newValue && mayProlong) {
      // The key's remaining TTL is unknown, so it has to be renewed before the caller counts on it.
      const kept = await this.prolong({ key, text: newValue.text, session: null, mustAskDcs: true }, budget)
      if (kept.kind !== 'kept') return { kind: 'unknown', reason: 'the key is ours, but could not be prolonged' }
      return { kind: 'not-applied', present, lease: kept.lease }
    }
    if (!mayHaveApplied) return { kind: 'not-applied', present, lease: null }
    this.invalidateCache(`${key} was written without an answer`)
    if (isAsWanted) return { kind: 'applied', version: present?.version ?? null, lease: null }
    return { kind: 'unknown', reason: 'an earlier attempt got no answer and may still be carried out' }
  }
}

function unexpectedAnswer(verdict: ReturnType<typeof readVerdict>): string {
  return 'reason' in verdict ? verdict.reason : `etcd answered what does not fit the question (${verdict.kind})`
}
