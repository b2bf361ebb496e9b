import { type StoredValue, type Version, version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { Budget } from '../../ports/clock.ts'
import type { DcsTiming, Lease, StoreEvent, StoreOutcome } from '../../ports/dcs.ts'
import { Session } from '../../raft/client/session.ts'
import type { Branch, Change, Condition as LogCondition } from '../../raft/kv/command.ts'
import type { KeyChange, KeyValue } from '../../raft/kv/history.ts'
import { type ReadOutcome } from '../../raft/node/access.ts'
import { eventOf } from '../tree/events.ts'
import type { StartOutcome, StoreDeps, StoreIdentity } from '../tree/store.ts'
import type { Condition, HeldKey, Keys, ProlongOutcome, Tree, Write, WriteOutcome } from '../tree/tree.ts'
import type { Backend, LocalKeys } from './backend.ts'

const ALL_EVENTS: readonly StoreEvent[] = ['leader', 'config', 'failover', 'status', 'sync', 'members', 'initialize']

type TransactOutcome =
  /** `index` is that of the transaction's entry in the Raft log. */
  | { readonly kind: 'applied' | 'not-applied'; readonly index: number; readonly lease: Lease | null }
  | { readonly kind: 'unknown'; readonly reason: string }

/**
 * The tree of keys on the built-in Raft. A member has a local copy of all keys. Before each read the Raft leader confirms that the copy is current,
 * so a member that is cut off notices that. Keys are bound to a lease, which each write of such a key prolongs in the same step.
 *
 * While a write to its own Raft log is slow or hangs, the holder of the leader lock reads at the Raft leader instead, because that log often shares
 * the disk of PostgreSQL, and the agent needs the DCS to hand the lock over. Any other member waits for its log, so that a member with a hung disk
 * wins no election.
 */
export class RaftTree implements Tree {
  readonly atomic = 'tree'
  readonly #backend: Backend
  readonly #identity: StoreIdentity
  readonly #deps: StoreDeps
  #timing: DcsTiming
  #listener: (event: StoreEvent) => void = () => {}
  #transactions: Session | null = null
  /** No other process shares it; `null` for a client. */
  #leaseId: string | null = null
  /** The lease as the last request has prolonged it. */
  #lastRenewal: Lease | null = null
  /** The log index of this member's last change. A copy that lacks it must not be used. */
  #lastWriteIndex = 0
  /** The keys as they were last converted from the local copy, with the copy's log index at that time. */
  #converted: { readonly index: number; readonly keys: Keys } | null = null
  #unsubscribe: readonly (() => void)[] = []

  constructor(backend: Backend, identity: StoreIdentity, deps: StoreDeps) {
    this.#backend = backend
    this.#identity = identity
    this.#deps = deps
    this.#timing = identity.timing
  }

  /** The local copy of the keys. It is `null` for a client, while a write to this member's log is slow, and while the copy lacks this member's last write. */
  get cachedKeys(): Keys | null {
    const { local } = this.#backend
    return !local || local.isLogWriteSlow || local.index < this.#lastWriteIndex ? null : this.#keysIn(local)
  }

  #keysIn(local: LocalKeys): Keys {
    const { index } = local
    if (this.#converted?.index !== index)
      this.#converted = { index, keys: this.#asKeys(local.withPrefix(this.#identity.prefix)) }
    return this.#converted.keys
  }

  get session(): string | null {
    return this.#leaseId
  }

  async start(signal: AbortSignal): Promise<StartOutcome> {
    const started = await this.#backend.start(signal)
    if (started.kind !== 'ready') return started
    this.#transactions = new Session(this.#backend.access)
    const { name, mode } = this.#identity
    const { local } = this.#backend
    if (mode === 'client' || !local) return started
    this.#leaseId = `${name}/${Math.floor(this.#deps.random.next() * 2 ** 48).toString(16)}`
    this.#unsubscribe = [
      local.onChange((changes) => this.#onChange(changes)),
      local.onLeaderRegained(() => this.#listener('connection')),
    ]
    return started
  }

  async read(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { local } = this.#backend
    if (!local) return this.readAll(budget)
    const writtenBefore = this.#lastWriteIndex
    if (this.#hasLockIn(local)) {
      const read = await local.readDespiteSlowDisk(this.#identity.prefix, budget)
      if (read.kind !== 'current') return this.#asStoreOutcome(read)
    } else {
      const whyNotCurrent = await local.whenCurrent(budget)
      if (whyNotCurrent !== null) return { kind: 'unknown', reason: whyNotCurrent }
    }
    if (local.index < writtenBefore) return { kind: 'unknown', reason: 'raft: the copy lags behind' }
    return { kind: 'done', value: this.#keysIn(local) }
  }

  #hasLockIn(local: LocalKeys): boolean {
    return this.#leaseId !== null && local.get(this.#identity.prefix + KEYS.leader)?.lease === this.#leaseId
  }

  async readAll(budget: Budget): Promise<StoreOutcome<Keys>> {
    return this.#asStoreOutcome(await this.#backend.access.read(this.#identity.prefix, budget))
  }

  async write({ key, newValue, onlyIf }: Write, budget: Budget): Promise<WriteOutcome> {
    const { prefix } = this.#identity
    const lease = newValue?.onSession ? this.#leaseId : null
    const change: Change = newValue
      ? { kind: 'put', key: prefix + key, value: newValue.text, lease }
      : { kind: 'delete', key: prefix + key }
    const changes = lease === null ? [change] : [this.#renewalOf(lease), change]
    const branches = onlyIf.map((conditions) => ({
      conditions: conditions.map((one) => asLogCondition(prefix, one)),
      changes,
    }))
    const outcome = await this.#transact(branches, budget)
    if (outcome.kind === 'unknown') return outcome
    if (outcome.kind === 'applied')
      return { kind: 'applied', version: newValue && versionAt(outcome.index), lease: outcome.lease }
    // A refused write has its entry in the log too. A copy that includes that entry has every commit from before this call, as a read would.
    const cachedKeys = (this.#backend.local?.index ?? 0) >= outcome.index ? this.cachedKeys : null
    const read = cachedKeys ? ({ kind: 'done', value: cachedKeys } as const) : await this.read(budget)
    if (read.kind !== 'done') return { kind: 'unknown', reason: read.reason }
    return { kind: 'not-applied', present: read.value.get(key) ?? null, lease: outcome.lease }
  }

  /** Renews this member's lease for the leader key or the member key, if the key still has this text. */
  async prolong({ key, text, session, mustAskDcs }: HeldKey, budget: Budget): Promise<ProlongOutcome> {
    const lease = this.#leaseId
    if (lease === null) return { kind: 'not-held' }
    // The leader key of an earlier agent is written anew instead of being bound to this lease. Binding would keep its version, and in fast
    // failover replicas may still revoke the version that the earlier agent announced.
    if (key === KEYS.leader && session !== lease) return { kind: 'not-held' }
    const renewal = this.#lastRenewal
    const isFresh = renewal !== null && elapsedMs(renewal.sentAt, this.#deps.clock.now()) < this.#timing.loopWaitMs / 2
    if (!mustAskDcs && isFresh && session === lease) return { kind: 'kept', lease: renewal }
    const name = this.#identity.prefix + key
    const branch: Branch = {
      conditions: [{ kind: 'value', key: name, value: text }],
      changes: [this.#renewalOf(lease), { kind: 'bind', key: name, lease }],
    }
    const outcome = await this.#transact([branch], budget)
    if (outcome.kind === 'unknown') return outcome
    return outcome.kind === 'applied' && outcome.lease ? { kind: 'kept', lease: outcome.lease } : { kind: 'not-held' }
  }

  async deleteAll(budget: Budget): Promise<WriteOutcome> {
    const changes: Change[] = [{ kind: 'delete-prefix', prefix: this.#identity.prefix }]
    const outcome = await this.#transact([{ conditions: [], changes }], budget)
    return outcome.kind === 'unknown' ? outcome : { kind: 'applied', version: null, lease: null }
  }

  listen(listener: (event: StoreEvent) => void): void {
    this.#listener = listener
  }

  configure(timing: DcsTiming): void {
    this.#timing = timing
  }

  /** Nothing of the section `raft` changes while running. */
  reload(): void {}

  async close(): Promise<void> {
    for (const unsubscribe of this.#unsubscribe) unsubscribe()
    await this.#backend.close()
  }

  #renewalOf(lease: string): Change {
    return { kind: 'lease', lease, ttlMs: this.#timing.ttlMs }
  }

  async #transact(branches: readonly Branch[], budget: Budget): Promise<TransactOutcome> {
    if (!this.#transactions) return { kind: 'unknown', reason: 'raft: not started' }
    const renews = branches.some(({ changes }) => changes.some(({ kind }) => kind === 'lease'))
    // A member whose own Raft log hangs can still write, because the others commit for it. It can read only if its copy shows that it has the lock
    // (see `read`). If it has only just taken the lock, the copy lacks that, and renewals would keep a lock that it cannot use. So it has to catch up
    // first.
    const { local } = this.#backend
    const mustCatchUp = renews && local && local.index < this.#lastWriteIndex && !this.#hasLockIn(local)
    const lag = mustCatchUp ? await local.whenCurrent(budget) : null
    if (lag !== null) return { kind: 'unknown', reason: lag }
    // The time is taken before the request is sent, so that this member never counts on the lease for longer than the Raft group grants it.
    const renewal: Lease = { sentAt: this.#deps.clock.now(), lastsMs: this.#timing.ttlMs }
    const outcome = await this.#transactions.transact({ branches }, budget)
    if (outcome.kind === 'unknown') return outcome
    const index = outcome.version
    if (outcome.branch === null) return { kind: 'not-applied', index, lease: this.#lastRenewal }
    this.#lastWriteIndex = Math.max(this.#lastWriteIndex, index)
    if (renews && (this.#lastRenewal === null || renewal.sentAt > this.#lastRenewal.sentAt)) this.#lastRenewal = renewal
    return { kind: 'applied', index, lease: renews ? renewal : null }
  }

  #asStoreOutcome(read: ReadOutcome): StoreOutcome<Keys> {
    return read.kind === 'keys' ? { kind: 'done', value: this.#asKeys(read.keys) } : read
  }

  #asKeys(list: readonly KeyValue[]): Keys {
    const { prefix } = this.#identity
    return new Map(
      list.map(({ key, value, version: index, lease }): [string, StoredValue] => [
        key.slice(prefix.length),
        { text: value, version: versionAt(index), session: lease },
      ]),
    )
  }

  /** Tells the listener of the changes that other processes have made. `null` means that any key may have changed, as after a snapshot. */
  #onChange(changes: readonly KeyChange[] | null): void {
    const { prefix } = this.#identity
    const events = changes?.flatMap(({ key, before, after, session }) => {
      if (!key.startsWith(prefix) || this.#transactions?.isOwn(session)) return []
      return eventOf(key.slice(prefix.length), { before: before?.value ?? null, after: after?.value ?? null }) ?? []
    })
    for (const event of new Set(events ?? ALL_EVENTS)) this.#listener(event)
  }
}

/** The version of a key is the index of the log entry that wrote it. */
function versionAt(index: number): Version {
  return version(String(index))
}

function asLogCondition(prefix: string, condition: Condition): LogCondition {
  const key = prefix + condition.key
  switch (condition.kind) {
    case 'absent':
      return { kind: 'absent', key }
    case 'version':
      return { kind: 'version', key, version: Number(condition.version) }
    case 'text':
      return { kind: 'value', key, value: condition.text }
  }
}
