import type { InstanceState, Role } from '../cluster/instance.ts'
import type { Instant } from '../cluster/time.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'
import type { Bootstrap, Copies, DataDirectory, ShutdownPositions } from './postgres-data.ts'
import type { ServerProbes } from './postgres-probes.ts'
import type { Recovery } from './postgres-recovery.ts'
import type { ReplicationSlots, ServerConfiguration } from './postgres-settings.ts'
import type { ServerSql } from './postgres-sql.ts'
import type { StandbyRole, Upstream } from './upstream.ts'

/**
 * PostgreSQL beside the agent, a port for each subject. Facts are cheap and truthful; procedures take as long as they must
 * within their limit and end early when the signal aborts. Nothing here decides: whether to start, stop or promote is
 * the business of `ha/`.
 */
export interface PostgresPorts {
  readonly postgres: LocalServer
  readonly lifecycle: ServerLifecycle
  readonly sql: ServerSql
  readonly probes: ServerProbes
  readonly callbacks: Callbacks
  readonly dataDirectory: DataDirectory
  readonly bootstrap: Bootstrap
  readonly copies: Copies
  readonly recovery: Recovery
  readonly slots: ReplicationSlots
  readonly configuration: ServerConfiguration
}

/** Whether the server of this member lives, and what it is to the cluster. */
export interface LocalServer {
  readonly role: Role
  /** Moved by the procedures of the other ports while they run. */
  readonly state: InstanceState
  readonly stateSince: Instant
  /** The cluster sees it in another role from now on, without anything being done to it. */
  becomes(role: Role): void
  /**
   * Takes the state from whether it lives: nobody here has started or ended it.
   * @param ended what it is where it does not; it can only have `crashed` if it was running or starting
   */
  settle(ended: 'stopped' | 'crashed'): void
  /** Whether a postmaster of this data directory lives. Watched, not guessed: also right within a cycle. */
  isAlive(): boolean
  /** It was killed, and some of its processes still hang in I/O. They serve no client; the data directory must be left alone. */
  readonly hasKilledProcesses?: boolean
  /** The postmaster says that it was told to stop. Like one in crash recovery, it refuses connections. */
  readonly isShuttingDown?: boolean
  /** Calls back when a server ended that nobody here was stopping. @returns what ends that */
  onEnded(listener: () => void): () => void
}

/** Starting, stopping and promoting the server. */
export interface ServerLifecycle {
  /** Starts with the recovery configuration on disk untouched, as primary. */
  startAsPrimary(request: LaunchRequest, signal: AbortSignal): Promise<StartOutcome>
  /**
   * Makes it follow `upstream` (or nobody): writes recovery configuration, then starts it, restarts it, or with
   * `reload` only reloads it. Fires the callbacks of spec postgres.md 9.1. In a pause it fails for a standby that
   * the DBA promotes: see `unlessPromoted`.
   */
  follow(request: FollowRequest, signal: AbortSignal): Promise<StartOutcome>
  stop(request: StopRequest, signal: AbortSignal): Promise<'stopped' | 'failed'>
  restart(request: RestartRequest, signal: AbortSignal): Promise<StartOutcome>
  /** Ends a start that is on its way: forgets a launch that has not happened, SIGQUITs one that has. */
  cancelStart(): Promise<void>
  /** Makes the start that waits for a launched server return `starting` now. The server is not touched. */
  endStartWait(): void
  /** Ends the state `starting` by asking the server; fires the pending callback when it became `running`. */
  resolveStarting(signal: AbortSignal): Promise<void>
  hasPrePromoteScript(): boolean
  /** Runs the configured `pre_promote` script; true when there is none. */
  prePromote(signal: AbortSignal): Promise<boolean>
  /**
   * Requests promotion, sets the role `promoted`, fires `on_role_change`, waits for the end of recovery up to `waitMs`.
   * @param begins the number of the timeline that begins: at least the next one
   */
  promote(waitMs: number, signal: AbortSignal, begins?: Timeline): Promise<'promoted' | 'failed'>
}

export interface LaunchRequest {
  /** How long to wait for it; `null`: `pg_ctl_timeout`. */
  readonly timeoutMs: number | null
  readonly mayLaunch?: MayLaunch
  /** Called as soon as there is a process, long before it takes writes. */
  readonly launched?: () => void
}

/** Asked at the last moment before there is a process: a primary must not come up when its lease has ended meanwhile. */
export type MayLaunch = () => boolean

export type RestartRequest = LaunchRequest & Pick<StopRequest, 'beforeSignal' | 'stallLimitMs'>

/** `starting`: the time was over before it was decided, the server is still coming up. */
export type StartOutcome = 'running' | 'starting' | 'failed'

export interface FollowRequest {
  readonly upstream: Upstream | null
  readonly role: StandbyRole
  readonly timeoutMs: number | null
  /** Only rewrite the configuration and reload the running server. */
  readonly reload: boolean
}

export type StopMode = 'smart' | 'fast' | 'immediate'

export interface StopRequest {
  readonly mode: StopMode
  /** A CHECKPOINT before the signal keeps the shutdown itself short. */
  readonly checkpoint: boolean
  /** `null`: wait as long as it takes. After the limit the stop is made harder, up to SIGKILL. */
  readonly limitMs: number | null
  /** A stop that makes no progress for so long kills the server. */
  readonly stallLimitMs?: number | null
  /** For an urgent stop: the most that the CHECKPOINT may take, and `before_stop` too. */
  readonly checkpointLimitMs?: number
  /** It has just failed to answer: no CHECKPOINT, and it is killed unless its postmaster reacts at once. */
  readonly seemsHung?: boolean
  /** It counts as stopped as soon as no process can run again, even if some still exist: see `hasKilledProcesses`. */
  readonly untilFenced?: boolean
  /** Whether the cluster takes no writes until this stop ends: then the archiver gets little time. Default: `forRestart`. */
  readonly blocksWrites?: () => boolean
  /** Awaited just before the server is told to stop; it must end by itself. */
  readonly beforeSignal?: (signal: AbortSignal) => Promise<void>
  /** Called once, as soon as no client can write any more. */
  readonly onSafePoint?: () => Promise<void>
  /**
   * Called while the postmaster still lives but its shutdown checkpoint is written and sent; again after
   * a moment while it answers `false`.
   */
  readonly onShutdownCheckpoint?: (positions: ShutdownPositions) => Promise<boolean>
  /** The role that `on_stop` is told. Default: the role at the end of the stop. */
  readonly callbackRole?: Role
  /** A restart: the state stays `restarting`, no callback is fired. */
  readonly forRestart?: boolean
  /**
   * The caller takes the server for a standby. In a pause the stop fails if the DBA promotes that server: it is left running, or
   * started again as a primary if the promotion ends during the stop.
   */
  readonly unlessPromoted?: boolean
}

export type CallbackName = 'on_start' | 'on_stop' | 'on_restart' | 'on_reload' | 'on_role_change'

/** The operator's scripts for changes of the server (spec postgres.md 9). */
export interface Callbacks {
  /** Whether one was tried since the agent started, configured or not. `on_reload` does not count. */
  readonly attempted: boolean
  /** Runs it beside the agent; nobody waits for it. */
  fire(name: CallbackName, role: Role): void
}
