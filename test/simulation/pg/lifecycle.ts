import { isStarting, type Role } from '../../../src/cluster/instance.ts'
import { elapsedMs, type Instant } from '../../../src/cluster/time.ts'
import { type Timeline, UNKNOWN_TIMELINE } from '../../../src/cluster/wal/timeline.ts'
import type {
  FollowRequest,
  LaunchRequest,
  MayLaunch,
  RestartRequest,
  ServerLifecycle,
  StartOutcome,
  StopRequest,
} from '../../../src/ports/postgres.ts'
import { planTurn } from '../../../src/postgres/core/turn.ts'
import type { SimCallbacks, SimLocalServer } from './adapter.ts'
import { type Local, pause, upstreamHost, usesSlot } from './context.ts'
import type { ManagedNames } from './managed-names.ts'
import { stepForDamaged } from './marked-data.ts'
import { isReady, promoteServer, reloadServer, startServer, stopServer } from './running.ts'
import type { SimSql } from './sql.ts'

interface Launch {
  cancelled: boolean
  isWaitOver: boolean
  readonly mayLaunch: MayLaunch
}

interface Others {
  readonly postgres: SimLocalServer
  readonly sql: SimSql
  readonly callbacks: SimCallbacks
  readonly names: ManagedNames
}

/** Starts, stops and promotes a virtual server. */
export class SimLifecycle implements ServerLifecycle {
  readonly #local: Local
  readonly #postgres: SimLocalServer
  readonly #sql: SimSql
  readonly #callbacks: SimCallbacks
  readonly #names: ManagedNames
  #launch: Launch | null = null
  #refusedSince: Instant | null = null

  constructor(local: Local, { postgres, sql, callbacks, names }: Others) {
    this.#local = local
    this.#postgres = postgres
    this.#sql = sql
    this.#names = names
    this.#callbacks = callbacks
  }

  startAsPrimary(request: LaunchRequest, signal: AbortSignal): Promise<StartOutcome> {
    return this.start(request, signal)
  }

  async follow(request: FollowRequest, signal: AbortSignal): Promise<StartOutcome> {
    const { server } = this.#local
    const { files } = server
    if (!files || this.#isUnfinished(request.upstream !== null)) return 'failed'
    const { means } = planTurn(
      { isAlive: server.postmaster !== null, role: this.#postgres.role, isRoleKnown: this.#callbacks.attempted },
      request,
    )
    files.standbySignal = files.standbySignal || means !== 'reload'
    files.upstream = upstreamHost(request.upstream)
    files.usesSlot = usesSlot(request.upstream)
    this.#postgres.becomes(request.role)
    if (server.postmaster?.inRecovery !== false && !server.postmaster?.isPromoting) this.#names.chosen = undefined
    if (means === 'reload') {
      this.#names.write(request.role, 'takeover')
      reloadServer(this.#local)
      this.#callbacks.fire()
      return 'running'
    }
    if (means === 'restart') {
      this.#postgres.enters('restarting')
      const stop: StopRequest = { mode: 'fast', checkpoint: false, limitMs: null, forRestart: true }
      if (!(await stopServer(this.#local, stop, signal))) return 'failed'
    }
    files.standbySignal = true
    const outcome = await this.start(request, signal)
    if (outcome !== 'failed') this.#callbacks.fire()
    return outcome
  }

  async stop(request: StopRequest, signal: AbortSignal): Promise<'stopped' | 'failed'> {
    if (this.#postgres.isAlive() && !request.forRestart) this.#postgres.enters('stopping')
    const stopped = await stopServer(this.#local, request, signal)
    if (!request.forRestart) this.#postgres.enters(stopped ? 'stopped' : 'stop failed')
    return stopped ? 'stopped' : 'failed'
  }

  async restart(
    { beforeSignal, stallLimitMs = null, ...request }: RestartRequest,
    signal: AbortSignal,
  ): Promise<StartOutcome> {
    const launch = newLaunch(request)
    this.#launch = launch
    this.#postgres.enters('restarting')
    const hook = beforeSignal ? { beforeSignal } : {}
    const stop: StopRequest = { mode: 'fast', checkpoint: true, limitMs: null, stallLimitMs, forRestart: true, ...hook }
    if (!(await stopServer(this.#local, stop, signal)) || launch.cancelled) return 'failed'
    this.#takeRoleOfFiles()
    return this.start(request, signal, launch)
  }

  async cancelStart(): Promise<void> {
    if (this.#launch) this.#launch.cancelled = true
    const { postmaster } = this.#local.server
    if (postmaster?.phase === 'starting') postmaster.stop('immediate')
    await pause(this.#local, 5, new AbortController().signal)
  }

  endStartWait(): void {
    if (this.#launch) this.#launch.isWaitOver = true
    this.#local.server.changed()
  }

  async resolveStarting(signal: AbortSignal): Promise<void> {
    const postgres = this.#postgres
    if (!isStarting(postgres.state)) return
    const answer = await isReady(this.#local, signal)
    if (answer === 'accepting') {
      postgres.enters('running')
      const seen = await this.#sql.observe(signal)
      if (postgres.role !== 'uninitialized' && this.#callbacks.attempted) return
      if (seen.kind === 'observed' && !seen.observation.inRecovery) postgres.becomes('primary')
      else if (postgres.role !== 'standby_leader' && postgres.role !== 'promoted') postgres.becomes('replica')
    } else if (!postgres.isAlive()) postgres.enters('start failed')
  }

  hasPrePromoteScript(): boolean {
    const { ms, passes } = this.#local.server.prePromote
    return ms > 1 || !passes
  }

  async prePromote(signal: AbortSignal): Promise<boolean> {
    const { ms, passes } = this.#local.server.prePromote
    await pause(this.#local, ms, signal)
    return passes
  }

  async promote(waitMs: number, signal: AbortSignal, begins?: Timeline): Promise<'promoted' | 'failed'> {
    if (!this.#postgres.isAlive()) return 'failed'
    this.#postgres.becomes('promoted')
    this.#callbacks.fire()
    const promoted = await promoteServer(this.#local, waitMs, signal, begins ?? UNKNOWN_TIMELINE)
    if (promoted) this.#postgres.becomes('primary')
    return promoted ? 'promoted' : 'failed'
  }

  async start(request: LaunchRequest, signal: AbortSignal, launch = newLaunch(request)): Promise<StartOutcome> {
    this.#launch = launch
    this.#postgres.enters('starting')
    await pause(this.#local, 10, signal)
    if (launch.cancelled || signal.aborted || !launch.mayLaunch() || this.#isUnfinished(false)) {
      this.#postgres.enters('start failed')
      return 'failed'
    }
    this.#names.write(this.#postgres.role, 'start')
    const outcome = await startServer(this.#local, request.timeoutMs, signal, () => launch.isWaitOver)
    if (outcome === 'running') {
      this.#postgres.enters('running')
      if (!this.#local.server.postmaster?.inRecovery) this.#postgres.becomes('primary')
    }
    if (outcome === 'failed') this.#postgres.enters('start failed')
    return outcome
  }

  /** A promotion that was under way is forgotten: the server comes up as the standby that its files make it. */
  #takeRoleOfFiles(): void {
    const found: Role = this.#local.server.files?.standbySignal ? 'replica' : 'primary'
    if (found !== 'replica' || this.#postgres.role !== 'standby_leader') this.#postgres.becomes(found)
  }

  #isUnfinished(following: boolean): boolean {
    const { server, clock } = this.#local
    if (!server.files?.damaged) {
      this.#refusedSince = null
      return false
    }
    this.#refusedSince ??= clock.now()
    const step = stepForDamaged(server, following ? 'leader' : 'hands off', elapsedMs(this.#refusedSince, clock.now()))
    if (step === 'move aside') server.files = null
    return step !== 'forget the marker'
  }
}

function newLaunch({ mayLaunch = () => true }: Pick<LaunchRequest, 'mayLaunch'>): Launch {
  return { cancelled: false, isWaitOver: false, mayLaunch }
}
