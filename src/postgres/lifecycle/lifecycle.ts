import { isStarting, type Role } from '../../cluster/instance.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type {
  CallbackName,
  FollowRequest,
  LaunchRequest,
  RestartRequest,
  ServerLifecycle,
  StartOutcome,
  StopRequest,
} from '../../ports/postgres.ts'
import { isPromotedByHand } from '../core/hands-off.ts'
import { adoptedRole, type FoundServer } from '../core/start-role.ts'
import { type FollowMethod, planFollowMethod } from '../core/turn.ts'
import { promotionSigns } from '../data-directory.ts'
import { errorText } from '../files.ts'
import { signalProcess } from '../processes/process-table.ts'
import type { Idleness } from './hung-recovery.ts'
import { repeatIfHung } from './hung-recovery.ts'
import { Launch, type StandbyCrashLoop } from './launch.ts'
import { awaitLoweredMinima } from './lowered-minima.ts'
import { endOldReceiver } from './old-receiver.ts'
import { promoteServer } from './promote.ts'
import { wasToldToPromote } from './promotion-note.ts'
import { type LifecycleParts, launchWithFallback, reportCannotStart, runHook, type ServerStart } from './start.ts'
import { raceWithTimeout, stopServer } from './stop.ts'

/** The time limit for backing up the configuration files. Only a disk that hangs needs longer for four small files. */
const CONFIGURATION_BACKUP_MS = 5000

/** The steps that other parts add to a start and a promotion. `createPorts` in postgres.ts names them. */
export interface LifecycleHooks {
  /** Before a stopped server starts as a standby. */
  beforeFollowing(signal: AbortSignal, hasUpstream: boolean): Promise<void>
  /** Before each start, also that of a restart. */
  beforeStart(signal: AbortSignal): Promise<void>
  beforePromotion(signal: AbortSignal): Promise<void>
}

/**
 * Starts, stops, restarts and promotes the server of this member, and makes it follow an upstream. It orders the steps of start.ts, stop.ts and
 * promote.ts, and chooses the user's callback. In a pause a DBA may promote a standby at any moment, which none of these operations may undo.
 */
export class Lifecycle implements ServerLifecycle {
  readonly #parts: LifecycleParts
  readonly #hooks: LifecycleHooks
  /**
   * A `Launch` tracks one start of the server until it accepts connections or exits. This is the latest, which can outlast the call that requested
   * it.
   */
  #latestLaunch: Launch | null = null
  /** Whether a standby has exited soon after it began to accept connections. If so, a later start counts as a success only after a probation. */
  readonly #crashLoop: StandbyCrashLoop = { isSuspected: false }
  /** The start, or the start half of a restart, for which a caller waits. */
  #awaitedLaunch: Launch | null = null
  /** The previous sample by which `repeatHungRecovery` recognizes a recovery that hangs. */
  #recoveryIdleness: Idleness | null = null

  constructor(parts: LifecycleParts, hooks: LifecycleHooks) {
    this.#hooks = hooks
    this.#parts = parts
  }

  startAsPrimary(request: LaunchRequest, signal: AbortSignal): Promise<StartOutcome> {
    return this.start({ ...request, role: 'primary', callback: true }, signal)
  }

  start(
    { callback, ...request }: ServerStart & { readonly callback: boolean },
    signal: AbortSignal,
  ): Promise<StartOutcome> {
    return this.#start(request, callback ? 'on_start' : null, signal)
  }

  async #start(request: ServerStart, callback: CallbackName | null, signal: AbortSignal): Promise<StartOutcome> {
    // Processes of a killed server still hang in I/O, so the data directory must be left alone.
    if (this.#parts.server.hasKilledProcesses) return 'failed'
    const outcome = await this.#withAwaitedLaunch(callback, (launch) => this.#launchOrAdopt(request, launch, signal))
    if (outcome === 'failed') await this.#awaitConfigurationBackup(signal)
    return outcome
  }

  /**
   * Waits for the backup of the configuration files, which a `Launch` writes in the background after the start (`copying`). A rewind, a new copy or a
   * DBA may take over the directory of a server that is down, and must not meet a late write.
   */
  async #awaitConfigurationBackup(signal: AbortSignal): Promise<void> {
    const launch = this.#latestLaunch
    if (launch) await raceWithTimeout(this.#parts, CONFIGURATION_BACKUP_MS, signal, () => [launch.copying])
  }

  /** A data directory can have only one postmaster, so one that already runs is adopted. */
  async #launchOrAdopt(request: ServerStart, launch: Launch, signal: AbortSignal): Promise<StartOutcome> {
    const { server, sql, log } = this.#parts
    await this.#hooks.beforeStart(signal)
    sql.close()
    if (!server.isAlive()) return launchWithFallback(this.#parts, request, this.#track(launch), signal)
    log.warning('A postmaster already runs on the data directory, so the agent adopts it')
    return this.#adoptPostmaster(signal)
  }

  async #adoptPostmaster(signal: AbortSignal): Promise<StartOutcome> {
    const { server } = this.#parts
    server.setState('starting')
    await this.resolveStarting(signal)
    return server.state === 'running' || server.state === 'starting' ? server.state : 'failed'
  }

  #track(launch: Launch): Launch {
    this.#latestLaunch = launch
    return launch
  }

  /**
   * Returns the `Launch` of the running server. One is created if this agent did not request the start: a DBA or an earlier agent may have started
   * the server, or it may be restarting after the crash of a backend.
   */
  #currentLaunch(): Launch {
    if (this.#latestLaunch?.isCurrent) return this.#latestLaunch
    const found = new Launch(this.#parts, 'on_start', this.#crashLoop)
    found.setPostmaster(this.#parts.server.current())
    return this.#track(found)
  }

  /** With `unlessPromoted`, the result is `failed` and the server keeps running, or is started again, if a DBA promotes it by hand in a pause. */
  async stop(request: StopRequest, signal: AbortSignal): Promise<'stopped' | 'failed'> {
    const { settings, sql } = this.#parts
    sql.forgetObservation()
    // A pause may begin during the restartpoint before the stop. If the last check lets the stop go on in a pause, the
    // files are checked again afterwards: a standby.signal that has gone since then shows a promotion by hand.
    let mayBePromoted = false
    const isCalledOff = (): Promise<boolean> => {
      mayBePromoted = settings().paused
      return this.#isBeingPromotedByHand()
    }
    const outcome = await stopServer(this.#parts, request, signal, request.unlessPromoted ? isCalledOff : undefined)
    // A failover from a disk that hangs must not wait for that disk.
    if (!request.untilFenced) await this.#awaitConfigurationBackup(signal)
    return mayBePromoted && outcome === 'stopped' && (await this.#restartIfPromotedByHand(request, signal))
      ? 'failed'
      : outcome
  }

  async #isBeingPromotedByHand(): Promise<boolean> {
    const { dataDirectory, settings, log } = this.#parts
    const isByHand = settings().paused && isPromotedByHand(await promotionSigns(dataDirectory.path), settings().paused)
    if (isByHand) log.info('The agent leaves PostgreSQL as it is, because it is being promoted by hand in a pause')
    return isByHand
  }

  /**
   * Starts the server again as a primary if the DBA has promoted it by hand while the agent stopped it. No check before a stop can rule that out, so
   * the files of the stopped server are checked. Only a pause allows a primary without the leader lock, so the pause must last until the launch. A
   * promotion that was requested but did not finish is not completed: the DBA's command has not reported success, and the DBA may have turned to
   * another standby.
   */
  async #restartIfPromotedByHand({ forRestart }: StopRequest, signal: AbortSignal): Promise<boolean> {
    const { dataDirectory, settings, log } = this.#parts
    const { isRequested, hasLeftRecovery } = await promotionSigns(dataDirectory.path)
    if (isRequested && !hasLeftRecovery)
      log.warning('A promotion by hand was requested while PostgreSQL shut down, and has not taken place')
    const mayLaunch = (): boolean => settings().paused
    if (!hasLeftRecovery || !mayLaunch()) return false
    log.warning('PostgreSQL was promoted by hand while the agent stopped it, so it starts again as a primary')
    await this.#start({ timeoutMs: null, mayLaunch }, forRestart ? 'on_restart' : 'on_start', signal)
    return true
  }

  /** Stops (fast, with checkpoint) and starts with new files. @param request with `callback: false`, no callback is fired */
  async restart(
    { callback = true, ...request }: RestartRequest & { readonly callback?: boolean },
    signal: AbortSignal,
  ): Promise<StartOutcome> {
    const { server, files } = this.#parts
    // If a setting such as `max_connections` was lowered, a standby can start with the new value only after it has replayed the primary's change.
    if (server.role === 'replica') await awaitLoweredMinima(files.pendingRestart, this.#parts, signal)
    return this.#restart({ ...request, triesTwice: true }, callback ? 'on_restart' : null, signal)
  }

  async #restart(
    { beforeSignal, stallLimitMs = null, ...request }: ServerStart & RestartRequest,
    callback: CallbackName | null,
    signal: AbortSignal,
  ): Promise<StartOutcome> {
    const { server } = this.#parts
    return this.#withAwaitedLaunch(callback, async (launch) => {
      // `following` names the upstream if the server is to come back as a standby. That must not undo a promotion by hand.
      const unlessPromoted = request.following !== undefined && this.#runsAsStandby()
      server.setState('restarting')
      const hook = beforeSignal ? { beforeSignal } : {}
      const stopped = await this.stop(
        { mode: 'fast', checkpoint: true, limitMs: null, stallLimitMs, forRestart: true, unlessPromoted, ...hook },
        signal,
      )
      const mayStart = stopped === 'stopped' && !launch.cancelled && (await this.#ensureStandbySignal(request, signal))
      const outcome = mayStart ? await this.#launchOrAdopt(request, launch, signal) : 'failed'
      if (outcome === 'failed') server.setState('restart failed')
      return outcome
    })
  }

  #runsAsStandby(): boolean {
    const { server } = this.#parts
    return server.isAlive() && (server.role === 'replica' || server.role === 'standby_leader')
  }

  /**
   * Outside a pause, this restores standby.signal if a promotion by hand removed it during the stop. Otherwise the server would start as a primary
   * without the leader lock.
   */
  async #ensureStandbySignal({ following }: ServerStart, signal: AbortSignal): Promise<boolean> {
    if (!following || (await this.#parts.dataDirectory.hasRecoverySignal())) return true
    return this.#prepareToFollow(following, signal)
  }

  /** Runs `work` with a new `Launch`, on which `cancelStart` and `endStartWait` can act meanwhile. */
  async #withAwaitedLaunch(
    callback: CallbackName | null,
    work: (launch: Launch) => Promise<StartOutcome>,
  ): Promise<StartOutcome> {
    const launch = new Launch(this.#parts, callback, this.#crashLoop)
    this.#awaitedLaunch = launch
    try {
      return await work(launch)
    } finally {
      if (this.#awaitedLaunch === launch) this.#awaitedLaunch = null
    }
  }

  /** Prevents a launch that is still to come, and ends a postmaster that is still starting. */
  async cancelStart(): Promise<void> {
    const launch = this.#awaitedLaunch
    const { server } = this.#parts
    if (!launch) return
    launch.cancelled = true
    if (!launch.postmaster || server.state === 'running') return
    signalProcess(launch.postmaster.pid, 'SIGQUIT')
    await server.waitForEnd(launch.postmaster, server.watchSignal)
  }

  /** Lets the caller of a start return while the server goes on starting. */
  endStartWait(): void {
    if (this.#awaitedLaunch?.postmaster) this.#awaitedLaunch.isWaitOver = true
  }

  /** Checks whether a starting server has opened or exited by now, and updates its state. */
  async resolveStarting(signal: AbortSignal): Promise<void> {
    const { server, sql, clock } = this.#parts
    if (!isStarting(server.state)) return
    // Only a connection proves that the server is open: postmaster.pid also says "ready" for a server that is suspended, or recovers from a
    // backend's crash.
    const isOpen = server.isAlive() && !sql.isNotThereYet() && (await sql.readiness(signal)) === 'accepting'
    if (!isStarting(server.state)) return
    const launch = this.#currentLaunch()
    if (isOpen) launch.end('running')
    else if (!server.isAlive()) launch.end('start failed', await launch.log?.failure(clock, signal))
  }

  /** Writes the recovery settings for this upstream. Returns whether that has succeeded. */
  async #prepareToFollow({ upstream }: FollowRequest, signal: AbortSignal): Promise<boolean> {
    const { server, files, log } = this.#parts
    if (!server.isAlive()) await this.#hooks.beforeFollowing(signal, upstream !== null)
    try {
      await files.putRecoverySettings(upstream)
      return true
    } catch (error) {
      log.error(`The recovery settings cannot be written: ${errorText(error)}`)
      if (!server.isAlive()) reportCannotStart(this.#parts, errorText(error))
      return false
    }
  }

  /** Makes the server a standby of the requested upstream, by a start, a restart or a reload. */
  async follow(request: FollowRequest, signal: AbortSignal): Promise<StartOutcome> {
    const { server, callbacks } = this.#parts
    if (this.#runsAsStandby() && (await this.#isBeingPromotedByHand())) return 'failed'
    if (!(await this.#prepareToFollow(request, signal))) return 'failed'
    const plan = planFollowMethod(
      { isAlive: server.isAlive(), role: server.role, isRoleKnown: callbacks.attempted },
      request,
    )
    if (plan.means === 'reload') return this.#followByReload(plan, request, signal)
    const start = { role: request.role, timeoutMs: request.timeoutMs, following: request }
    if (plan.means === 'restart') return this.#restart(start, plan.callback, signal)
    // In a pause `#prepareToFollow` writes no standby.signal for a running server. That server may have exited since, and then needs the file.
    return (await this.#ensureStandbySignal(start, signal)) ? this.#start(start, plan.callback, signal) : 'failed'
  }

  async #followByReload(
    { callback }: FollowMethod,
    { role, upstream }: FollowRequest,
    signal: AbortSignal,
  ): Promise<'running'> {
    const { server, files, callbacks } = this.#parts
    await files.writeServerConfiguration(signal)
    const isSignalled = server.reload()
    // PostgreSQL may be slow to end the WAL receiver of the old upstream, which meanwhile confirms commits of the old primary.
    if (upstream) void endOldReceiver(this.#parts)
    if (callback === 'on_role_change') server.setRole(role)
    // A change of role is always announced, through the `Launch` if the server is still starting. Any other callback needs a reload that was sent.
    if (callback === 'on_role_change' && isStarting(server.state)) this.#currentLaunch().fireCallback(callback)
    else if (isSignalled || callback === 'on_role_change') callbacks.fire(callback, server.role)
    return 'running'
  }

  repeatHungRecovery(): void {
    this.#recoveryIdleness = repeatIfHung(this.#parts, this.#recoveryIdleness)
  }

  /** Whether `prePromote` has anything to run: the user's `pre_promote` script, or the agent's own check. */
  hasPrePromoteScript(): boolean {
    return (
      Boolean(this.#parts.config().postgresql.prePromote) || this.#parts.agent?.()?.promotionCheck.applies() === true
    )
  }

  /** Returns whether the promotion may go on. The agent's own check applies during a logical upgrade, and runs before the user's script. */
  async prePromote(signal: AbortSignal): Promise<boolean> {
    const check = this.#parts.agent?.()?.promotionCheck
    if (check?.applies() && !(await check.passes(signal))) return false
    const command = this.#parts.config().postgresql.prePromote
    if (!command) return true
    const code = await runHook(this.#parts, command, signal)
    this.#parts.log.info(`The exit code of pre_promote (\`${command}\`) is ${code}`)
    return code === 0
  }

  async promote(waitMs: number, signal: AbortSignal, newTimeline?: Timeline): Promise<'promoted' | 'failed'> {
    await this.#hooks.beforePromotion(signal)
    const outcome = await promoteServer(this.#parts, waitMs, signal, newTimeline)
    this.#parts.sql.forgetObservation()
    return outcome
  }

  /** Finds the role and the state of the server when the agent starts. */
  async adopt(signal: AbortSignal): Promise<void> {
    const { server, sql, dataDirectory } = this.#parts
    const found = await this.#factsForRole(await dataDirectory.role())
    const isAlive = server.isAlive()
    server.setRole(adoptedRole({ ...found, isAlive }))
    if (isAlive) await this.#adoptPostmaster(signal)
    if (server.state !== 'running') return
    // So far the role comes from the files. A server that accepts connections is asked, and its answer counts.
    const seen = await sql.observe(signal)
    sql.forgetObservation()
    if (seen.kind !== 'observed') return
    const answered = await this.#factsForRole(seen.observation.inRecovery ? 'replica' : 'primary')
    server.setRole(adoptedRole({ ...answered, isAlive }))
  }

  async #factsForRole(role: Role): Promise<Omit<FoundServer, 'isAlive'>> {
    const { server, dataDirectory } = this.#parts
    const standby = role === 'replica' ? server.current() : null
    return { role, wasToldToPromote: standby !== null && (await wasToldToPromote(dataDirectory.path, standby)) }
  }
}
