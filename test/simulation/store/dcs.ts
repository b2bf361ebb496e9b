import type { StoredValue, Version } from '../../../src/cluster/keys/stored.ts'
import { KEYS } from '../../../src/cluster/keys/view.ts'
import { later } from '../../../src/cluster/time.ts'
import { conditionHolds } from '../../../src/dcs/tree/conditions.ts'
import type { StartOutcome } from '../../../src/dcs/tree/store.ts'
import type {
  Atomic,
  Condition,
  ExtraWrite,
  HeldKey,
  Keys,
  ProlongOutcome,
  Tree,
  Write,
  WriteOutcome,
} from '../../../src/dcs/tree/tree.ts'
import { TreeDcs } from '../../../src/dcs/tree/tree-dcs.ts'
import type { Budget } from '../../../src/ports/clock.ts'
import type { DcsTiming, Lease, StoreEvent, StoreOutcome } from '../../../src/ports/dcs.ts'
import type { Log } from '../../../src/ports/log.ts'
import { callWorld } from '../engine/call.ts'
import { type HostClock, ProcessClock } from '../engine/clock.ts'
import type { Process } from '../engine/process.ts'
import { LockObserver, withoutLock } from './lock-observer.ts'
import type { StoreService } from './service.ts'
import type { ChangeKind, StoreTree } from './tree.ts'

interface Client {
  readonly name: string
  /** The client's address in the simulated network. The default is `name`. */
  readonly address?: string
  /** Identifies this run of the agent, and names its session. */
  readonly incarnation: string
  readonly store: StoreService
  readonly process: Process
  readonly clock: HostClock
}

/** One member's client of the virtual store: the program's own `Dcs`, over the virtual network. */
export function createSimDcs(client: Client, log: Log): TreeDcs {
  return new TreeDcs(new SimTree(client), { name: client.name, mode: 'member' }, log)
}

/**
 * The pause between attempts to write a key that is still within its lock delay. The key's previous holder retries more often than other members,
 * because its primary may still be running.
 */
const HELD_BACK_PAUSE_MS = { own: 50, foreign: 400 }

type Failure = { readonly kind: 'forbidden' | 'unknown'; readonly reason: string }

/** Maps a value of the leader key that a renewal wrote to the version at which that unbroken series of renewals began. */
const RENEWED = new WeakMap<StoredValue, Version>()

/** The low-level DCS client under `TreeDcs`. It does not retry a request that fails or times out. */
class SimTree implements Tree {
  readonly #client: Client
  #listener: (event: StoreEvent) => void = () => {}
  #ttlMs = 30_000
  #ownRevision = 0
  #cachedKeys: Keys | null = null
  #hasWrittenLock = false
  /** Tracks the lock's expiry on this member's own clock. It is `null` unless the DCS never expires a lock by itself, as on Kubernetes. */
  readonly #observer: LockObserver | null
  readonly #unsubscribe: () => void

  constructor(client: Client) {
    this.#client = client
    const { clock, process, store } = client
    const ended = (): void => this.#listener('leader')
    this.#observer = store.style.endsNoLock ? new LockObserver({ clock, process, ended }) : null
    this.#unsubscribe = client.store.tree.onChange((key, kind, author) => this.#noticed(key, kind, author))
  }

  get losesSessions(): boolean {
    return this.#client.store.style.losesSessions === true
  }

  get atomic(): Atomic {
    return this.#client.store.style.atomic ?? 'tree'
  }

  get cachedKeys(): Keys | null {
    return this.#cachedKeys && withoutLock(this.#cachedKeys, this.#observer?.overVersion ?? null)
  }

  get session(): string {
    return this.#sessionFor(KEYS.leader)
  }

  get #grantedMs(): number {
    return this.#ttlMs * (this.#client.store.style.grantedShare ?? 1)
  }

  get #delayMs(): number {
    return this.#ttlMs * (this.#client.store.style.lockDelayShare ?? 0)
  }

  start(): Promise<StartOutcome> {
    return Promise.resolve({ kind: 'ready' })
  }

  async read(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { store, name, address = name } = this.#client
    const least = this.#ownRevision
    const read = await this.#ask(budget, 'other', () => ({
      kind: 'read' as const,
      keys: store.read(store.lagOf(address), least),
    }))
    this.#cachedKeys = read.kind === 'read' ? read.keys : null
    if (read.kind !== 'read') return { kind: 'unknown', reason: read.reason }
    const leader = read.keys.get(KEYS.leader)
    this.#observer?.hear(leader)
    // The lock seems expired, or has an unexpected version. The cause may be a dead leader or a restored DCS, but also a stalled watch or a stale
    // copy. Only an up-to-date read can tell.
    const isDoubtful = this.#observer && leader && this.#observer.isOver(leader) !== false
    if (!isDoubtful) return { kind: 'done', value: read.keys }
    const latest = await this.readAll(budget)
    this.#cachedKeys = latest.kind === 'done' ? latest.value : null
    return latest
  }

  async readAll(budget: Budget): Promise<StoreOutcome<Keys>> {
    const { store } = this.#client
    const read = await this.#ask(budget, 'other', () => ({ kind: 'read' as const, keys: store.read(0, 0) }))
    if (read.kind !== 'read') return { kind: 'unknown', reason: read.reason }
    this.#observer?.see(read.keys.get(KEYS.leader))
    return { kind: 'done', value: withoutLock(read.keys, this.#observer?.overVersion ?? null) }
  }

  async write(write: Write, budget: Budget): Promise<WriteOutcome> {
    const { key, newValue, onlyIf, effort } = write
    const isOwn = onlyIf.flat().some((one) => one.kind === 'text' && one.key === key && one.text === newValue?.text)
    const pauseMs = isOwn ? HELD_BACK_PAUSE_MS.own : HELD_BACK_PAUSE_MS.foreign
    const clock = new ProcessClock(this.#client.clock, this.#client.process)
    for (;;) {
      const outcome = await this.#attempt(write, budget)
      if (outcome !== 'held back') return outcome
      if (effort === 'once' || later(clock.now(), pauseMs) >= budget.deadline)
        return { kind: 'forbidden', reason: 'its last session has just ended' }
      await clock.sleep(pauseMs, budget.signal)
    }
  }

  #attempt({ key, newValue, onlyIf, strictVersion }: Write, budget: Budget): Promise<WriteOutcome | 'held back'> {
    const { clock, incarnation } = this.#client
    const isLock = key === KEYS.leader && newValue !== null
    // The lease is counted from before the request is sent.
    const lease: Lease = { sentAt: clock.now(), lastsMs: this.#grantedMs }
    const over = this.#observer?.overVersion ?? null
    return this.#ask<WriteOutcome | 'held back'>(budget, isLock ? 'renewal' : 'other', (tree) => {
      const keys = withoutLock(tree.keys, over)
      const isMet = (one: Condition): boolean =>
        this.#looksPast(one, key) || conditionHolds(one, keys) || (strictVersion === true && isOnlyRenewed(one, keys))
      if (!onlyIf.some((conditions) => conditions.every(isMet))) {
        return { kind: 'not-applied', present: keys.get(key) ?? null, lease }
      }
      if (newValue) {
        const session = newValue.onSession && this.#hasSession(key) ? this.#sessionFor(key) : null
        if (session !== null && tree.isHeldBack(key)) return 'held back'
        if (session !== null) tree.refresh(session, this.#grantedMs, this.#delayMs)
        tree.put(key, newValue.text, session, incarnation)
        this.#hasWrittenLock ||= isLock
      } else tree.delete(key, incarnation)
      this.#ownRevision = tree.revision
      const stored = tree.keys.get(key) ?? null
      this.#note(key, stored)
      return { kind: 'applied', version: stored?.version ?? null, lease: newValue?.onSession ? lease : null }
    })
  }

  async prolong({ key, text }: HeldKey, budget: Budget, extraWrite?: ExtraWrite): Promise<ProlongOutcome> {
    const { clock, incarnation } = this.#client
    const lease: Lease = { sentAt: clock.now(), lastsMs: this.#grantedMs }
    const over = this.#observer?.overVersion ?? null
    const session = this.#hasSession(key) ? this.#sessionFor(key) : null
    return this.#ask<ProlongOutcome>(budget, key === KEYS.leader ? 'renewal' : 'other', (tree) => {
      const there = tree.keys.get(key)
      if (there?.text !== text || there.session !== session || there.version === over) return { kind: 'not-held' }
      if (session !== null) tree.refresh(session, this.#grantedMs, this.#delayMs)
      // Where the members time the TTL themselves, a renewal must rewrite the leader key, because its new version shows them that the leader is
      // alive.
      if (this.#observer && key === KEYS.leader) {
        tree.put(key, text, session, incarnation)
        const renewed = tree.keys.get(key) ?? null
        if (renewed && this.#hasWrittenLock) RENEWED.set(renewed, RENEWED.get(there) ?? there.version)
        this.#hasWrittenLock = true
        this.#note(key, renewed)
      }
      if (extraWrite) {
        tree.put(extraWrite.key, extraWrite.text, null, incarnation)
        this.#note(extraWrite.key, tree.keys.get(extraWrite.key) ?? null)
      }
      return { kind: 'kept', lease }
    })
  }

  deleteAll(budget: Budget): Promise<WriteOutcome> {
    return this.#ask<WriteOutcome>(budget, 'other', (tree) => {
      tree.wipe()
      this.#ownRevision = tree.revision
      this.#cachedKeys = null
      return { kind: 'applied', version: null, lease: null }
    })
  }

  listen(listener: (event: StoreEvent) => void): void {
    this.#listener = listener
  }

  configure(timing: DcsTiming): void {
    this.#ttlMs = timing.ttlMs
    if (this.#observer) this.#observer.ttlMs = timing.ttlMs
  }

  reload(): void {}

  close(): Promise<void> {
    this.#unsubscribe()
    this.#listener = () => {}
    return Promise.resolve()
  }

  #ask<T>(budget: Budget, what: 'renewal' | 'other', apply: (tree: StoreTree) => T): Promise<T | Failure> {
    const { name, address = name, store, process, clock } = this.#client
    const late = (): Failure => ({ kind: 'unknown', reason: 'no answer in time' })
    return callWorld<T | Failure>(process, clock, budget, late, (finish) => {
      const isAwaited = (): boolean => process.isAlive && !budget.signal.aborted && clock.now() < budget.deadline
      store.request(
        address,
        what,
        apply,
        (answer) => {
          if (answer.kind === 'answer') finish(answer.value)
          else finish({ kind: answer.forbidden ? 'forbidden' : 'unknown', reason: answer.reason })
        },
        isAwaited,
      )
    })
  }

  /** Models a DCS that does not check who has the lock when the leader's other keys are written. */
  #looksPast(condition: Condition, key: string): boolean {
    return this.#client.store.style.ignoresHolder === true && key !== KEYS.leader && condition.key === KEYS.leader
  }

  #note(key: string, stored: ReturnType<StoreTree['keys']['get']> | null): void {
    if (key === KEYS.leader) this.#observer?.see(stored ?? undefined)
    if (!this.#cachedKeys) return
    const cachedKeys = new Map(this.#cachedKeys)
    if (stored) cachedKeys.set(key, stored)
    else cachedKeys.delete(key)
    this.#cachedKeys = cachedKeys
  }

  /**
   * Whether the key is bound to a session, and so can expire. Where each key has its own TTL, `initialize` gets none, because the model does not
   * renew that key.
   */
  #hasSession(key: string): boolean {
    const { sessions, membersStay } = this.#client.store.style
    return membersStay ? key === KEYS.leader : sessions === 'shared' || key !== KEYS.initialize
  }

  #sessionFor(key: string): string {
    const { store, incarnation, name } = this.#client
    // A lock that the DCS never expires belongs to the pod, which outlives its agent.
    if (store.style.endsNoLock) return name
    return store.style.sessions === 'shared' ? incarnation : `${incarnation}:${key}`
  }

  #noticed(key: string, kind: ChangeKind, author: string | null): void {
    const { name, address = name, store, process, incarnation } = this.#client
    if (!process.isAlive || author === incarnation) return
    const event = kind === 'renewed' ? null : eventOf(key, kind, store.style.tellsAll)
    const leader = this.#observer && key === KEYS.leader ? store.tree.keys.get(key) : undefined
    if ((event === null && !leader) || !store.isHearing(address)) return
    process.after(store.style.watchDelayMs + store.lagOf(address), () => {
      if (!store.isHearing(address)) return
      this.#observer?.hear(leader)
      if (event !== null) this.#listener(event)
    })
  }
}

/** Whether a condition on a key's version still counts as met, because the key was only renewed since that version. See `Write.strictVersion`. */
function isOnlyRenewed(condition: Condition, keys: Keys): boolean {
  const stored = keys.get(condition.key)
  const since = stored && RENEWED.get(stored)
  if (condition.kind !== 'version' || !stored || !since) return false
  return Number(since) <= Number(condition.version) && Number(condition.version) <= Number(stored.version)
}

function eventOf(key: string, kind: ChangeKind, tellsAll: boolean): StoreEvent | null {
  if (key === KEYS.leader) return 'leader'
  if (key === KEYS.config) return 'config'
  if (key === KEYS.status) return 'status'
  if (!tellsAll) return null
  if (key === KEYS.sync) return 'sync'
  if (key === KEYS.failover) return 'failover'
  if (key === KEYS.initialize) return 'initialize'
  return key.startsWith(KEYS.members) && kind !== 'changed' ? 'members' : null
}
