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
 * The interfaces (ports) through which the agent reaches its PostgreSQL, one for each subject. Their properties are cheap to read and current. Their
 * long-running methods keep to their time limits, and end early when the signal aborts. No port decides whether to start, stop or promote, because
 * `ha/` does that.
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

/** Whether this member's server runs, and which role it has in the cluster. */
export interface LocalServer {
  readonly role: Role
  /** The methods of the other ports, such as a start or a stop, change this state while they run. */
  readonly state: InstanceState
  readonly stateSince: Instant
  /** Changes the role that the cluster sees, without doing anything to the server. */
  setRole(role: Role): void
  /**
   * Derives the state from whether the postmaster runs, for a server that this agent has neither started nor stopped.
   * @param ended the state if no postmaster runs. `crashed` applies only if the server was running or starting.
   */
  syncStateWithProcess(ended: 'stopped' | 'crashed'): void
  /** Whether a postmaster of this data directory runs. The process is watched, so the answer is current even within a cycle. */
  isAlive(): boolean
  /** The server was killed, and some of its processes still hang in I/O. They serve no client, but the data directory must be left alone. */
  readonly hasKilledProcesses?: boolean
  /** The postmaster says that it was told to stop. Like a server in crash recovery, it refuses connections. */
  readonly isShuttingDown?: boolean
  /**
   * Calls back when the server exits although this agent was not stopping it.
   * @returns a function that unsubscribes
   */
  onEnded(listener: () => void): () => void
}

/** Starting, stopping and promoting the server. */
export interface ServerLifecycle {
  /** Starts the server as a primary, and leaves the recovery configuration on disk untouched. */
  startAsPrimary(request: LaunchRequest, signal: AbortSignal): Promise<StartOutcome>
  /**
   * Makes the server a standby of `upstream`, which may be `null`. It writes the recovery configuration, starts or restarts the server, or with
   * `reload` only reloads it, and fires the user's callbacks. In a pause it fails for a standby that the DBA promotes: see `unlessPromoted`.
   */
  follow(request: FollowRequest, signal: AbortSignal): Promise<StartOutcome>
  stop(request: StopRequest, signal: AbortSignal): Promise<'stopped' | 'failed'>
  restart(request: RestartRequest, signal: AbortSignal): Promise<StartOutcome>
  /** Cancels a start in progress. A postmaster that has already been launched gets SIGQUIT. */
  cancelStart(): Promise<void>
  /** Ends the wait for a server that has been launched, so that the pending start returns `starting` now. The server is not touched. */
  endStartWait(): void
  /**
   * Asks a server in the state `starting` whether it is up, and updates the state. If the server is now `running`, the callback of that start, such
   * as `on_start`, fires.
   */
  resolveStarting(signal: AbortSignal): Promise<void>
  /** Restarts a primary's crash recovery if it has made no progress during the recent calls of this method. */
  repeatHungRecovery?(): void
  hasPrePromoteScript(): boolean
  /** Runs the configured `pre_promote` script; true when there is none. */
  prePromote(signal: AbortSignal): Promise<boolean>
  /**
   * Requests promotion, sets the role `promoted`, fires `on_role_change`, waits for the end of recovery up to `waitMs`.
   * @param begins the number of the new timeline, which is at least the current one plus 1
   */
  promote(waitMs: number, signal: AbortSignal, begins?: Timeline): Promise<'promoted' | 'failed'>
}

export interface LaunchRequest {
  /** How long to wait for the start. With `null`, `pg_ctl_timeout` applies. */
  readonly timeoutMs: number | null
  readonly mayLaunch?: MayLaunch
  /** Called as soon as the postmaster process exists, long before it takes writes. */
  readonly launched?: () => void
}

/** This is asked at the last moment before the launch, because a primary must not come up if its lease has ended meanwhile. */
export type MayLaunch = () => boolean

/** A restart is a stop and a launch, so it takes options of both. */
export type RestartRequest = LaunchRequest & Pick<StopRequest, 'beforeSignal' | 'stallLimitMs'>

/** `starting` means that the wait ended while the server was still coming up. */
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
  /** Whether to run CHECKPOINT before the server is told to stop, which keeps the shutdown itself short. */
  readonly checkpoint: boolean
  /** After this time the stop escalates, up to SIGKILL. With `null` it may take any time. */
  readonly limitMs: number | null
  /** A stop that makes no progress for so long kills the server. */
  readonly stallLimitMs?: number | null
  /** In an urgent stop, the CHECKPOINT may take at most this long, and so may `before_stop`. */
  readonly checkpointLimitMs?: number
  /** The server has just failed to answer. It gets no CHECKPOINT, and is killed unless its postmaster reacts at once. */
  readonly seemsHung?: boolean
  /** The server counts as stopped as soon as no process can run again, even if some still exist: see `hasKilledProcesses`. */
  readonly untilFenced?: boolean
  /**
   * Whether the cluster takes no writes until this stop ends, in which case the archiver gets little time. The default is true for a stop with
   * `forRestart`, and false otherwise.
   */
  readonly blocksWrites?: () => boolean
  /** This is awaited just before the server is told to stop, and must end by itself. */
  readonly beforeSignal?: (signal: AbortSignal) => Promise<void>
  /** Called once, as soon as no client can write any more. */
  readonly onSafePoint?: () => Promise<void>
  /**
   * This is called once the shutdown checkpoint is written and sent, while the postmaster still runs. For as long as it returns `false`, it
   * is called again after a moment.
   */
  readonly onShutdownCheckpoint?: (positions: ShutdownPositions) => Promise<boolean>
  /** The role that `on_stop` is told. Default: the role at the end of the stop. */
  readonly callbackRole?: Role
  /** The stop is part of a restart, so the server's `state` stays `restarting` and no callback is fired. */
  readonly forRestart?: boolean
  /**
   * Set this if the caller assumes that the server is a standby. If a DBA promotes the server during a pause, the stop then fails: the server is
   * left running, or is started again as a primary if the promotion ends during the stop.
   */
  readonly unlessPromoted?: boolean
}

export type CallbackName = 'on_start' | 'on_stop' | 'on_restart' | 'on_reload' | 'on_role_change'

/** The user's callback scripts, which run when the server starts, stops or changes its role. */
export interface Callbacks {
  /** Whether any callback but `on_reload` has been fired since the agent started, even one that is not configured. */
  readonly attempted: boolean
  /** Runs the script in the background, without waiting for it. */
  fire(name: CallbackName, role: Role): void
}
