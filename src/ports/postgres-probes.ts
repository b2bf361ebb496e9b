import { type Stall } from '../cluster/reports/progress.ts'
import { type Instant, LONG_AGO } from '../cluster/time.ts'
import type { Budget } from './clock.ts'

/** Probes the local server and its disks. The HA cycle never waits for a probe, because one may hang for hours. */
export interface ServerProbes {
  /** `null`: no postmaster runs. */
  read(): ProbeReadings | null
  /** Begins a synced write to the WAL and data directories, unless one is under way. */
  testDisk(): void
  isDiskTestPending(): boolean
  /** Begins a new local connection, unless one is under way. */
  testConnection(): void
  /** Begins a complete login as the agent's superuser, unless one is under way. */
  testLogin(): void
  /** What `archive_command` printed when it refused `file`; `null`: the server log does not tell, or is not read yet. */
  archiveError?(file: string): string | null
  /** Reads in the server's log why this standby does not stream. A disk that hangs delays the answer, so the cycle must not wait for it. */
  streamError?(): Promise<StreamError>
  /** Whether the PostgreSQL of another member answers a new connection. An error is an answer. `null`: the test cannot run. */
  reaches(connUrl: string, budget: Budget): Promise<boolean | null>
  /** Whether anything accepts a TCP connection at that address. */
  accepts(host: string, port: number, signal: AbortSignal): Promise<boolean>
}

export type StreamError =
  /** PostgreSQL's last error, in one line of limited length and without secrets. */
  | { readonly kind: 'logged'; readonly text: string }
  /** The end of the log has no error that the agent recognizes. */
  | { readonly kind: 'none' }
  | { readonly kind: 'unreadable'; readonly reason: string }

export interface ProbeReadings {
  readonly at: Instant
  /** The postmaster's process state. `stopped` is state T (by a signal or a debugger), and `blocked` is state D (in the kernel). */
  readonly process: 'sleeping' | 'running' | 'stopped' | 'blocked'
  readonly disk: ProbeState
  readonly connection: ProbeState
  /** When the server last answered a test connection that had already counted as failed. */
  readonly lateAnswerAt?: Instant
  /** The postmaster sleeps, but not in its wait for connections: its cgroup is frozen, or it waits for a lock or a full pipe. `null`: unknown. */
  readonly isBlockedOutsidePoll?: boolean | null
  /** The present series of failed logins. It is absent if the last login did not fail, or failed for a reason that other checks already detect. */
  readonly login?: LoginFailure
  /** New logins wait for a lock on a system catalog. The text says who holds it. */
  readonly loginLock?: LoginLock
  /** This is set only while the server starts. */
  readonly starting?: StartingProcesses
}

/**
 * The process IDs of a starting server, with `null` for a child that does not run now. A postmaster replaces its startup process or checkpointer only
 * after a crash.
 */
export interface StartingProcesses {
  readonly postmaster: number
  readonly startup: number | null
  readonly checkpointer: number | null
}

/** Consecutive logins that have failed by the same fault. */
export interface LoginFailure {
  /** `other` may not be the server's fault. Examples are a password, pg_hba.conf, TLS or a setting. */
  readonly fault: 'shared memory' | 'files' | 'other'
  /** `since` is the time of the first failure, and `at` that of the last. */
  readonly since: Instant
  readonly at: Instant
  readonly error: string
}

export interface ProbeState {
  /** When the current series of failed or unfinished attempts began. An attempt that passes or cannot run ends the series. */
  readonly openSince: Instant | null
  /** End of the last attempt that passed or could not run. */
  readonly settledAt: Instant
  /** The outcome of the last attempt that ended. */
  readonly last: ProbeOutcome | null
}

/** `unavailable` says nothing about the server: the probe lacks a program, a permission or space. */
export type ProbeOutcome =
  | { readonly kind: 'passed' }
  | { readonly kind: 'failed' | 'unavailable'; readonly reason: string }

export const NEVER_PROBED: ProbeState = { openSince: null, settledAt: LONG_AGO, last: null }

/** Runs one attempt at a time, so that a hung disk or postmaster holds one process or socket and no more. */
export class Probe {
  readonly #now: () => Instant
  readonly #attempt: () => Promise<ProbeOutcome>
  #state = NEVER_PROBED
  #isRunning = false

  constructor(now: () => Instant, attempt: () => Promise<ProbeOutcome>) {
    this.#now = now
    this.#attempt = attempt
  }

  get state(): ProbeState {
    return this.#state
  }

  get isRunning(): boolean {
    return this.#isRunning
  }

  start(): void {
    if (this.#isRunning) return
    this.#isRunning = true
    this.#state = { ...this.#state, openSince: this.#state.openSince ?? this.#now() }
    void this.#attempt().then(
      (outcome) => this.#end(outcome),
      (error: unknown) => this.#end({ kind: 'unavailable', reason: String(error) }),
    )
  }

  #end(last: ProbeOutcome): void {
    this.#isRunning = false
    this.#state = last.kind === 'failed' ? { ...this.#state, last } : { openSince: null, settledAt: this.#now(), last }
  }
}

/** Who holds the lock on a system catalog for which logins wait. */
export type LoginLock = Pick<Stall, 'detail' | 'blocker'>
