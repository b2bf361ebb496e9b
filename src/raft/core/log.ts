import { NOBODY } from './membership.ts'
import type { Entry, Membership, Restored, Snapshot, Write } from './types.ts'

/** A membership, with the index of the entry that introduced it. */
interface MembershipEntry {
  readonly index: number
  readonly membership: Membership
}

/**
 * The in-memory Raft log of one member, which is everything after the last compaction. It also tracks the membership that each entry puts in force,
 * and which entries still have to be written to disk (`beginSave`, `endSave`).
 *
 * Invariants: entries are contiguous from `firstIndex`; `snapshot.index` >= `firstIndex` - 1; applied <= committed <= `lastIndex`; the disk agrees
 * with this log up to `saved`.
 */
export class RaftLog {
  #snapshot: Snapshot | null
  /** Entries kept from before the snapshot serve followers that are a little behind. */
  #entries: Entry[]
  /** Index and term of the entry before the first one in memory. */
  #base: { readonly index: number; readonly term: number }
  #memberships: MembershipEntry[]
  /** The index up to which the disk agrees with this log. */
  #saved: number
  /** What `#saved` will be when the write that is under way has been synced. */
  #saving: number
  /** The index of the last committed entry. `applied` is that of the last one that the state machine has been given. */
  committed: number
  applied: number

  constructor({ snapshot, entries }: Restored) {
    this.#snapshot = snapshot
    this.#base = { index: snapshot?.index ?? 0, term: snapshot?.term ?? 0 }
    this.#entries = [...entries]
    this.#memberships = [{ index: this.#base.index, membership: snapshot?.membership ?? NOBODY }]
    for (const entry of entries) this.#noteMembership(entry)
    this.#saved = this.lastIndex
    this.#saving = this.lastIndex
    this.committed = this.#base.index
    this.applied = this.#base.index
  }

  get snapshot(): Snapshot | null {
    return this.#snapshot
  }

  get membership(): Membership {
    return this.#memberships.at(-1)?.membership ?? NOBODY
  }

  /** The index of the entry that introduced the current membership. */
  get membershipIndex(): number {
    return this.#memberships.at(-1)?.index ?? 0
  }

  get firstIndex(): number {
    return this.#base.index + 1
  }

  get lastIndex(): number {
    return this.#base.index + this.#entries.length
  }

  get lastTerm(): number {
    return this.#entries.at(-1)?.term ?? this.#base.term
  }

  get saved(): number {
    return this.#saved
  }

  get entryCount(): number {
    return this.#entries.length
  }

  /** @returns `undefined` where the entry is not in memory */
  term(index: number): number | undefined {
    if (index === this.#base.index) return this.#base.term
    return this.#entries[index - this.firstIndex]?.term
  }

  matches(index: number, term: number): boolean {
    return this.term(index) === term
  }

  /** Whether a candidate's log, which ends with this entry, is at least as recent as this log. */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex)
  }

  /** Returns the entries from index `from` that fit into about `bytesMax`, but at least one. */
  slice(from: number, bytesMax: number): readonly Entry[] {
    const start = from - this.firstIndex
    let bytes = 0
    let end = start
    while (end < this.#entries.length && (end === start || bytes < bytesMax)) {
      bytes += sizeOf(this.#entries[end] as Entry)
      end += 1
    }
    return this.#entries.slice(start, end)
  }

  append(entry: Entry): void {
    this.#entries.push(entry)
    this.#noteMembership(entry)
  }

  /**
   * Appends the entries that the leader sent after a matching position. Entries that are already here stay, and this log is truncated at
   * the first conflict.
   * @throws {Error} if that would discard committed entries, which no leader may ask for
   */
  appendFromLeader(entries: readonly Entry[]): void {
    const firstNew = entries.findIndex(({ index, term }) => index > this.#base.index && !this.matches(index, term))
    const first = entries[firstNew]
    if (firstNew < 0 || !first) return
    if (first.index <= this.lastIndex) this.#truncate(first.index)
    for (const entry of entries.slice(firstNew)) this.append(entry)
  }

  /** @throws {Error} if the leader has other entries than those committed here, as after a voter's disk was reverted */
  checkCommitted(leaders: readonly Pick<Entry, 'index' | 'term'>[]): void {
    const lost = leaders.find(({ index, term }) => index <= this.committed && (this.term(index) ?? term) !== term)
    if (lost) throw new Error(lostEntry(lost.index))
  }

  #truncate(from: number): void {
    if (from <= this.committed) throw new Error(lostEntry(from))
    this.#entries.length = from - this.firstIndex
    this.#memberships = this.#memberships.filter(({ index }) => index < from)
    this.#divergeAfter(from - 1)
  }

  /**
   * Returns the highest entry up to the index `from` whose term is at most `term`. Another member's log that has `term` at `from` cannot agree with
   * this log beyond that entry.
   */
  lastPossibleMatch(from: number, term: number): { readonly index: number; readonly term: number } {
    let index = Math.min(from, this.lastIndex)
    while (index > this.#base.index && (this.term(index) ?? 0) > term) index -= 1
    return { index, term: this.term(index) ?? 0 }
  }

  /** Replaces everything by a snapshot of the leader, which must lie beyond what is committed here. */
  restore(snapshot: Snapshot): void {
    this.#snapshot = snapshot
    this.#divergeAfter(this.committed)
    this.#base = { index: snapshot.index, term: snapshot.term }
    this.#entries = []
    this.#memberships = [{ index: snapshot.index, membership: snapshot.membership }]
    this.committed = snapshot.index
    this.applied = snapshot.index
  }

  /** Installs the state machine's own snapshot, and drops the entries before `keepFrom`. */
  compact(snapshot: Snapshot, keepFrom: number): void {
    this.#snapshot = snapshot
    const newBase = Math.max(this.#base.index, Math.min(keepFrom - 1, snapshot.index))
    const term = this.term(newBase)
    if (term === undefined) throw new Error(`no entry ${newBase} to compact up to`)
    const settled = this.membershipAt(newBase)
    this.#entries = this.#entries.slice(newBase - this.#base.index)
    this.#base = { index: newBase, term }
    this.#memberships = [settled, ...this.#memberships.filter(({ index }) => index > newBase)]
  }

  membershipAt(index: number): MembershipEntry {
    return this.#memberships.findLast((one) => one.index <= index) ?? { index: 0, membership: NOBODY }
  }

  /** Returns the membership in force at `index`, and all later ones. */
  membershipsSince(index: number): Membership[] {
    const later = this.#memberships.filter((one) => one.index > index)
    return [this.membershipAt(index), ...later].map(({ membership }) => membership)
  }

  /** Returns what the disk lacks. That includes the snapshot if the disk agrees with this log only up to an entry that is no longer in memory. */
  beginSave(): Pick<Write, 'snapshot' | 'entries'> {
    this.#saving = this.lastIndex
    // This is the number of entries in memory that the disk has too. It is negative if the disk also lacks entries that only the snapshot covers.
    const agreed = this.#saved - this.#base.index
    return { snapshot: agreed < 0 ? this.#snapshot : null, entries: this.#entries.slice(Math.max(agreed, 0)) }
  }

  endSave(): void {
    this.#saved = this.#saving
  }

  /** Notes that the entries after `index` are being replaced. So they no longer count as saved, even if they are on the disk or being written. */
  #divergeAfter(index: number): void {
    this.#saved = Math.min(this.#saved, index)
    this.#saving = Math.min(this.#saving, index)
  }

  /** The entries after `index` that are on the disk. */
  savedAfter(index: number): readonly Entry[] {
    return this.#entries.filter((entry) => entry.index > index && entry.index <= this.#saved)
  }

  /** The committed entries that the state machine has not been given yet. */
  unapplied(): readonly Entry[] {
    return this.#entries.slice(this.applied - this.#base.index, this.committed - this.#base.index)
  }

  #noteMembership({ index, body }: Entry): void {
    if (body.kind === 'membership') this.#memberships.push({ index, membership: body.membership })
  }
}

function lostEntry(index: number): string {
  return `entry ${index} is committed here, but the leader has another one; see "Built-in Raft" in docs/choose-dcs.md`
}

/** A rough size of an entry in bytes, which only limits how many entries `slice` returns. */
function sizeOf({ body }: Entry): number {
  return body.kind === 'command' ? body.command.length + 40 : 100
}
