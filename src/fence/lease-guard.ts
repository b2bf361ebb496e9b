import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import type { MemberProblems } from '../cluster/reports/member-problem.ts'
import { errorText } from '../cluster/text/error-text.ts'
import { type Instant, later } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'
import type { Fence } from '../ports/fence.ts'
import type { Log } from '../ports/log.ts'
import { raiseAutogroup } from '../system/priority.ts'
import { earlierGuards } from './earlier-guards.ts'
import { GuardClock } from './guard-clock.ts'
import { LeaseFile, type LeaseRecord } from './lease-file.ts'

export interface LeaseGuardOptions {
  /** The guard's program. */
  readonly program: string
  /** Finds the file that the agent shares with the guard, on a file system in memory. */
  readonly file: () => Promise<string>
  /** The server is killed this long before the end of the lease. */
  readonly safetyMarginMs: number
}

/** A postmaster. `startTicks` is its start time in the kernel, which tells it from a later process with the same PID. */
type Server = Pick<LeaseRecord, 'pid' | 'startTicks'>

export interface LeaseGuardDeps {
  readonly clock: Clock
  readonly log: Log
  readonly problems: MemberProblems
  /** The postmaster that is guarded; `null`: none runs. */
  readonly postmaster: () => {
    readonly pid: number
    readonly startTicks: number
    /** This agent has started the postmaster, and has not taken it over from an earlier agent. */
    readonly isLaunchedHere?: true
  } | null
  /** Kills a server that the lease file names, if it still runs. @returns whether it cannot run again */
  readonly kill?: (server: Server) => Promise<boolean>
  /** This is called when the guard has died although there is a server to guard. */
  readonly onDeath: () => void
}

function isSame(one: Server, other: Server | null): boolean {
  return one.pid === other?.pid && one.startTicks === other.startTicks
}

/** How long a new guard may take to report that it is watching the server. */
const READY_MS = 2000
/** PostgreSQL is down. */
const NOTHING_TO_GUARD = Symbol('nothing to guard')

/**
 * A small separate process that kills PostgreSQL when the lease expires, whatever has become of the agent (fence/guard.c). It outlives the
 * agent: a new agent starts its own guard, and the old one exits.
 *
 * It cannot cover a host on which no process gets to run, nor a server that another program starts again.
 */
export class LeaseGuard implements Fence {
  /** Always true, because a member may lead without a guard: the agent then enforces the lease alone. */
  readonly isHealthy = true
  readonly #options: LeaseGuardOptions
  readonly #deps: LeaseGuardDeps
  readonly #file: LeaseFile
  readonly #guardClock: GuardClock
  /** The boot clock minus the agent's clock, as measured at the last write of a deadline. */
  #bootOffsetMs: number
  #child: ChildProcess | null = null
  #firesAt: Instant | null = null
  /** The last record that this agent wrote. The guard still acts on it even if the agent cannot read the file any more. */
  #written: LeaseRecord | null = null
  /**
   * The server that this agent has already killed. It is not killed again: its processes can hang in I/O for long, and each kill would wait for
   * them.
   */
  #killed: Server | null = null
  /** Each new guard gets a higher generation in the lease file, by which an older guard sees that it has been replaced. */
  #generation = 0
  /** Numbers the writes of the lease file. The guard does not act on it. */
  #sequence = 0
  #activating: Promise<boolean> | null = null
  #isDisabled = false
  #hasSearchedForEarlierGuards = false

  constructor(options: LeaseGuardOptions, deps: LeaseGuardDeps) {
    this.#options = options
    this.#deps = deps
    this.#file = new LeaseFile(options.file)
    this.#guardClock = new GuardClock(options.program)
    this.#bootOffsetMs = this.#guardClock.now() - deps.clock.now()
    // A guard program that cannot run is reported at once, so that a standby shows the problem before it has to lead.
    this.#reportProblem(this.#guardClock.problem())
  }

  /** Whether there is a guard program for this machine. */
  static isAvailable(program: string): boolean {
    return process.platform === 'linux' && existsSync(program)
  }

  get isRunning(): boolean {
    return this.#child !== null
  }

  /** When the guard will kill the server unless the lease is renewed; `null`: no guard of this agent runs. */
  get firesAt(): Instant | null {
    return this.#child ? this.#firesAt : null
  }

  /**
   * Starts the guard unless it runs. It returns true even if that fails, because the agent then enforces the lease alone. Concurrent callers share
   * one start, so that there are never two guards.
   */
  activate(leaseEnd: Instant): Promise<boolean> {
    this.#activating ??= this.#activate(leaseEnd).finally(() => {
      this.#activating = null
    })
    return this.#activating
  }

  async #activate(leaseEnd: Instant): Promise<boolean> {
    if (this.#child) return true
    this.#isDisabled = false
    const problem = await this.#launchGuard(leaseEnd).catch((error: unknown) => errorText(error))
    if (problem === NOTHING_TO_GUARD) return true
    this.#reportProblem(problem)
    if (problem === null)
      this.#deps.log.info(
        `Lease guard started, PostgreSQL ends ${this.#options.safetyMarginMs} ms before its lease does`,
      )
    return true
  }

  /**
   * Reports why no guard runs. The start is retried in each cycle, so the problem is logged only once, but stays in the member key while it
   * lasts.
   */
  #reportProblem(problem: string | null): void {
    const { problems, log } = this.#deps
    problems.report('no_lease_guard', problem === null ? null : { error: problem }, (text) => log.error(text))
  }

  /** @returns why no guard runs; `null`: one does */
  async #launchGuard(leaseEnd: Instant): Promise<string | null | typeof NOTHING_TO_GUARD> {
    const cannotRun = this.#guardClock.problem()
    if (cannotRun !== null) return cannotRun
    // The file is opened anew, because it may have been removed since it was last opened.
    await this.#file.close()
    const before = await this.#file.read()
    this.#generation = (before?.generation ?? 0) + 1
    this.#sequence = before?.sequence ?? 0
    if (!(await this.#writeDeadline(leaseEnd))) return NOTHING_TO_GUARD
    if (!(await this.#spawnGuard(this.#file.path ?? ''))) return `${this.#options.program} did not start`
    this.#endEarlierGuardsLater()
    return null
  }

  /**
   * Kills the guards of earlier agents. It runs once, in the background, after this agent has started its own guard or disarmed the fence.
   * Guards that share this agent's lease file exit by themselves.
   */
  async #endEarlierGuards(): Promise<void> {
    const server = this.#deps.postmaster()
    // A server that this agent launched has no earlier guard. The search is skipped then, because it reads all of /proc and would slow the first
    // promotion.
    if (this.#hasSearchedForEarlierGuards || !server || server.isLaunchedHere) return
    this.#hasSearchedForEarlierGuards = true
    for (const pid of await earlierGuards(server)) {
      // This agent's own guard may have been started meanwhile.
      if (pid === this.#child?.pid) continue
      this.#deps.log.info(`Ending the lease guard of an earlier agent (pid ${pid})`)
      process.kill(pid, 'SIGKILL')
    }
  }

  #endEarlierGuardsLater(): void {
    this.#endEarlierGuards().catch((error: unknown) => {
      this.#deps.log.warning(`Whether a guard of an earlier agent is left is not known: ${errorText(error)}`)
    })
  }

  /** Passes a renewal of the lease on to the guard. */
  async keepAlive(leaseEnd: Instant): Promise<void> {
    if (!this.#child) return
    await this.#writeDeadline(leaseEnd).catch((error: unknown) => {
      this.#deps.log.error(
        `The lease guard cannot be notified of a renewal, and will end PostgreSQL: ${errorText(error)}`,
      )
    })
  }

  /**
   * Kills a guarded server that the agent has lost track of. That happens if the data directory has moved or cannot be read: a new agent then cannot
   * find the server, and takes it for stopped.
   * @returns false if the kill has failed
   */
  async endLostServer(): Promise<boolean> {
    if (this.#activating) await this.#activating
    if (this.#isDisabled) return true
    const { kill, log, postmaster } = this.#deps
    const record = (await this.#file.read().catch(() => null)) ?? this.#written
    // No server is lost if the guard is disarmed (a deadline of 0), or if the file names the known postmaster or one that was killed before.
    if (!record || record.deadlineMs === 0 || isSame(record, postmaster()) || isSame(record, this.#killed)) return true
    if ((await kill?.(record)) === false) {
      log.error(`The agent could not kill PostgreSQL (pid ${record.pid}), so the lease guard stays armed`)
      return false
    }
    this.#killed = record
    return true
  }

  /** Disarms the guard by a deadline of 0 in the lease file. This also disarms a guard that an earlier agent has left behind. */
  async disable(): Promise<void> {
    // `endLostServer` also waits for a guard that is still starting, which would otherwise stay armed.
    if (!(await this.endLostServer())) return
    const child = this.#child
    this.#child = null
    if (this.#isDisabled) return
    this.#reportProblem(this.#guardClock.problem())
    const record = await this.#file.read().catch((error: unknown) => {
      this.#deps.log.error(`Whether an earlier lease guard watches is not known: ${errorText(error)}`)
      return null
    })
    if (record && record.deadlineMs !== 0) {
      await this.#file.write({
        ...record,
        deadlineMs: 0,
        sequence: ++this.#sequence,
        writtenMs: this.#deps.clock.wallMs(),
      })
    }
    this.#written = null
    child?.kill('SIGTERM')
    this.#endEarlierGuardsLater()
    this.#isDisabled = true
  }

  /** Writes when the guard is to kill the server. The time is on the guard's boot clock. @returns false where there is no server to guard */
  async #writeDeadline(leaseEnd: Instant): Promise<boolean> {
    const server = this.#deps.postmaster()
    if (!server) return false
    const firesAt = later(leaseEnd, -this.#options.safetyMarginMs)
    // The agent's clock stands still while the host sleeps, and the boot clock does not, so the offset only grows. With
    // the offset that was measured before, a deadline may come too early after a sleep, but never too late.
    const deadlineMs = firesAt + this.#bootOffsetMs
    this.#bootOffsetMs = this.#guardClock.now() - this.#deps.clock.now()
    const record = {
      generation: this.#generation,
      deadlineMs,
      pid: server.pid,
      startTicks: server.startTicks,
      sequence: ++this.#sequence,
      writtenMs: this.#deps.clock.wallMs(),
    }
    await this.#file.write(record)
    this.#written = record
    this.#firesAt = firesAt
    return true
  }

  /** Starts the guard's process. @returns whether it has reported, by its first output, that it is watching */
  #spawnGuard(file: string): Promise<boolean> {
    const child = spawn(this.#options.program, [file], {
      detached: true,
      stdio: ['ignore', 'pipe', 'inherit'],
      env: {},
      cwd: '/',
    })
    this.#child = child
    child.unref()
    // The guard is a session of its own, so it has to be given the agent's raised CPU priority separately.
    raiseAutogroup(child.pid)
    return new Promise((resolve) => {
      const late = setTimeout(() => resolve(false), READY_MS)
      let wasReady = false
      const settle = (ready: boolean): void => {
        clearTimeout(late)
        resolve(ready)
      }
      const ended = (): void => {
        settle(false)
        if (this.#child !== child) return
        this.#child = null
        // A guard that cannot start is not reported as dead, or it would be restarted at once, again and again.
        if (wasReady) this.#deps.onDeath()
      }
      child.stdout.once('data', () => {
        child.stdout.destroy()
        wasReady = true
        settle(true)
      })
      child.on('error', ended)
      child.on('exit', ended)
    })
  }
}
