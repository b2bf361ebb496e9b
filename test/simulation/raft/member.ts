import type { Instant } from '../../../src/cluster/time.ts'
import type { Message, NodeId, Write } from '../../../src/raft/core/types.ts'
import { TIMING } from '../../../src/raft/node/options.ts'
import { type DiskJob, Replica } from '../../../src/raft/replica/replica.ts'
import type { Rng } from '../engine/random.ts'
import type { Scheduler } from '../engine/scheduler.ts'
import type { Checker } from './checks.ts'
import { Disk } from './disk.ts'
import { Watcher } from './watcher.ts'

const FULL_PAUSE_MS = 1000

interface Surroundings {
  readonly scheduler: Scheduler
  readonly rng: Rng
  readonly checker: Checker
  readonly appendBytesMax: number
  readonly send: (message: Message) => void
}

/** A member of the simulated Raft group: the real `Replica` code, with its own clock and a disk that loses unsynced writes. */
export class SimMember {
  readonly id: NodeId
  readonly disk: Disk
  replica: Replica | null = null
  watcher: Watcher | null = null
  /** The power fails in the middle of the next write, and returns after about `restartMs`. */
  powerCut: { readonly restartMs: number } | null = null
  /** The member has lost its disk, and never starts again. */
  isGone = false
  readonly #world: Surroundings
  /** Each member's clock has a different origin. */
  readonly #clockOffset: number
  #life = 0
  #work: Generator<DiskJob, void, void> | null = null
  #writing: Write | null = null
  #stalled = false
  #frozenUntil = 0

  constructor(id: NodeId, world: Surroundings) {
    this.id = id
    this.#world = world
    this.disk = new Disk(world.rng.fork(`disk ${id}`))
    this.#clockOffset = world.rng.between(0, 1e6)
  }

  get isUp(): boolean {
    return this.replica !== null
  }

  start(): void {
    if (this.replica || this.isGone) return
    this.#life += 1
    this.powerCut = null
    const { scheduler, rng } = this.#world
    const raft = {
      id: this.id,
      heartbeatTicks: TIMING.heartbeatTicks,
      electionTicks: TIMING.electionTicks,
      jitterTicks: TIMING.jitterTicks,
      appendBytesMax: this.#world.appendBytesMax,
      random: () => rng.next(),
    }
    const options = {
      raft,
      now: () => (scheduler.now + this.#clockOffset) as Instant,
      firstRead: this.#life * 1_000_000,
      snapshotEvery: 60,
      keepEntries: 20,
    }
    this.replica = new Replica(options, this.disk.content)
    this.watcher = new Watcher(this.replica)
    this.#tick(this.#life)
    this.#after(0, () => this.pump())
  }

  crash(): void {
    if (this.#writing) this.disk.tear(this.#writing)
    this.#work = null
    this.#writing = null
    this.#stalled = false
    const { replica } = this
    this.replica = null
    this.#life += 1
    replica?.stop()
  }

  /** Freezes the process. Messages that arrive meanwhile wait. */
  freeze(ms: number): void {
    this.#frozenUntil = Math.max(this.#frozenUntil, this.#world.scheduler.now + ms)
  }

  step(message: Message): void {
    this.run(() => {
      if (this.#stalled) return
      this.replica?.step(message)
      this.pump()
    })
  }

  /** Runs `what` in this process as soon as the process is not frozen. */
  run(what: () => void): void {
    const { scheduler } = this.#world
    if (scheduler.now >= this.#frozenUntil) what()
    else this.#after(this.#frozenUntil - scheduler.now, () => this.run(what))
  }

  pump(): void {
    if (!this.replica || this.#work) return
    const { checker } = this.#world
    this.#work = this.replica.work(
      (message) => this.#send(message),
      (entries) => {
        checker.applied(this, entries)
        checker.look(this)
      },
    )
    this.#resume()
  }

  /** Runs the replica's pending work until it waits for a disk write or has nothing left to do. A log compaction takes no simulated time. */
  #resume(): void {
    let job = this.#work?.next().value
    for (; job && 'compactTo' in job; job = this.#work?.next().value) this.disk.compact(job.compactTo, job.entries)
    this.#world.checker.look(this)
    this.#writing = job ?? null
    if (job) this.#write(job)
    else this.#work = null
  }

  #write(job: Write): void {
    const { scheduler } = this.#world
    if (scheduler.now < this.disk.fullUntil) {
      this.#stalled = true
      this.#after(FULL_PAUSE_MS, () => this.run(() => this.#write(job)))
      return
    }
    const { powerCut } = this
    if (powerCut) {
      // The delay lets a message that was sent before the sync arrive before the crash.
      const { rng } = this.#world
      this.#after(rng.between(0, 10), () => {
        this.crash()
        scheduler.after(rng.exponential(powerCut.restartMs), () => this.start())
      })
      return
    }
    this.#after(this.disk.latency(), () =>
      this.run(() => {
        this.#stalled = false
        this.disk.write(job)
        this.#resume()
      }),
    )
  }

  #send(message: Message): void {
    if (message.to !== this.id) this.#world.send(message)
  }

  #tick(life: number): void {
    this.#after(TIMING.tickMs * this.#world.rng.between(0.95, 1.05), () => {
      this.run(() => {
        if (this.#life !== life) return
        if (!this.#stalled) {
          for (const message of this.replica?.tick(this.#writing !== null) ?? []) this.#send(message)
          this.pump()
        }
        this.#tick(life)
      })
    })
  }

  /** Sets a timer that dies with the process. */
  #after(ms: number, run: () => void): void {
    const life = this.#life
    this.#world.scheduler.after(ms, () => {
      if (this.#life === life) run()
    })
  }
}
