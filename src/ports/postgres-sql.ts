import type { CommitWait } from '../cluster/reports/commit-wait.ts'
import type { Instant } from '../cluster/time.ts'
import type { ArchiverFacts } from '../cluster/wal/archiving.ts'
import type { Lsn } from '../cluster/wal/lsn.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'

/** The queries and commands that the agent sends to its running server, over connections of its own. */
export interface ServerSql {
  /** The version as a number, such as 150018. It is 0 until it is known. */
  readonly serverVersion: number
  /** Queries the server once per cycle. The answer is kept until `forgetObservation`. */
  observe(signal: AbortSignal): Promise<ObservationOutcome>
  forgetObservation(): void
  /**
   * Queries the server anew on a separate connection, and leaves the cycle's observation as it is. It is for work beside the loop, such as
   * the REST server.
   */
  observeNow(signal: AbortSignal): Promise<ObservationOutcome>
  /** The timeline that a running standby replays; `null`: it cannot be found out now. */
  identifyTimeline(signal: AbortSignal): Promise<Timeline | null>
  checkpoint(signal: AbortSignal): Promise<'done' | 'failed'>
  /** The oldest open transactions, with the oldest one first; `null`: the server does not answer. */
  openTransactions(signal: AbortSignal): Promise<readonly OpenTransaction[] | null>
  /** Resumes a replay that the server has paused because its settings are lower than the primary's. One that a DBA has paused stays paused. */
  resumeReplay(signal: AbortSignal): Promise<void>
  /**
   * Terminates the sessions that block WAL replay. An archive command that has blocked it for seconds is killed too, whatever `when` says.
   * @param when with `always`, a paused replay is resumed too; otherwise no session ends if `max_standby_streaming_delay` is -1 or above
   * its default
   * @returns the process IDs of those sessions
   */
  unblockReplay(signal: AbortSignal, when: 'always' | 'unless the standby delay is raised'): Promise<readonly number[]>
  /**
   * Reads the settings that make commits safe, for `status`; `null`: the server does not answer. The method is absent where no status is asked for,
   * as in the simulator.
   */
  commitSettings?(signal: AbortSignal): Promise<CommitSettings | null>
  /** Whether a new process of the server can load the installed library of the WAL receiver. The simulator has no minor updates. */
  loadsWalReceiver?(signal: AbortSignal): Promise<boolean>
  /** Writes a little WAL without waiting for standbys, so that each standby reports a new position. */
  nudgeWal(signal: AbortSignal): Promise<void>
}

/** The settings of a server that decide whether an acknowledged commit is safe. */
export interface CommitSettings {
  readonly fsync: boolean
  readonly standbyNames: string
  /** `ALTER SYSTEM` or `the configuration`. */
  readonly standbyNamesSource?: string
  /** An agent before release 6.0 does not report this. */
  readonly commitWait?: CommitWait
  /** What makes `synchronous_commit` off or local by default, such as `ALTER ROLE app`. */
  readonly localCommitSources: readonly string[]
  /** `recovery_min_apply_delay` of a standby that has one. */
  readonly applyDelayMs?: number
}

/** A transaction of a client that has not ended. */
export interface OpenTransaction {
  readonly pid: number
  readonly user: string
  readonly application: string
  /** The state as pg_stat_activity shows it, such as `active` or `idle in transaction`. */
  readonly state: string
  readonly ageMs: number
}

/** `unreachable`: two attempts failed, or the statement was cancelled at its deadline. */
export type ObservationOutcome =
  | { readonly kind: 'observed'; readonly observation: Observation }
  | {
      readonly kind: 'unreachable'
      readonly reason: string
      /** The server has replied with this error, so it is alive. */
      readonly sqlState?: string
      /** The time limit has passed without any reply. */
      readonly silent?: boolean
    }

/** What one query of a running server shows. */
export interface Observation {
  readonly at: Instant
  readonly inRecovery: boolean
  /** The timeline of a primary; 0 in recovery. */
  readonly timeline: Timeline
  /** Flush position of a primary; 0 in recovery. */
  readonly primaryLsn: Lsn
  /** How far a primary has written in memory; 0 in recovery. If this stays ahead of the flush position for long, the disk hangs. */
  readonly insertLsn?: Lsn
  readonly receivedLsn: Lsn
  readonly replayedLsn: Lsn
  readonly replayedAt: string | null
  readonly replayPaused: boolean
  /** Replay waits for `recovery_min_apply_delay`. Until it goes on, PostgreSQL starts no new WAL receiver. */
  readonly replayDelayed?: true
  /** For how long the agent has seen this standby without a stream and without new WAL. */
  readonly withoutWalMs?: number
  /** The time is kept as PostgreSQL prints it. */
  readonly postmasterStartTime: string
  readonly walReceiver: {
    readonly status: string
    readonly slotName: string | null
    readonly timeline: Timeline | null
    readonly latestEndLsn: Lsn | null
    /** The connection string that the receiver really used. PostgreSQL has blanked out its secrets. */
    readonly conninfo?: string | null
    /** The server that sends the WAL; `null`: PostgreSQL does not show it. */
    readonly sender?: { readonly host: string; readonly port: string } | null
  } | null
  /** The server that `primary_conninfo` names; `null`: none. */
  readonly configuredSender?: { readonly host: string; readonly port: string } | null
  readonly walSenders: readonly WalSender[]
  readonly slots: readonly SlotFact[]
  /** What the commits of clients are waiting for at this moment. If it is `null` or absent, none waits. */
  readonly commitsWaitFor?: 'disk' | 'standby' | null
  readonly activity?: ServerActivity
  /** Pages that were read with a wrong checksum since the statistics were reset. Absent: none, or not known. */
  readonly checksumFailures?: number
  readonly writeLimit?: WriteLimit
  readonly synchronousStandbyNames: string
  /**
   * Why commits may not wait although `synchronous_standby_names` is set. `reload pending`: the server has run with an empty value, and its
   * checkpointer may not know of the new one yet. `unproven`: this agent has never seen the server with an empty value, so it cannot tell.
   */
  readonly syncDoubt?: 'reload pending' | 'unproven'
  /** `synchronous_standby_names` is empty, but commits may still wait, because the checkpointer may not have reloaded the setting yet. */
  readonly mayWaitWithoutNames?: true
  readonly synchronousCommit: string
  readonly hasRestoreCommand: boolean
  /** `null`: the server did not say. */
  readonly archiver?: ArchiverFacts | null
  /** When the server last read its configuration files; an opaque text that changes with each reload. */
  readonly configurationLoadedAt?: string | null
}

/** What the processes of a server are doing. */
export interface ServerActivity {
  /** How many more connections the server accepts from roles that may not use the reserved connections. */
  readonly freeConnections: number
  /** A client's session is waiting for a disk read or write. */
  readonly waitsForIo: boolean
  /** Wait event of the process that replays WAL. */
  readonly startupWait: string | null
  readonly checkpointerPid: number | null
  readonly checkpointerWait?: string | null
  /** The server's clock, in seconds, after the wait events were read. */
  readonly serverTime?: number
  /** By the server's clock, when the newest statement began whose commit waits for a standby; `null`: none waits. */
  readonly newestWaitingCommit?: number | null
  /** The same for clients on other hosts. */
  readonly newestRemoteCommit?: number | null
  /** How many transactions that have written have ended, less the agent's own. A commit that still waits for a standby has not. */
  readonly endedXids: string
  /**
   * An opaque text that changes when a client sends a statement and, from PostgreSQL 15 on, when one connects. The agent's login check is no client.
   */
  readonly clientMark: string
  /** A session waits for the lock on a table or an index. */
  readonly waitsForRelation?: true
}

/** One row of pg_stat_replication. */
export interface WalSender {
  readonly pid: number
  readonly applicationName: string
  readonly userName: string | null
  readonly clientAddr: string | null
  /** The replication slot that it holds; `null`: none. Absent: the server did not say. */
  readonly slotName?: string | null
  readonly state: string
  readonly syncState: string
  readonly syncPriority: number
  /** The time of the last reply, by the clock of the standby. */
  readonly repliedAt?: string | null
  readonly writeLsn: Lsn | null
  readonly flushLsn: Lsn | null
  /**
   * The standby has replayed exactly up to a timeline's fork point, and receives a later segment, so it may lack the WAL in between. `writeLsn` and
   * `flushLsn` are then set to the fork point.
   */
  readonly mayLackFork?: boolean
  readonly replayLsn: Lsn | null
}

/** One row of pg_replication_slots. */
export interface SlotFact {
  readonly name: string
  readonly type: 'physical' | 'logical'
  readonly database: string | null
  readonly plugin: string | null
  readonly active: boolean
  readonly restartLsn: Lsn | null
  readonly confirmedFlushLsn: Lsn | null
  readonly xmin: string | null
  readonly catalogXmin: string | null
  readonly failover: boolean
  readonly synced: boolean
  /** From PostgreSQL 13 on this is `reserved`, `extended`, `unreserved` or `lost`. */
  readonly walStatus?: string | null
}

/** Why a primary refuses writes, or soon will. `read-only` means that `default_transaction_read_only` is on for the whole server. */
export type WriteLimit = 'wraparound' | 'read-only' | 'near wraparound'

/** The position that counts as this standby's confirmation under the present `synchronous_commit`. */
export function confirmedLsn(seen: Observation, sender: WalSender): Lsn | null {
  if (seen.synchronousCommit === 'remote_apply') return sender.replayLsn
  return seen.synchronousCommit === 'remote_write' ? sender.writeLsn : sender.flushLsn
}

export const isSynchronous = ({ syncState }: WalSender): boolean => syncState === 'sync' || syncState === 'quorum'
