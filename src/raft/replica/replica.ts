import type { Instant } from '../../cluster/time.ts'
import { Raft } from '../core/raft.ts'
import type {
  Entry,
  EntryBody,
  Learned,
  Message,
  NodeId,
  RaftOptions,
  Restored,
  Snapshot,
  Write,
} from '../core/types.ts'
import { type Command, printCommand, type Result } from '../kv/command.ts'
import type { KeyChange } from '../kv/history.ts'
import { KeyValues } from '../kv/key-values.ts'
import { LeaseClock } from '../kv/lease-clock.ts'
import { GROUP_KEY } from './group.ts'
import { mayVote } from './identity.ts'

export type Submitted =
  | { readonly kind: 'applied'; readonly index: number; readonly result: Result }
  /** With `not-leader` and with `waiting`, the command is certainly not in the log. */
  | { readonly kind: 'not-leader'; readonly leader: NodeId | null }
  | { readonly kind: 'waiting'; readonly reason: string }
  /**
   * The leader has changed, so the command may or may not be in the log. The client must send it again under the same request number, by which the
   * group recognizes a repetition.
   */
  | { readonly kind: 'lost' }

export interface ReplicaOptions {
  readonly raft: RaftOptions
  readonly now: () => Instant
  /** Read numbers begin here, so that a late answer to a read from before a restart matches no new read. */
  readonly firstRead: number
  /** Entries applied between two snapshots. */
  readonly snapshotEvery: number
  /** This many entries stay after a snapshot, for followers that lag. */
  readonly keepEntries: number
}

/** `null` means that any key may have changed, as after a snapshot from the leader. */
export type ChangeListener = (changes: readonly KeyChange[] | null) => void

/** The snapshot and the entries that follow it replace the log on the disk. */
interface Compaction {
  readonly compactTo: Snapshot
  readonly entries: readonly Entry[]
}

export type DiskJob = Write | Compaction

/** A learner that lacks at most this many entries is promoted to a voter. */
const PROMOTE_WITHIN = 50

interface PendingWrite {
  readonly term: number
  readonly done: (outcome: Submitted) => void
}

/**
 * Joins one member's Raft core with its state machine (the keys and leases, `kvs`) and its waiting requests. It does no I/O: its owner writes, sends
 * and ticks for it.
 */
export class Replica {
  readonly raft: Raft
  readonly #options: ReplicaOptions
  readonly #leases = new LeaseClock()
  /** The commands that this leader has put into the log and that are not applied yet, by their index. */
  readonly #submitted = new Map<number, PendingWrite>()
  /** The reads that wait for the leader's confirmation, by their number. */
  readonly #reads = new Map<number, (confirmed: boolean) => void>()
  /** The reads that the leader has confirmed, and that wait until the log is applied here up to `index`. */
  #confirmedReads: { readonly index: number; readonly done: (confirmed: boolean) => void }[] = []
  #awaitedEntries: { readonly index: number; readonly done: () => void }[] = []
  readonly #listeners = new Set<ChangeListener>()
  #kvs: KeyValues
  #nextRead: number
  /** The index of the last entry in the latest snapshot, and whether that snapshot has the group ID. */
  #snapshotAt: number
  #snapshotHasGroup: boolean
  /** The leases whose expiry was proposed in the term `#expiringTerm`. Each maps to the log index of the renewal that has run out. */
  #expiring = new Map<string, number>()
  #expiringTerm = 0

  constructor(options: ReplicaOptions, restored: Restored) {
    this.#options = options
    this.raft = new Raft(options.raft, restored)
    const { snapshot } = restored
    this.#kvs = new KeyValues(snapshot?.data || null, snapshot?.index ?? 0)
    this.#snapshotAt = this.#kvs.index
    this.#snapshotHasGroup = this.group !== null
    this.#nextRead = options.firstRead
    this.#leases.trackRenewals(this.#kvs.leases, options.now())
  }

  get kvs(): Pick<KeyValues, 'get' | 'withPrefix' | 'changesAfter' | 'index' | 'leases' | 'snapshot'> {
    return this.#kvs
  }

  /** The random ID that tells this Raft group's log from any other's; `null`: this member has no log, or one that has no ID yet. */
  get group(): string | null {
    return this.#kvs.get(GROUP_KEY)?.value ?? null
  }

  onChange(listener: ChangeListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** Carries out a command if this member leads. */
  submit(command: Command, done: (outcome: Submitted) => void): void {
    const proposed = this.raft.propose(printCommand(command))
    if (proposed.kind === 'accepted') this.#submitted.set(proposed.index, { term: proposed.term, done })
    else done(proposed)
  }

  /**
   * Calls back once this member has applied every commit from before this call, or with `false` if no leader could confirm that. If the message to or
   * from the leader is lost, no call comes, so the caller needs a deadline.
   * @returns a function to call when the caller stops waiting
   */
  read(done: (confirmed: boolean) => void): () => void {
    const read = this.#nextRead
    this.#nextRead += 1
    this.#reads.set(read, done)
    this.raft.read(read)
    return () => this.#reads.delete(read)
  }

  /** Calls back once the entry `index` has been applied here. */
  whenApplied(index: number, done: () => void): void {
    if (this.#kvs.index >= index) done()
    else this.#awaitedEntries.push({ index, done })
  }

  step(message: Message): void {
    this.raft.step(message)
  }

  /** See `Raft.tick`. */
  tick(isWriting = false): readonly Message[] {
    const messages = this.raft.tick(isWriting)
    if (this.raft.isLeader) {
      this.#expireLeases()
      this.#promoteLearners()
    } else this.#giveUpSubmitted()
    return messages
  }

  #expireLeases(): void {
    const { raft } = this
    // No lease expires before an entry of this term is applied, because renewals from earlier terms may still wait to be applied.
    if (raft.log.term(this.#kvs.index) !== raft.term) return
    if (this.#expiringTerm !== raft.term) this.#expiring.clear()
    this.#expiringTerm = raft.term
    for (const { lease, renewal } of this.#leases.due(this.#options.now())) {
      if (this.#expiring.get(lease) === renewal) continue
      const proposed = raft.propose(printCommand({ kind: 'expire', lease, renewal }))
      if (proposed.kind === 'accepted') this.#expiring.set(lease, renewal)
    }
    // This bounds the map. At worst an expiry is proposed twice.
    if (this.#expiring.size > 1000) this.#expiring.clear()
  }

  #promoteLearners(): void {
    const learners = this.raft.log.membership.learners.filter(mayVote)
    if (learners.length === 0) return
    const { followers, committed } = this.raft.status
    const ready = followers.find(
      ({ id, match, active }) => learners.includes(id) && active && match > 0 && match + PROMOTE_WITHIN >= committed,
    )
    if (ready) this.raft.proposeMembership({ kind: 'promote', id: ready.id })
  }

  /**
   * Sends and applies until nothing is left to do. It yields each job for the disk, and must be resumed only when that is synced.
   * @param onApplied called after each round, with the entries that were applied in it
   */
  *work(
    send: (message: Message) => void,
    onApplied: (entries: readonly Entry[]) => void,
  ): Generator<DiskJob, void, void> {
    for (;;) {
      const learned = yield* this.raft.flush(send)
      if (!learned) return
      this.#applyLearned(learned)
      onApplied(learned.committed)
      const compaction = this.#compact()
      if (compaction) yield compaction
    }
  }

  /** Passes the core's news to the state machine and to the waiting callers: a snapshot from the leader, committed entries, and confirmed reads. */
  #applyLearned({ snapshot, committed, reads }: Learned): void {
    const before = this.#kvs.index
    if (snapshot) this.#install(snapshot)
    for (const entry of committed) this.#apply(entry.index, entry.term, commandOf(entry.body))
    this.#leases.trackRenewals(this.#kvs.leases, this.#options.now())
    for (const { read, index } of reads) this.#onRead(read, index)
    this.#releaseWaiters()
    this.#notifyListeners(before, snapshot !== null)
    if (!this.raft.isLeader) this.#giveUpSubmitted()
  }

  #install(snapshot: Snapshot): void {
    this.#kvs = new KeyValues(snapshot.data || null, snapshot.index)
    this.#leases.reset()
    this.#snapshotAt = snapshot.index
    this.#snapshotHasGroup = this.group !== null
  }

  #apply(index: number, term: number, command: string | null): void {
    if (index <= this.#kvs.index) return
    const result = this.#kvs.apply(index, command)
    const waiting = this.#submitted.get(index)
    if (!waiting) return
    this.#submitted.delete(index)
    // An entry of another term at this index is another leader's, which has replaced the submitted command.
    waiting.done(waiting.term === term && result ? { kind: 'applied', index, result } : { kind: 'lost' })
  }

  #onRead(read: number, index: number | null): void {
    const done = this.#reads.get(read)
    if (!done) return
    this.#reads.delete(read)
    if (index === null) done(false)
    else this.#confirmedReads.push({ index, done })
  }

  #releaseWaiters(): void {
    const { index } = this.#kvs
    if (this.#confirmedReads.length > 0) {
      const served = this.#confirmedReads.filter((read) => read.index <= index)
      this.#confirmedReads = this.#confirmedReads.filter((read) => read.index > index)
      for (const { done } of served) done(true)
    }
    if (this.#awaitedEntries.length > 0) {
      const reached = this.#awaitedEntries.filter((one) => one.index <= index)
      this.#awaitedEntries = this.#awaitedEntries.filter((one) => one.index > index)
      for (const { done } of reached) done()
    }
  }

  #notifyListeners(before: number, isSnapshot: boolean): void {
    if (this.#kvs.index === before && !isSnapshot) return
    const changes = isSnapshot ? null : this.#kvs.changesAfter(before)
    if (changes?.length === 0) return
    for (const listener of this.#listeners) listener(changes)
  }

  #giveUpSubmitted(): void {
    if (this.#submitted.size === 0) return
    const waiting = [...this.#submitted.values()]
    this.#submitted.clear()
    for (const { done } of waiting) done({ kind: 'lost' })
  }

  #compact(): Compaction | null {
    const { index } = this.#kvs
    // A snapshot is taken as soon as the group has got its ID. A restarted member applies only its snapshot until it hears a leader, and it needs the
    // group ID to decide which leader to accept.
    const hasNewGroup = !this.#snapshotHasGroup && this.group !== null
    if (!hasNewGroup && index - this.#snapshotAt < this.#options.snapshotEvery) return null
    // No snapshot is taken if a later one has arrived from the leader meanwhile. The next flush hands that one to the state machine.
    if (this.raft.log.term(index) === undefined) return null
    this.#snapshotAt = index
    this.#snapshotHasGroup = this.group !== null
    const compactTo = this.raft.compact(index, this.#kvs.snapshot(), this.#options.keepEntries)
    return { compactTo, entries: this.raft.log.savedAfter(index) }
  }

  /** Fails all waiting writes and reads, which would otherwise wait forever. */
  stop(): void {
    this.#giveUpSubmitted()
    const reads = [...this.#reads.values(), ...this.#confirmedReads.map(({ done }) => done)]
    this.#reads.clear()
    this.#confirmedReads = []
    for (const done of reads) done(false)
  }
}

function commandOf(body: EntryBody): string | null {
  return body.kind === 'command' ? body.command : null
}
