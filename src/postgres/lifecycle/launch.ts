/**
 * One start of PostgreSQL, from its request until the server accepts connections or exits. It owns its postmaster and the one user callback that it
 * fires, such as `on_start`, so a start that fails or is abandoned passes nothing on to the next server.
 */
import type { Observed } from '../../cluster/reports/member-problem.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../../cluster/time.ts'
import type { CallbackName, Callbacks } from '../../ports/postgres.ts'
import type { Context } from '../context.ts'
import type { Postmaster, WatchedServer } from '../processes/watched-server.ts'
import type { StartLog } from '../server-log/start-log.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'

interface LaunchParts extends Pick<Context, 'clock' | 'log' | 'problems'> {
  readonly server: WatchedServer
  readonly sql: SqlSessions
  readonly callbacks: Callbacks
  readonly files: { backupConfiguration(): Promise<void> }
}

/**
 * A standby opens as soon as it is consistent, and may then exit at the same WAL record as before. An exit within this time counts as a failed start.
 */
const STANDBY_STABLE_MS = 10_000

function startFailure(fatal: string | null): Observed<'cannot_start'> {
  if (fatal) return { case: 'fatal', error: fatal }
  return { case: 'no_fatal_line', isOnKubernetes: 'KUBERNETES_SERVICE_HOST' in process.env, reasons: ['cause_in_log'] }
}

/** Whether a standby has exited soon after it opened. All starts of one data directory share this. */
export interface StandbyCrashLoop {
  /** While this is set, a standby that opens does not clear the problem `cannot_start`. It has to run for `STANDBY_STABLE_MS` first. */
  isSuspected: boolean
}

export class Launch {
  /** The time limit of the start counts from here. start.ts moves this forward when that limit begins anew. */
  since: Instant
  cancelled = false
  /** The server goes on starting, and the caller waits no longer. */
  isWaitOver = false
  /** The log of the last attempt to launch the server. */
  log: StartLog | null = null
  /** An attempt before this one has failed. */
  isRetry = false
  /**
   * Resolves when the backup copies of the configuration files are written. They are written after the start, so that clients need not wait for them.
   */
  copying: Promise<void> = Promise.resolve()
  readonly #parts: LaunchParts
  #postmaster: Postmaster | null = null
  #callback: CallbackName | null
  #isOver = false
  #standbyOpenedAt: Instant = LONG_AGO
  readonly #crashLoop: StandbyCrashLoop

  constructor(parts: LaunchParts, callback: CallbackName | null, crashLoop: StandbyCrashLoop) {
    this.#crashLoop = crashLoop
    this.#parts = parts
    this.#callback = callback
    this.since = parts.clock.now()
  }

  get postmaster(): Postmaster | null {
    return this.#postmaster
  }

  /** Whether this start is still in progress, and no other start's postmaster has taken its place. */
  get isCurrent(): boolean {
    const running = this.#parts.server.current()
    return !this.#isOver && (running === null || running === this.#postmaster)
  }

  /**
   * Records the postmaster of this start. `on_role_change` fires at once, because a server that starts as a standby may take long to open, and the
   * script must redirect its clients now.
   */
  setPostmaster(postmaster: Postmaster | null): void {
    this.#postmaster = postmaster
    if (this.#callback === 'on_role_change') this.fireCallback()
  }

  /** Fires the callback of this start, at most once, because a second callback would kill the script of the first. */
  fireCallback(callback: CallbackName | null = this.#callback): void {
    this.#callback = null
    if (callback) this.#parts.callbacks.fire(callback, this.#parts.server.role)
  }

  /**
   * Ends this start, and reports or clears the problem `cannot_start`. After a success it also fires the callback.
   * @param fatal PostgreSQL's reason for a failure
   */
  end(state: 'running' | 'start failed', fatal: string | null = null): void {
    const { server, problems, files, sql, log, clock } = this.#parts
    this.#isOver = true
    const isOpenStandby = state === 'running' && (server.role === 'replica' || server.role === 'standby_leader')
    if (isOpenStandby) this.#standbyOpenedAt = clock.now()
    if (isOpenStandby && (this.isRetry || this.#crashLoop.isSuspected)) void this.#clearFailureWhenStable()
    server.setState(state)
    this.copying = files
      .backupConfiguration()
      .catch((error: unknown) => log.error('The configuration files cannot be backed up', error))
    if (state === 'running') {
      if (!isOpenStandby || !this.#crashLoop.isSuspected) this.#clearStartFailure()
      problems.report('cannot_copy', null)
      this.fireCallback()
      sql.onServerAccepting()
    } else problems.report('cannot_start', startFailure(fatal))
  }

  /** Clears the suspicion of a crash loop, and `cannot_start`, if the same postmaster still runs after `STANDBY_STABLE_MS`. */
  async #clearFailureWhenStable(): Promise<void> {
    const { server, clock } = this.#parts
    await clock.sleep(STANDBY_STABLE_MS, server.watchSignal)
    if (this.#crashLoop.isSuspected && server.current() === this.#postmaster) this.#clearStartFailure()
  }

  #clearStartFailure(): void {
    this.#crashLoop.isSuspected = false
    this.#parts.problems.report('cannot_start', null)
  }

  /**
   * Reports a failed start if a standby has exited within `STANDBY_STABLE_MS` after it opened. Call this when the postmaster has exited with an
   * error, which it does neither after a stop nor after a kill.
   */
  async reportEarlyExit(): Promise<void> {
    const { server, problems, clock } = this.#parts
    if (elapsedMs(this.#standbyOpenedAt, clock.now()) > STANDBY_STABLE_MS || server.state !== 'running') return
    // The failure is reported before the log is read, because the next start may begin at once, and must know of it.
    const isReported = (): boolean => problems.list.some(({ code }) => code === 'cannot_start')
    this.#crashLoop.isSuspected = true
    if (!isReported()) problems.report('cannot_start', startFailure(null))
    const fatal = await this.log?.failure(clock, server.watchSignal).catch(() => null)
    if (fatal && isReported()) problems.report('cannot_start', startFailure(fatal))
  }
}
