/*
 * Implements the `Dcs` port once for all backends, each of which provides a `Tree`. This class knows what each key holds and when it may be written,
 * and skips writes that would change nothing.
 */
import { type FailoverRequest, printFailoverRequest } from '../../cluster/keys/failover-request.ts'
import { type HistoryRecord, printHistory } from '../../cluster/keys/history.ts'
import { type Member, memberDataFrom, parseMember } from '../../cluster/keys/member.ts'
import { printStatus, type Status } from '../../cluster/keys/status.ts'
import type { StoredValue, Version } from '../../cluster/keys/stored.ts'
import { printSyncState } from '../../cluster/keys/sync-state.ts'
import { type ClusterView, KEYS, ViewReader, viewFromKeys } from '../../cluster/keys/view.ts'
import { type Json, type JsonObject, parseJson, printJson } from '../../cluster/text/json.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Budget } from '../../ports/clock.ts'
import type { RetryPolicy } from '../../ports/dcs.ts'
import {
  type ConfigOutcome,
  type DcsTiming,
  DONE,
  type ElectionBasis,
  type Lease,
  type StoreEvent,
  type StoreOutcome,
  type SyncWrite,
} from '../../ports/dcs.ts'
import type { Log } from '../../ports/log.ts'
import { splitConditions, unchangedSince } from './conditions.ts'
import { LeaderKey } from './leader-key.ts'
import { NameClaim } from './name-claim.ts'
import { checkedWrite } from './refusal.ts'
import { sameContent } from './same-content.ts'
import type { StartOutcome, Store, StoreIdentity } from './store.ts'
import { ALWAYS, type Condition, type Keys, type Tree, type Write, type WriteOutcome } from './tree.ts'

const NO_LOCK: StoreOutcome<never> = { kind: 'refused', reason: 'a client of the DCS takes no lock' }

/** The operations on one cluster's keys (spec dcs.md 1.3), for an agent (`member`) or for a client such as `matriarchctl`. */
export class TreeDcs implements Store {
  readonly #tree: Tree
  readonly #name: string
  readonly #log: Log
  /** Acquires, renews and releases the leader key. Every member has this object, whether or not it leads. It is `null` for a client. */
  readonly #lock: LeaderKey | null
  /** Detects another running agent with this member's name. It is `null` for a client, and for a DCS that tells such agents apart itself. */
  readonly #nameClaim: NameClaim | null
  readonly #listeners = new Set<(event: StoreEvent) => void>()
  readonly #reader = new ViewReader()
  #last: { readonly keys: Keys; readonly view: ClusterView } | null = null

  constructor(tree: Tree, { name, mode }: Pick<StoreIdentity, 'name' | 'mode'>, log: Log) {
    this.#tree = tree
    this.#name = name
    this.#log = log
    this.#lock = mode === 'member' ? new LeaderKey(tree, name, log) : null
    this.#nameClaim = mode === 'member' && !tree.separatesNamesakes ? new NameClaim(name, () => tree.session) : null
    tree.listen((event) => {
      for (const listener of this.#listeners) listener(event)
    })
  }

  start(signal: AbortSignal): Promise<StartOutcome> {
    return this.#tree.start(signal)
  }

  async load(budget: Budget): Promise<StoreOutcome<ClusterView>> {
    const read = await this.#tree.read(budget)
    if (read.kind !== 'done') {
      this.#nameClaim?.recordFailedRead()
      return read
    }
    const stored = this.#viewOf(read.value)
    const view = this.#nameClaim?.viewToDecideOn(stored) ?? stored
    if (!this.#lock || view.leader?.name !== this.#name) return { kind: 'done', value: view }
    if (this.#lock.isUnverified) {
      const proof = await this.#lock.verifyElectionBasis(budget)
      // A condition of the election no longer held, so `verifyElectionBasis` has just released the lock, which the view still shows.
      if (proof.kind === 'refused') return { kind: 'done', value: { ...view, leader: null } }
      if (proof.kind === 'unknown') return proof
    }
    const { session } = this.#tree
    if (session !== null && view.leader.session !== session) {
      this.#log.warning(
        'The leader key names this member, but is bound to another DCS session, as after a restart of the agent',
      )
    }
    return { kind: 'done', value: view }
  }

  /** Reads the keys of a Citus formation, which has one numbered folder for each group. */
  async loadGroups(budget: Budget): Promise<StoreOutcome<ReadonlyMap<number, ClusterView>>> {
    const read = await this.#tree.readAll(budget)
    if (read.kind !== 'done') return read
    const groups = new Map<number, Map<string, StoredValue>>()
    for (const [key, stored] of read.value) {
      const [, number, name] = /^(\d+)\/(.*)$/s.exec(key) ?? []
      if (number === undefined || name === undefined) continue
      const keys = groups.get(Number(number)) ?? new Map<string, StoredValue>()
      groups.set(Number(number), keys.set(name, stored))
    }
    return { kind: 'done', value: new Map([...groups].map(([number, keys]) => [number, viewFromKeys(keys)])) }
  }

  async clusters(budget: Budget): Promise<StoreOutcome<readonly string[]>> {
    const read = this.#tree.names ? await this.#tree.names(budget) : await this.#tree.readAll(budget)
    if (read.kind !== 'done') return read
    const names = Array.isArray(read.value) ? (read.value as readonly string[]) : [...(read.value as Keys).keys()]
    // The keys of a Citus formation are in one folder for each group.
    const found = names.flatMap((name) => /^([^/]+)\/(?:\d+\/)?(?:config|initialize|leader)$/.exec(name)?.[1] ?? [])
    return { kind: 'done', value: [...new Set(found)].sort() }
  }

  /** Creates the leader key only if it does not exist, and if the keys in `basis`, on which the election was decided, are unchanged. */
  async acquire(budget: Budget, basis?: ElectionBasis): Promise<StoreOutcome<Lease>> {
    return this.#refusalIfDisplaced() ?? this.#lock?.acquire(budget, basis) ?? NO_LOCK
  }

  get losesSessions(): boolean {
    return this.#tree.losesSessions === true
  }

  /** Whether the DCS stores the lock and `status` in one object, so that a renewal can write both. */
  get renewalTakesStatus(): boolean {
    const { atomic } = this.#tree
    return atomic !== 'tree' && atomic.some((group) => group.includes(KEYS.leader) && group.includes(KEYS.status))
  }

  async renew(view: ClusterView, budget: Budget, mayCreate?: boolean, status?: Status): Promise<StoreOutcome<Lease>> {
    const document = status && this.renewalTakesStatus ? printStatus(status) : null
    const hasStatusChanged = document !== null && !this.#storedIfSame(KEYS.status, document)
    const extraWrite = hasStatusChanged ? { key: KEYS.status, text: printJson(document) } : undefined
    return this.#refusalIfDisplaced() ?? this.#lock?.renew(view, budget, mayCreate, extraWrite) ?? NO_LOCK
  }

  /** Writes the leader key even if another member holds it. */
  async take(budget: Budget): Promise<StoreOutcome<Lease>> {
    return this.#refusalIfDisplaced() ?? this.#lock?.take(budget) ?? NO_LOCK
  }

  async release(budget: Budget): Promise<StoreOutcome> {
    return this.#refusalIfDisplaced() ?? this.#lock?.release(budget) ?? NO_LOCK
  }

  ownLockVersion(): Version | null {
    const known = this.#tree.cachedKeys?.get(KEYS.leader)
    return known?.text === this.#name ? known.version : null
  }

  async ping(budget: Budget): Promise<StoreOutcome> {
    const read = await this.#tree.read(budget)
    return read.kind === 'done' ? DONE : read
  }

  async latestView(budget: Budget): Promise<StoreOutcome<ClusterView>> {
    const read = await this.#tree.readAll(budget, [KEYS.leader, KEYS.status, KEYS.sync])
    if (read.kind !== 'done') return read
    // Where a listing is slow, the answer has only the keys that were named.
    const hasMembers = [...read.value.keys()].some((key) => key.startsWith(KEYS.members))
    const keys = hasMembers ? read.value : new Map([...(this.#tree.cachedKeys ?? []), ...read.value])
    return { kind: 'done', value: viewFromKeys(keys) }
  }

  async rewriteLock(replaces: Version | null, budget: Budget): Promise<StoreOutcome<Version>> {
    return this.#refusalIfDisplaced() ?? this.#lock?.rewrite(replaces, budget) ?? NO_LOCK
  }

  async revokeLock(leader: string, version: Version, budget: Budget): Promise<StoreOutcome> {
    return this.#refusalIfDisplaced() ?? this.#lock?.revoke(leader, version, budget) ?? NO_LOCK
  }

  async touchMember(data: JsonObject, budget: Budget): Promise<StoreOutcome> {
    if (!this.#lock) return { kind: 'refused', reason: 'a client of the DCS is no member' }
    const before = this.#ownMemberKey()
    if (before) this.#nameClaim?.checkMemberKey(before)
    const refusal = this.#refusalIfDisplaced()
    if (refusal) return refusal
    const outcome = await this.#writeMember(data, budget)
    const version = outcome.kind === 'done' ? outcome.value : null
    const after = this.#ownMemberKey()
    // The key's session is known only if the cache already shows this very write.
    const session = after?.version === version ? after.session : null
    this.#nameClaim?.recordMemberWrite(memberDataFrom(data), before, version === null ? null : { version, session })
    return outcome.kind === 'done' ? DONE : outcome
  }

  #ownMemberKey(): Member | null {
    const stored = this.#tree.cachedKeys?.get(`${KEYS.members}${this.#name}`)
    return stored ? parseMember(this.#name, stored.text, stored.version, stored.session) : null
  }

  /** An agent whose member name another agent has taken over touches neither the lock nor the member key. */
  #refusalIfDisplaced(): StoreOutcome<never> | null {
    const reason = this.#nameClaim?.objection ?? null
    return reason === null ? null : { kind: 'refused', reason }
  }

  /** Writes the member key. If its content is unchanged, only its lease is prolonged, unless the key is no longer held. */
  async #writeMember(data: JsonObject, budget: Budget): Promise<StoreOutcome<Version | null>> {
    const key = `${KEYS.members}${this.#name}`
    const known = this.#storedIfSame(key, data)
    if (known) {
      const { text, session } = known
      const kept = await this.#tree.prolong({ key, text, session, mustAskDcs: false }, budget)
      if (kept.kind === 'kept') return { kind: 'done', value: known.version }
      if (kept.kind === 'forbidden') return { kind: 'refused', reason: kept.reason }
      if (kept.kind === 'unknown') return kept
    }
    const newValue = { text: printJson(data), onSession: true }
    return asVersion(await checkedWrite(this.#tree, { key, newValue, onlyIf: ALWAYS, effort: 'once' }, budget))
  }

  writeStatus(status: Status, budget: Budget): Promise<StoreOutcome> {
    return this.#writeAsHolder(KEYS.status, printStatus(status), budget)
  }

  async writeLegacyOptime(lsn: Lsn, budget: Budget): Promise<StoreOutcome> {
    if (this.#storedIfSame(KEYS.legacyOptime, lsn)) return DONE
    return asDone(await this.#put(KEYS.legacyOptime, lsn, ALWAYS, 'once', budget))
  }

  writeFailsafe(members: Readonly<Record<string, string>>, budget: Budget): Promise<StoreOutcome> {
    return this.#writeAsHolder(KEYS.failsafe, members, budget)
  }

  writeHistory(records: readonly HistoryRecord[], budget: Budget): Promise<StoreOutcome> {
    return this.#writeAsHolder(KEYS.history, printHistory(records), budget)
  }

  async writeFailover(
    request: Omit<FailoverRequest, 'version'>,
    seen: Version | null,
    budget: Budget,
  ): Promise<StoreOutcome> {
    const document = printFailoverRequest(request)
    return asDone(await this.#put(KEYS.failover, document, unlessChanged(KEYS.failover, seen), 'once', budget))
  }

  async writeConfig(document: JsonObject, seen: Version | null, budget: Budget): Promise<ConfigOutcome> {
    const outcome = await this.#put(KEYS.config, document, unlessChanged(KEYS.config, seen), 'once', budget)
    return outcome.kind === 'forbidden' ? { ...outcome, kind: 'refused', isFinal: true } : asDone(outcome)
  }

  async writeSync(state: SyncWrite, seen: Version | null, budget: Budget): Promise<StoreOutcome<Version | null>> {
    const document = printSyncState(state.leader, state.voters, state.quorum)
    // If `seen` is `null`, the caller saw no `sync` key, and the write fails if another member has created one since.
    return asVersion(await this.#put(KEYS.sync, document, [[unchangedSince(KEYS.sync, seen)]], 'persist', budget))
  }

  deleteSync(seen: Version | null, budget: Budget): Promise<StoreOutcome> {
    return this.#delete(KEYS.sync, unlessChanged(KEYS.sync, seen), budget)
  }

  async writeInitialize(
    value: string,
    options: { readonly createOnly: boolean; readonly replaces?: string },
    budget: Budget,
  ): Promise<StoreOutcome> {
    // The empty `initialize` key of a running bootstrap is bound to its member's session, so that it cannot block the cluster for ever.
    const newValue = { text: value, onSession: value === '' && this.#lock !== null }
    let onlyIf: Write['onlyIf'] = options.createOnly ? [[{ kind: 'absent', key: KEYS.initialize }]] : ALWAYS
    if (options.replaces !== undefined) {
      // The condition uses the version, because etcd v2 cannot compare with an empty text.
      const read = await this.#tree.readAll(budget, [KEYS.initialize])
      if (read.kind !== 'done') return read
      const present = read.value.get(KEYS.initialize)
      if (present?.text !== options.replaces) return { kind: 'refused', reason: 'the key initialize has changed' }
      onlyIf = [[unchangedSince(KEYS.initialize, present.version)]]
    }
    return asDone(await checkedWrite(this.#tree, { key: KEYS.initialize, newValue, onlyIf, effort: 'persist' }, budget))
  }

  deleteInitialize(budget: Budget): Promise<StoreOutcome> {
    return this.#delete(KEYS.initialize, ALWAYS, budget)
  }

  async deleteCluster(budget: Budget): Promise<StoreOutcome> {
    return asDone(await this.#tree.deleteAll(budget))
  }

  onChange(listener: (event: StoreEvent) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  configure(timing: DcsTiming): void {
    this.#tree.configure(timing)
  }

  reload(section: JsonObject): void {
    this.#tree.reload(section)
  }

  close(): Promise<void> {
    return this.#tree.close()
  }

  /** Parses the keys only if they have changed. A tree's cache is the same object as long as nothing changes. */
  #viewOf(keys: Keys): ClusterView {
    if (this.#last?.keys !== keys) this.#last = { keys, view: this.#reader.read(keys) }
    return this.#last.view
  }

  /** The key, if it is known to have this content already. */
  #storedIfSame(key: string, document: Json): StoredValue | null {
    const known = this.#tree.cachedKeys?.get(key)
    return known && sameContent(parseJson(known.text), document) ? known : null
  }

  #put(
    key: string,
    document: Json,
    onlyIf: Write['onlyIf'],
    effort: RetryPolicy,
    budget: Budget,
  ): Promise<WriteOutcome> {
    return checkedWrite(
      this.#tree,
      { key, newValue: { text: printJson(document), onSession: false }, onlyIf, effort },
      budget,
    )
  }

  async #delete(key: string, onlyIf: Write['onlyIf'], budget: Budget): Promise<StoreOutcome> {
    return asDone(await checkedWrite(this.#tree, { key, newValue: null, onlyIf, effort: 'persist' }, budget))
  }

  /**
   * Writes only while the leader key names this member. If the DCS cannot check that in the same step, the write is conditional on the version
   * that `key` had while this member was the leader. So it fails if a later leader has written `key`, and never overwrites that leader's value.
   */
  async #writeAsHolder(key: string, document: Json, budget: Budget): Promise<StoreOutcome> {
    if (this.#storedIfSame(key, document)) return DONE
    const notOurs: StoreOutcome = { kind: 'refused', reason: 'the leader key is not ours' }
    let condition: Condition = { kind: 'text', key: KEYS.leader, text: this.#name }
    if (splitConditions(this.#tree.atomic, key, [condition]).separate.length > 0) {
      const { cachedKeys } = this.#tree
      const read = cachedKeys ? ({ kind: 'done', value: cachedKeys } as const) : await this.#tree.readAll(budget)
      if (read.kind !== 'done') return read
      if (read.value.get(KEYS.leader)?.text !== this.#name) return notOurs
      condition = unchangedSince(key, read.value.get(key)?.version ?? null)
    }
    const outcome = await this.#put(key, document, [[condition]], 'once', budget)
    return outcome.kind === 'not-applied' ? notOurs : asDone(outcome)
  }
}

/** The condition that the key still has the version `seen`. With `null` the write is unconditional. */
function unlessChanged(key: string, seen: Version | null): Write['onlyIf'] {
  return seen === null ? ALWAYS : [[unchangedSince(key, seen)]]
}

function asDone(outcome: WriteOutcome): StoreOutcome {
  const result = asVersion(outcome)
  return result.kind === 'done' ? DONE : result
}

function asVersion(outcome: WriteOutcome): StoreOutcome<Version | null> {
  switch (outcome.kind) {
    case 'applied':
      return { kind: 'done', value: outcome.version }
    case 'not-applied':
      return { kind: 'refused', reason: outcome.present ? 'another client has changed it' : 'it does not exist' }
    case 'forbidden':
      return { kind: 'refused', reason: outcome.reason }
    case 'unknown':
      return outcome
  }
}
