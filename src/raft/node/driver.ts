import { type Clock, nextTick } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Message, NodeId, Restored } from '../core/types.ts'
import { Replica } from '../replica/replica.ts'
import { isShortage, StorageError } from '../storage/files.ts'
import type { Storage } from '../storage/storage.ts'
import { APPEND_BYTES_MAX, KEEP_ENTRIES, SNAPSHOT_EVERY, TIMING } from './options.ts'

export interface DriverDeps {
  readonly clock: Clock
  readonly log: Log
  /** Uniform in [0, 1). */
  readonly random: () => number
  readonly storage: Pick<Storage, 'id' | 'save' | 'compact' | 'close'>
  /** @returns whether a connection accepted the message */
  readonly send: (message: Message) => boolean
  /** This is called when the leader changes. `null` means that no leader is known. */
  readonly onLeader: (leader: NodeId | null) => void
  /** This is called with the text and remedy of a storage problem that keeps this member from taking part, and with `null` when it is over. */
  readonly onStorage?: (problem: string | null) => void
}

/** A write that lacks disk space or memory is retried at this interval, and one in `FULL_LOG_EVERY` attempts is logged. */
const FULL_PAUSE_MS = 1000
const FULL_LOG_EVERY = 30
/** A write is slow after this many ticks, and is reported as hung after `HUNG_MS`. */
const SLOW_TICKS = 3
const HUNG_MS = 10_000
const HUNG_TICKS = HUNG_MS / TIMING.tickMs
/**
 * A campaign skips a random number of terms below this one. A voter whose disk was reverted has forgotten its votes, and could help to win a term a
 * second time. The skip makes that unlikely.
 */
const TERMS_TO_SKIP_MAX = 10_000

/**
 * Connects this member's `Replica`, the Raft state machine that does no I/O, to a clock, a disk and the network. While the disk is full, this member
 * neither votes nor leads.
 */
export class Driver {
  readonly replica: Replica
  readonly #deps: DriverDeps
  readonly #end = new AbortController()
  #isWorking = false
  #isWriteRefused = false
  #ticksOfRunningWrite = 0
  #slowWrite = new AbortController()
  #failure: string | null = null
  #leader: NodeId | null = null
  #ticking: Promise<void> | null = null
  #working: Promise<void> = Promise.resolve()

  constructor(deps: DriverDeps, restored: Restored) {
    this.#deps = deps
    const { clock, storage, random } = deps
    const { heartbeatTicks, electionTicks, jitterTicks } = TIMING
    const termsToSkip = (): number => Math.floor(random() * TERMS_TO_SKIP_MAX)
    this.replica = new Replica(
      {
        raft: {
          id: storage.id,
          heartbeatTicks,
          electionTicks,
          jitterTicks,
          appendBytesMax: APPEND_BYTES_MAX,
          random,
          termsToSkip,
        },
        now: () => clock.now(),
        // Reads are numbered from a random start, so that a late answer to a read from before a restart matches no new one.
        firstRead: Math.floor(random() * 2 ** 30) * 2 ** 20,
        snapshotEvery: SNAPSHOT_EVERY,
        keepEntries: KEEP_ENTRIES,
      },
      restored,
    )
  }

  /** Why this member has stopped for good, or `null` while it runs. */
  get failure(): string | null {
    return this.#failure
  }

  /** Aborts while a slow write to the log holds back this member's copy of the keys. After the write, a new signal takes its place. */
  get slowWrite(): AbortSignal {
    return this.#slowWrite.signal
  }

  start(): void {
    this.#ticking ??= this.#tick()
    this.startWork()
  }

  async stop(): Promise<void> {
    this.#end.abort()
    this.replica.stop()
    await this.#ticking
    await this.#working
    await this.#deps.storage.close()
  }

  /** Passes a received Raft message to the replica. It is dropped while the disk is full, and after a failure or a stop. */
  step(message: Message): void {
    if (this.#isSuspended()) return
    try {
      this.replica.step(message)
    } catch (error) {
      this.#fail(error)
    }
    this.startWork()
  }

  /**
   * Starts the work loop, which sends, writes and applies whatever the replica has pending. The caller must call this after anything that may have
   * created work.
   */
  startWork(): void {
    if (this.#isWorking || this.#isSuspended()) return
    this.#isWorking = true
    this.#working = this.#work()
  }

  #isSuspended(): boolean {
    return this.#isWriteRefused || this.#failure !== null || this.#end.signal.aborted
  }

  async #tick(): Promise<void> {
    const { clock } = this.#deps
    const { signal } = this.#end
    while (!signal.aborted && this.#failure === null) {
      await nextTick(clock, TIMING.tickMs, signal)
      if (this.#isSuspended()) continue
      // `#isWorking` is true during a tick only if a write is under way, because the disk is all that the work loop awaits.
      for (const message of this.replica.tick(this.#isWorking)) this.#send(message)
      if (this.#isWorking) this.#timeWrite()
      this.#noteLeader()
      this.startWork()
    }
  }

  /** Counts one tick of the running write, and reports the write when it becomes slow, and again when it counts as hung. */
  #timeWrite(): void {
    this.#ticksOfRunningWrite += 1
    if (this.#ticksOfRunningWrite === SLOW_TICKS) this.#slowWrite.abort()
    if (this.#ticksOfRunningWrite !== HUNG_TICKS) return
    const text = `a write has hung for more than ${HUNG_MS / 1000} s. Check the disk of raft.data_dir`
    this.#deps.log.error(`raft: ${text}`)
    this.#deps.onStorage?.(text)
  }

  #endWrite(): void {
    if (this.#ticksOfRunningWrite >= HUNG_TICKS) this.#deps.onStorage?.(null)
    if (this.slowWrite.aborted) this.#slowWrite = new AbortController()
    this.#ticksOfRunningWrite = 0
  }

  /** Runs the replica's pending work. Each job is a write to the disk, and the replica goes on only when that is done. */
  async #work(): Promise<void> {
    const { storage } = this.#deps
    const jobs = this.replica.work(
      (message) => this.#send(message),
      () => this.#noteLeader(),
    )
    try {
      for (const job of jobs) {
        await this.#writeWithRetries(() =>
          'compactTo' in job ? storage.compact(job.compactTo, job.entries) : storage.save(job),
        )
        // After a stop the job may not have reached the disk, so the replica must not be resumed as if it had.
        if (this.#end.signal.aborted) return
      }
    } catch (error) {
      this.#fail(error)
    } finally {
      // This must happen in the same turn of the event loop as the last check for work, or a call of `startWork` in between would be lost.
      this.#isWorking = false
    }
  }

  #send(message: Message): void {
    if (message.to === this.#deps.storage.id || this.#deps.send(message)) return
    // A lost snapshot is reported at once, because the leader would wait long for it. Other messages are soon followed by new ones.
    if (message.body.kind === 'snapshot') this.replica.raft.reportLost(message.to)
  }

  /** Retries the write while it lacks disk space, memory or file descriptors. Meanwhile this member sends no message, answers none and counts no tick. */
  async #writeWithRetries(write: () => Promise<void>): Promise<void> {
    const { clock, log, onStorage } = this.#deps
    let wasFull = false
    for (let attempt = 0; ; attempt += 1) {
      try {
        await write().finally(() => this.#endWrite())
        if (attempt > 0) {
          log.info(wasFull ? 'raft: there is room on the disk again' : 'raft: the log can be written again')
          onStorage?.(null)
        }
        this.#isWriteRefused = false
        return
      } catch (error) {
        const kind = error instanceof StorageError ? error.kind : isShortage(error) ? 'shortage' : 'broken'
        if (kind === 'broken') throw error
        const { message } = error as Error
        wasFull = kind === 'full'
        this.#isWriteRefused = true
        onStorage?.(`${message}. ${wasFull ? 'Free up space on that disk' : 'The agent tries again every second'}`)
        if (attempt % FULL_LOG_EVERY === 0)
          log.error(`raft: ${message}: this member takes no part until ${wasFull ? 'there is' : 'that ends'}`)
        await clock.sleep(FULL_PAUSE_MS, this.#end.signal)
        if (this.#end.signal.aborted) return
      }
    }
  }

  /** Takes this member out of the group until its next start. */
  #fail(error: unknown): void {
    this.#failure = error instanceof Error ? error.message : String(error)
    this.#deps.log.critical(`raft: ${this.#failure}. This member takes no part in the group until it is started again`)
    this.#deps.onStorage?.(`${this.#failure}. Check that disk, and restart the agent`)
    this.replica.stop()
    this.#noteLeader()
  }

  #noteLeader(): void {
    const leader = this.#failure === null ? this.replica.raft.leader : null
    if (leader === this.#leader) return
    this.#leader = leader
    this.#deps.onLeader(leader)
  }
}
