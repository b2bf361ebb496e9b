/*
 * The leader sends its log to a follower through a sliding window, and goes back when the follower reports a gap or a conflict.
 *
 * Invariants: match <= start <= sent. Only `match` counts for a commit, and only an acknowledgement raises it, so a wrong `start` or
 * `sent` costs time and no data. Entries are repeated only after a rejection, so a slow follower is not sent the same data again.
 */
import type { RaftLog } from './log.ts'
import type { Body, RaftOptions } from './types.ts'

/** The size of the window, in full appends. */
const WINDOW_APPENDS = 8

/** A snapshot that is not acknowledged within this many election timeouts counts as lost. */
const SNAPSHOT_TIMEOUTS = 20

/** What the leader knows about one follower, and what it sends there next. */
export class FollowerFeed {
  /** The follower has acknowledged the log up to this index. */
  match = 0
  /** The latest heartbeat that the follower has answered. */
  round = 0
  readonly #log: RaftLog
  readonly #options: RaftOptions
  /** The window begins after this index, up to which the two logs are assumed to agree. */
  #start: number
  /** The index of the last entry that was sent. */
  #sent: number
  /** One lost append makes the follower reject all later ones. So the leader resends only once, until the window moves or a tick passes. */
  #hasGoneBack = false
  /** After a snapshot was sent, the follower gets no entries until it has acknowledged the snapshot's index or this many ticks have passed. */
  #snapshotTicksLeft = 0
  #snapshotIndex = 0
  #silentTicks = 0

  constructor(log: RaftLog, options: RaftOptions, start: number) {
    this.#log = log
    this.#options = options
    this.#start = start
    this.#sent = start
  }

  /** Whether the follower was heard, or was added, within an election timeout. Otherwise it gets only heartbeats. */
  get isActive(): boolean {
    return this.#silentTicks <= this.#options.electionTicks
  }

  recordAnswer(): void {
    this.#silentTicks = 0
  }

  tick(): void {
    this.#silentTicks += 1
    this.#hasGoneBack = false
    if (this.#snapshotTicksLeft > 0) this.#snapshotTicksLeft -= 1
  }

  /** Allows an unacknowledged snapshot to be sent again. For entries, the answer to the next append shows what has arrived. */
  connectionLost(): void {
    this.#hasGoneBack = false
    this.#snapshotTicksLeft = 0
  }

  /**
   * Returns the next message, which then counts as sent.
   * @param evenEmpty also return an append without entries, because it carries the commit index and its answer reveals a loss
   */
  nextMessage(evenEmpty: boolean): Body | null {
    if (!this.isActive || this.#snapshotTicksLeft > 0) return null
    const log = this.#log
    const prevIndex = this.#sent
    const prevTerm = log.term(prevIndex)
    // The entries that the follower needs next have been compacted, so only the snapshot can bring it up to date.
    if (prevTerm === undefined) return this.#takeSnapshot()
    const entries = this.#hasRoom() ? log.slice(prevIndex + 1, this.#options.appendBytesMax) : []
    this.#sent += entries.length
    return entries.length > 0 || evenEmpty
      ? { kind: 'append', prevIndex, prevTerm, entries, commit: log.committed }
      : null
  }

  /** Whether the entries that were sent and not acknowledged still leave room in the window. */
  #hasRoom(): boolean {
    // If unacknowledged entries have been compacted, their size is unknown, so the window counts as full.
    if (this.#start + 1 < this.#log.firstIndex) return false
    const window = this.#log.slice(this.#start + 1, WINDOW_APPENDS * this.#options.appendBytesMax)
    return this.#sent < this.#start + window.length
  }

  #takeSnapshot(): Body {
    const { snapshot } = this.#log
    if (!snapshot) throw new Error('entries are missing and there is no snapshot of them')
    this.#snapshotIndex = snapshot.index
    this.#snapshotTicksLeft = SNAPSHOT_TIMEOUTS * this.#options.electionTicks
    return { kind: 'snapshot', snapshot }
  }

  /** Records that the follower has the log up to `index`, and moves the window forward. That may also confirm a snapshot. */
  acknowledge(index: number): void {
    if (index <= this.match) return
    this.match = index
    if (index < this.#start) return
    this.#start = index
    this.#sent = Math.max(this.#sent, index)
    this.#hasGoneBack = false
    if (index >= this.#snapshotIndex) this.#snapshotTicksLeft = 0
  }

  /**
   * Moves the window back after the follower has rejected the append that follows `index`. `hint` and `hintTerm` name
   * the follower's last entry that may still agree with the leader's log.
   * @returns whether the window has moved, so that the follower needs another message
   */
  goBack({ index, hint, hintTerm }: Body & { kind: 'append-rejected' }): boolean {
    // A rejection is ignored while a snapshot is on its way, if it is about an index before the window, or if the leader has just gone back.
    if (this.#snapshotTicksLeft > 0 || index < this.#start) return false
    if (index > this.#start && this.#hasGoneBack) return false
    // The follower denies an entry that it has acknowledged, so its disk may have been reverted.
    if (index === this.match) this.match = 0
    // The follower's hint never moves the window forward. Otherwise late rejections could restart the search for a common entry forever.
    const common = this.#log.matches(hint, hintTerm)
      ? hint
      : Math.min(this.#start, this.#log.lastPossibleMatch(hint, hintTerm).index)
    this.#start = Math.max(this.match, Math.min(common, index - 1))
    this.#sent = this.#start
    this.#hasGoneBack = true
    return true
  }
}
