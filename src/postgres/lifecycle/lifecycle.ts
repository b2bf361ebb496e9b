import { isStarting, type Role } from '../../cluster/instance.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type {
  FollowRequest,
  LaunchRequest,
  RestartRequest,
  ServerLifecycle,
  StartOutcome,
  StopRequest,
} from '../../ports/postgres.ts'
import { planTurn, type Turn } from '../core/turn.ts'
import { errorText } from '../files.ts'
import { signalProcess } from '../processes/process-table.ts'
import { awaitLoweredMinima } from './lowered-minima.ts'
import { endOldReceiver } from './old-receiver.ts'
import { promoteServer } from './promote.ts'
import { wasToldToPromote } from './promotion-note.ts'
import {
  cannotStart,
  type Launch,
  type LifecycleParts,
  resolveStarting,
  runHook,
  type ServerStart,
  type Startup,
  startServer,
} from './start.ts'
import { stopServer } from './stop.ts'

/** The steps that other parts add to a start and a promotion. `createPorts` in postgres.ts names them. */
export interface LifecycleHooks {
  /** Before a stopped server starts as a standby. */
  beforeFollowing(signal: AbortSignal): Promise<void>
  /** Before each start, also that of a restart. */
  beforeStart(signal: AbortSignal): Promise<void>
  beforePromotion(signal: AbortSignal): Promise<void>
}

/** Starts, stops and promotes the server of this member. */
export class Lifecycle implements ServerLifecycle {
  readonly #parts: LifecycleParts
  readonly #hooks: LifecycleHooks
  readonly #startup: Startup = { pending: null }
  /** The start, or the start half of a restart, that is on its way. */
  #launch: Launch | null = null

  constructor(parts: LifecycleParts, hooks: LifecycleHooks) {
    this.#hooks = hooks
    this.#parts = parts
  }

  startAsPrimary(request: LaunchRequest, signal: AbortSignal): Promise<StartOutcome> {
    return this.start({ ...request, role: 'primary', callback: true }, signal)
  }

  async start(request: ServerStart, signal: AbortSignal): Promise<StartOutcome> {
    if (this.#parts.server.hasKilledProcesses) return 'failed'
    return this.#launching((launch) => this.#start(request, launch, signal))
  }

  async #start(request: ServerStart, launch: Launch, signal: AbortSignal): Promise<StartOutcome> {
    await this.#hooks.beforeStart(signal)
    return startServer(this.#parts, this.#startup, request, launch, signal)
  }

  async stop(request: StopRequest, signal: AbortSignal): Promise<'stopped' | 'failed'> {
    this.#parts.sql.forgetObservation()
    return stopServer(this.#parts, request, signal)
  }

  /** Stops (fast, with checkpoint) and starts with new files. @param request `callback: false`: none is fired */
  async restart(
    { callback = true, ...request }: RestartRequest & { readonly callback?: boolean },
    signal: AbortSignal,
  ): Promise<StartOutcome> {
    const { server, files } = this.#parts
    if (server.role === 'replica') await awaitLoweredMinima(files.pendingRestart, this.#parts, signal)
    return this.#restart({ ...request, callback, needsReason: true }, signal)
  }

  /** @param request its `callback` is `on_restart` */
  async #restart(
    { beforeSignal, stallLimitMs = null, ...request }: ServerStart & RestartRequest,
    signal: AbortSignal,
  ): Promise<StartOutcome> {
    const { server } = this.#parts
    return this.#launching(async (launch) => {
      server.enters('restarting')
      if (request.callback) this.#startup.pending = 'on_restart'
      const hook = beforeSignal ? { beforeSignal } : {}
      const stopped = await this.stop(
        { mode: 'fast', checkpoint: true, limitMs: null, stallLimitMs, forRestart: true, ...hook },
        signal,
      )
      const outcome =
        stopped === 'stopped' && !launch.cancelled
          ? await this.#start({ ...request, callback: false }, launch, signal)
          : 'failed'
      if (outcome === 'failed') server.enters('restart failed')
      return outcome
    })
  }

  async #launching(work: (launch: Launch) => Promise<StartOutcome>): Promise<StartOutcome> {
    const launch: Launch = { since: this.#parts.clock.now(), cancelled: false, postmaster: null }
    this.#launch = launch
    try {
      return await work(launch)
    } finally {
      if (this.#launch === launch) this.#launch = null
    }
  }

  /** A launch that has not happened will not; one that has is ended at once. */
  async cancelStart(): Promise<void> {
    const launch = this.#launch
    const { server } = this.#parts
    if (!launch) return
    launch.cancelled = true
    if (!launch.postmaster || server.state === 'running') return
    signalProcess(launch.postmaster.pid, 'SIGQUIT')
    await server.waitForEnd(launch.postmaster, server.life)
  }

  endStartWait(): void {
    if (this.#launch?.postmaster) this.#launch.isWaitOver = true
  }

  async resolveStarting(signal: AbortSignal): Promise<void> {
    await resolveStarting(this.#parts, this.#startup, signal)
  }

  async follow(request: FollowRequest, signal: AbortSignal): Promise<StartOutcome> {
    const { server, files, callbacks, log } = this.#parts
    if (!server.isAlive()) await this.#hooks.beforeFollowing(signal)
    try {
      await files.putRecoverySettings(request.upstream, signal)
    } catch (error) {
      log.error(`The recovery settings cannot be written: ${errorText(error)}`)
      if (!server.isAlive()) cannotStart(this.#parts, errorText(error))
      return 'failed'
    }
    const turn = planTurn({ isAlive: server.isAlive(), role: server.role, isRoleKnown: callbacks.attempted }, request)
    if (turn.callback === 'on_role_change') this.#startup.pending = 'silent'
    return turn.means === 'reload'
      ? this.#turnByReload(turn, request, signal)
      : this.#turnByLaunch(turn, request, signal)
  }

  /** A new role is announced at the first launch, because a standby may take long to open and its clients must move now. */
  #turnByLaunch({ means, callback }: Turn, following: FollowRequest, signal: AbortSignal): Promise<StartOutcome> {
    const { role, timeoutMs } = following
    const isAtLaunch = callback === 'on_role_change'
    let launches = 0
    const launched = (): void => {
      if (isAtLaunch && ++launches === 1) this.#parts.callbacks.fire(callback, role)
    }
    const start = { role, timeoutMs, callback: !isAtLaunch, launched, following }
    return means === 'start' ? this.start(start, signal) : this.#restart(start, signal)
  }

  async #turnByReload({ callback }: Turn, { role, upstream }: FollowRequest, signal: AbortSignal): Promise<'running'> {
    const { server, files, callbacks } = this.#parts
    if (!isStarting(server.state)) this.#startup.pending = null
    await files.writeServerConfiguration(signal)
    const isSignalled = server.reload()
    if (upstream) void endOldReceiver(this.#parts)
    if (callback === 'on_role_change') server.becomes(role)
    if (isSignalled || callback === 'on_role_change') callbacks.fire(callback, server.role)
    return 'running'
  }

  hasPrePromoteScript(): boolean {
    return (
      Boolean(this.#parts.config().postgresql.prePromote) || this.#parts.agent?.()?.promotionCheck.applies() === true
    )
  }

  async prePromote(signal: AbortSignal): Promise<boolean> {
    const check = this.#parts.agent?.()?.promotionCheck
    if (check?.applies() && !(await check.passes(signal))) return false
    const command = this.#parts.config().postgresql.prePromote
    if (!command) return true
    const code = await runHook(this.#parts, command, signal)
    this.#parts.log.info(`pre_promote script \`${command}\` exited with ${code}`)
    return code === 0
  }

  async promote(waitMs: number, signal: AbortSignal, begins?: Timeline): Promise<'promoted' | 'failed'> {
    await this.#hooks.beforePromotion(signal)
    const outcome = await promoteServer(this.#parts, waitMs, signal, begins)
    this.#parts.sql.forgetObservation()
    return outcome
  }

  /** A primary that a new agent finds stopped counts as demoted, because another member may have been promoted meanwhile. */
  async adopt(signal: AbortSignal): Promise<void> {
    const { server, sql, dataDirectory } = this.#parts
    const found = await dataDirectory.role()
    // A server that is being promoted may not answer, and must not be taken for a replica.
    server.becomes(found === 'replica' ? await this.#roleInRecovery() : found)
    if (server.isAlive()) {
      server.enters('starting')
      await this.resolveStarting(signal)
    } else if (server.role === 'primary') server.becomes('demoted')
    if (server.state !== 'running') return
    const seen = await sql.observe(signal)
    sql.forgetObservation()
    if (seen.kind === 'observed') server.becomes(seen.observation.inRecovery ? await this.#roleInRecovery() : 'primary')
  }

  async #roleInRecovery(): Promise<Role> {
    const { server, dataDirectory } = this.#parts
    const running = server.current()
    return running && (await wasToldToPromote(dataDirectory.path, running)) ? 'promoted' : 'replica'
  }
}
