import { type Change, type Command, type Condition, type Result, readCommand, type Transaction } from './command.ts'
import { History, type KeyChange, type KeyValue } from './history.ts'
import { Sessions, type SessionsSnapshot } from './sessions.ts'

/** The log holds a lease's TTL and the entry that last renewed it, but not the time at which it ends. */
export interface LeaseState {
  readonly ttlMs: number
  readonly renewal: number
}

/** The whole state, as a snapshot stores it. */
interface Snapshot {
  readonly format: 1
  readonly keys: readonly KeyValue[]
  readonly leases: readonly (readonly [string, LeaseState])[]
  readonly sessions: SessionsSnapshot
}

/**
 * The replicated state machine of the built-in Raft, a small key-value store. A key's version is the index of the log entry that wrote it, and a key
 * may be bound to a lease, whose expiry deletes the key. Client sessions make a retried transaction take effect only once.
 *
 * The same entries give the same state on every member, because time enters only through the leader's `expire` commands.
 */
export class KeyValues {
  readonly #keys: Map<string, KeyValue>
  readonly #leases: Map<string, LeaseState>
  readonly #sessions: Sessions
  readonly #history: History
  /** The last entry applied. */
  #index: number

  /** @param snapshot the result of `snapshot` after the entry `index` */
  constructor(snapshot: string | null = null, index = 0) {
    const state = snapshot ? parseSnapshot(snapshot) : null
    this.#keys = new Map(state?.keys.map((kv) => [kv.key, kv]))
    this.#leases = new Map(state?.leases)
    this.#sessions = new Sessions(state?.sessions)
    this.#history = new History(index)
    this.#index = index
  }

  /** Returns the snapshot data of a state that has only these keys. */
  static snapshotOf(keys: readonly KeyValue[]): string {
    return JSON.stringify({ format: 1, keys, leases: [], sessions: [] } satisfies Snapshot)
  }

  get index(): number {
    return this.#index
  }

  get leases(): ReadonlyMap<string, LeaseState> {
    return this.#leases
  }

  get(key: string): KeyValue | null {
    return this.#keys.get(key) ?? null
  }

  withPrefix(prefix: string): KeyValue[] {
    return [...this.#keys.values()].filter(({ key }) => key.startsWith(prefix))
  }

  /** Returns the changes after the log entry `index`, or `null` if they are no longer kept. */
  changesAfter(index: number): readonly KeyChange[] | null {
    return this.#history.after(index)
  }

  snapshot(): string {
    const state: Snapshot = {
      format: 1,
      keys: [...this.#keys.values()],
      leases: [...this.#leases],
      sessions: this.#sessions.snapshot(),
    }
    return JSON.stringify(state)
  }

  /** @param text `null` for an entry that holds no command */
  apply(index: number, text: string | null): Result | null {
    this.#index = index
    return text === null ? null : this.#execute(index, readCommand(text))
  }

  #execute(index: number, command: Command): Result {
    switch (command.kind) {
      // A client opens a session, whose ID is the index of this entry.
      case 'open':
        this.#sessions.open(index)
        return { kind: 'opened', session: index }
      case 'expire':
        this.#expire(index, command)
        return { kind: 'expired' }
      case 'transaction': {
        const { session, request, answeredBelow } = command
        const earlier = this.#sessions.earlierResult(session, request)
        if (earlier === 'unknown') return { kind: 'no-session' }
        if (earlier !== 'new') return earlier
        const result = this.#transact(index, session, command.transaction)
        this.#sessions.recordResult(session, { number: request, answeredBelow }, result, index)
        return result
      }
    }
  }

  /** Applies the changes of the first branch whose conditions all hold. */
  #transact(index: number, session: number, { branches }: Transaction): Result {
    const branch = branches.findIndex(({ conditions }) => conditions.every((condition) => this.#holds(condition)))
    for (const change of branches[branch]?.changes ?? []) this.#change(index, session, change)
    return { kind: 'carried-out', branch: branch < 0 ? null : branch, version: index }
  }

  #holds(condition: Condition): boolean {
    const present = this.#keys.get(condition.key)
    switch (condition.kind) {
      case 'absent':
        return present === undefined
      case 'version':
        return present?.version === condition.version
      case 'value':
        return present?.value === condition.value
    }
  }

  #change(index: number, session: number, change: Change): void {
    switch (change.kind) {
      case 'put':
        this.#set(index, session, change.key, {
          key: change.key,
          value: change.value,
          version: index,
          lease: change.lease,
        })
        return
      case 'bind': {
        const present = this.#keys.get(change.key)
        if (present) this.#keys.set(change.key, { ...present, lease: change.lease })
        return
      }
      case 'delete':
        this.#set(index, session, change.key, null)
        return
      case 'delete-prefix':
        for (const { key } of this.withPrefix(change.prefix)) this.#set(index, session, key, null)
        return
      case 'lease':
        this.#leases.set(change.lease, { ttlMs: change.ttlMs, renewal: index })
        return
    }
  }

  #expire(index: number, { lease, renewal }: Command & { kind: 'expire' }): void {
    // The lease stays if it was renewed after the leader proposed its expiry.
    if (this.#leases.get(lease)?.renewal !== renewal) return
    this.#leases.delete(lease)
    for (const kv of this.#keys.values()) if (kv.lease === lease) this.#set(index, null, kv.key, null)
  }

  /** Writes a key, or deletes it if `after` is `null`, and records the change for watchers. `session` is `null` if a lease has expired. */
  #set(index: number, session: number | null, key: string, after: KeyValue | null): void {
    const before = this.#keys.get(key) ?? null
    if (after) this.#keys.set(key, after)
    else if (!this.#keys.delete(key)) return
    this.#history.add({ key, index, before, after, session })
  }
}

function parseSnapshot(text: string): Snapshot {
  const state = JSON.parse(text) as Snapshot
  if (state.format !== 1) throw new Error(`a snapshot of format ${String(state.format)} cannot be read`)
  return state
}
