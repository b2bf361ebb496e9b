import { type StoredValue, type Version, version } from '../../cluster/keys/stored.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { Budget } from '../../ports/clock.ts'
import type { DcsTiming, Lease, StoreEvent, StoreOutcome } from '../../ports/dcs.ts'
import { Session } from '../../raft/client/session.ts'
import type { Branch, Change, Condition as LogCondition } from '../../raft/kv/command.ts'
import type { KeyChange, KeyValue } from '../../raft/kv/history.ts'
import { eventOf } from '../tree/events.ts'
import type { StartOutcome, StoreDeps, StoreIdentity } from '../tree/store.ts'
import type { Condition, HeldKey, KeepOutcome, Keys, Tree, Write, WriteOutcome } from '../tree/tree.ts'
import type { Backend, LocalKeys } from './backend.ts'

const ALL_EVENTS: readonly StoreEvent[] = ['leader', 'config', 'failover', 'status', 'sync', 'members', 'initialize']

/**
 * The tree of keys on the embedded Raft. A member has a local copy of all keys. Before each read the Raft leader confirms that the copy is current,
 * so a member that is cut off notices that. Each change of a key that is bound to this member's lease prolongs the lease in the same step.
 *
 * A member's own Raft log is "late" while a write to it is slow or hangs. The holder of the leader lock then reads at the Raft leader instead,
 * because that log often shares the disk of PostgreSQL, and the agent needs the DCS to hand the lock over. Any other member waits for its log, so
 * that a member with a hung disk wins no election.
 */
export class RaftTree implements Tree {
  /** One write can check any keys of the tree atomically. */
  readonly atomic = 'tree'
  readonly #backend: Backend
  readonly #identity: StoreIdentity
  readonly #deps: StoreDeps
  #timing: DcsTiming
  #listener: (event: StoreEvent) => void = () => {}
  /** Numbers this process's writes, so that a repeated one is not carried out twice. The keys are bound to `#lease`, not to this session. */
  #requestSession: Session | null = null
  /** The lease of this member, which no other process shares; `null` for a client. */
  #lease: string | null = null
  /** The lease as the last request has prolonged it. */
  #lastRenewal: Lease | null = null
  /** The log index of this member's last change. A copy that lacks it must not be used. */
  #lastWriteIndex = 0
  /** The keys as they were last converted from the local copy, with the copy's log index at that time. */
  #keys: { readonly index: number; readonly keys: Keys } | null = null
  #unsubscribe: readonly (() => void)[] = []

  constructor(backend: Backend, identity: StoreIdentity, deps: StoreDeps) {
    this.#backend = backend
    this.#identity = identity
    this.#deps = deps
    this.#timing = identity.timing
  }

  /** The local copy of the keys. It is `null` for a client, while this member's log is late, and while the copy lacks this member's last write. */
  get copy(): Keys | null {
    const { local } = this.#backend
    return !local || local.isLogWriteSlow || local.index < this.#lastWriteIndex ? null : this.#keysIn(local)
  }

  #keysIn(local: LocalKeys): Keys {
    const { index } = local
    if (this.#keys?.index !== index) this.#keys = { index, keys: this.#asKeys(local.withPrefix(this.#identity.prefix)) }
    return this.#keys.keys
  }

  /** What `Tree` calls a session, to which keys are bound, is this member's lease here. It is not `#requestSession`. */
  get session(): string | null {
    return this.#lease
  }

  async start(signal: AbortSignal): Promise<StartOutcome> {
    const started = await this.#backend.start(signal)
    if (started.kind !== 'ready') return started
    this.#requestSession = new Session(this.#backend.access)
    const { name, mode } = this.#identity
    const { local } = this.#backend
    if (mode === 'client' || !local) return started
    this.#lease = `${name}/${Math.floor(this.#deps.random.next() * 2 ** 48).toString(16)}`
    this.#unsubscribe = [
      local.onChange((changes) => this.#onChange(changes)),
      local.onLeaderRegained(() => this.#listener('connection')),
    ]
    return started
  }

  async read(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { local } = this.#backend
    if (!local) return this.readAll(budget)
    const written = this.#lastWriteIndex
    if (this.#hasLockIn(local)) {
      const read = await local.readDespiteSlowDisk(this.#identity.prefix, budget)
      // `current`: the local copy is up to date. `keys`: the Raft leader's answer came first, and has the keys.
      if (read.kind !== 'current') return read.kind === 'keys' ? { kind: 'done', value: this.#asKeys(read.keys) } : read
    } else {
      const trouble = await local.whenCurrent(budget)
      if (trouble !== null) return { kind: 'unknown', reason: trouble }
    }
    if (local.index < written) return { kind: 'unknown', reason: 'raft: the copy lags behind' }
    return { kind: 'done', value: this.#keysIn(local) }
  }

  #hasLockIn(local: LocalKeys): boolean {
    return this.#lease !== null && local.get(this.#identity.prefix + KEYS.leader)?.lease === this.#lease
  }

  async readAll(budget: Budget): Promise<StoreOutcome<Keys>> {
    const read = await this.#backend.access.read(this.#identity.prefix, budget)
    return read.kind === 'keys' ? { kind: 'done', value: this.#asKeys(read.keys) } : read
  }

  async write({ key, to, when }: Write, budget: Budget): Promise<WriteOutcome> {
    const lease = to?.onSession ? this.#lease : null
    const name = this.#identity.prefix + key
    const change: Change = to ? { kind: 'put', key: name, value: to.text, lease } : { kind: 'delete', key: name }
    const changes = lease === null ? [change] : [this.#renewal(lease), change]
    // `when` lists alternative sets of conditions. Each becomes a branch of the transaction, with the same changes.
    const branches = when.map((conditions) => ({
      conditions: conditions.map((one) => this.#asLogCondition(one)),
      changes,
    }))
    const outcome = await this.#transact(branches, lease !== null, budget)
    if (outcome.kind === 'unknown') return outcome
    const { lease: renewal } = outcome
    if (outcome.version !== null) return { kind: 'applied', version: to ? outcome.version : null, lease: renewal }
    // A refused write has its entry in the log too. A copy that includes that entry has every commit from before this call, as a read would.
    const copy = (this.#backend.local?.index ?? 0) >= outcome.index ? this.copy : null
    const read = copy ? ({ kind: 'done', value: copy } as const) : await this.read(budget)
    if (read.kind !== 'done') return { kind: 'unknown', reason: read.reason }
    return { kind: 'not-applied', present: read.value.get(key) ?? null, lease: renewal }
  }

  /**
   * Renews this member's lease for the leader key or the member key, if the key still has this text. Unless `always` is set, a recent renewal is
   * reused.
   */
  async prolong({ key, text, session, always }: HeldKey, budget: Budget): Promise<KeepOutcome> {
    const lease = this.#lease
    if (lease === null) return { kind: 'not-held' }
    // The leader key of an earlier agent is written anew instead of being bound to this lease. Binding would keep its version, and in fast
    // failover replicas may still revoke the version that the earlier agent announced.
    if (key === KEYS.leader && session !== lease) return { kind: 'not-held' }
    const renewal = this.#lastRenewal
    const isFresh = renewal !== null && elapsedMs(renewal.sentAt, this.#deps.clock.now()) < this.#timing.loopWaitMs / 2
    if (!always && isFresh && session === lease) return { kind: 'kept', lease: renewal }
    const name = this.#identity.prefix + key
    const branch: Branch = {
      conditions: [{ kind: 'value', key: name, value: text }],
      changes: [this.#renewal(lease), { kind: 'bind', key: name, lease }],
    }
    const outcome = await this.#transact([branch], true, budget)
    if (outcome.kind === 'unknown') return outcome
    return outcome.version !== null && outcome.lease ? { kind: 'kept', lease: outcome.lease } : { kind: 'not-held' }
  }

  async deleteAll(budget: Budget): Promise<WriteOutcome> {
    const changes: Change[] = [{ kind: 'delete-prefix', prefix: this.#identity.prefix }]
    const outcome = await this.#transact([{ conditions: [], changes }], false, budget)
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

  #renewal(lease: string): Change {
    return { kind: 'lease', lease, ttlMs: this.#timing.ttlMs }
  }

  #asLogCondition(condition: Condition): LogCondition {
    const key = this.#identity.prefix + condition.key
    switch (condition.kind) {
      case 'absent':
        return { kind: 'absent', key }
      case 'version':
        return { kind: 'version', key, version: Number(condition.version) }
      case 'text':
        return { kind: 'value', key, value: condition.text }
    }
  }

  /**
   * Commits a transaction to the Raft log. `renews` says that its changes prolong this member's lease.
   * @returns the index of the log entry, and the `version` of what was written, which is `null` if no branch had its conditions fulfilled
   */
  async #transact(branches: readonly Branch[], renews: boolean, budget: Budget): Promise<TransactOutcome> {
    if (!this.#requestSession) return { kind: 'unknown', reason: 'raft: not started' }
    // A member whose own Raft log hangs can still write, because the others commit for it. It can read only if its copy shows that it has the lock
    // (see `read`). If it has only just taken the lock, the copy lacks that, and renewals would keep a lock that it cannot use. So it has to catch up
    // first.
    const { local } = this.#backend
    const mustCatchUp = renews && local && local.index < this.#lastWriteIndex && !this.#hasLockIn(local)
    const lag = mustCatchUp ? await local.whenCurrent(budget) : null
    if (lag !== null) return { kind: 'unknown', reason: lag }
    // The time is taken before the request is sent, so that this member never counts on the lease for longer than the Raft group grants it.
    const renewal: Lease = { sentAt: this.#deps.clock.now(), lastsMs: this.#timing.ttlMs }
    const outcome = await this.#requestSession.transact({ branches }, budget)
    if (outcome.kind === 'unknown') return outcome
    // The version of a write is the index of its log entry.
    const index = outcome.version
    if (outcome.branch === null) return { kind: 'carried-out', index, version: null, lease: this.#lastRenewal }
    this.#lastWriteIndex = Math.max(this.#lastWriteIndex, index)
    if (renews && (this.#lastRenewal === null || renewal.sentAt > this.#lastRenewal.sentAt)) this.#lastRenewal = renewal
    return { kind: 'carried-out', index, version: version(String(index)), lease: renews ? renewal : null }
  }

  #asKeys(list: readonly KeyValue[]): Keys {
    const { prefix } = this.#identity
    return new Map(
      list.map(({ key, value, version: written, lease }): [string, StoredValue] => [
        key.slice(prefix.length),
        { text: value, version: version(String(written)), session: lease },
      ]),
    )
  }

  /** Tells the listener of the changes that other processes have made. `null` means that any key may have changed, as after a snapshot. */
  #onChange(changes: readonly KeyChange[] | null): void {
    const { prefix } = this.#identity
    const events = changes?.flatMap(({ key, before, after, session }) => {
      if (!key.startsWith(prefix) || this.#requestSession?.isOwn(session)) return []
      return eventOf(key.slice(prefix.length), { before: before?.value ?? null, after: after?.value ?? null }) ?? []
    })
    for (const event of new Set(events ?? ALL_EVENTS)) this.#listener(event)
  }
}

type TransactOutcome =
  | {
      readonly kind: 'carried-out'
      readonly index: number
      readonly version: Version | null
      readonly lease: Lease | null
    }
  | { readonly kind: 'unknown'; readonly reason: string }
