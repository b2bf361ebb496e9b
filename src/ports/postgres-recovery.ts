import type { DivergedWal } from '../cluster/wal/diverged-wal.ts'
import type { Lsn } from '../cluster/wal/lsn.ts'
import type { Ancestry, Timeline, TimelineSwitch } from '../cluster/wal/timeline.ts'
import type { IncompleteWalMarker, WalEnd } from '../cluster/wal/wal-end.ts'
import type { Upstream } from './upstream.ts'

/** Brings a server that has crashed or diverged back into the history of the cluster (spec postgres.md 6). */
export interface Recovery {
  /** Why pg_rewind cannot be used here, as a message for the administrator; `null`: it can. */
  rewindObstacle(signal: AbortSignal): Promise<string | null>
  /** The setting `remove_data_directory_on_rewind_failure`. */
  readonly removeOnRewindFailure: boolean
  /** The setting `remove_data_directory_on_diverged_timelines`. */
  readonly removeOnDivergedTimelines: boolean
  /** `null`: the position cannot be found out now. */
  localPosition(signal: AbortSignal): Promise<LocalPosition | null>
  /**
   * Reads `pg_wal` to its end, and changes nothing.
   * @param replayed how far a running standby is; `null`: the server is stopped
   * @param means `lengths` needs no pg_waldump, but checks no checksum, and tells only the end and its timeline
   * @returns `null`: it cannot be measured
   */
  measureWal(replayed: Lsn | null, signal: AbortSignal, means?: 'lengths'): Promise<MeasuredWal | null>
  /** Why this data directory may lack WAL that its member has confirmed; `null`: nothing suggests it. */
  readIncompleteWalMarker(): Promise<IncompleteWalMarker | null>
  /** Stores that reason as a marker with the data, so that it survives a restart of the agent. `null` removes the marker. */
  writeIncompleteWalMarker(incomplete: IncompleteWalMarker | null): Promise<void>
  /**
   * Finds a relation file that a crash of the stopped server may have left, and that no WAL mentions. Replay could adopt its stale pages, so with
   * such a file the server must neither follow a leader nor be rewound.
   */
  suspectFile(signal: AbortSignal): Promise<string | null>
  /** Keeps unfinished data from being started. An implementation leaves this out if its copies, bootstraps and rewinds cannot be interrupted. */
  readonly startGuard?: UnfinishedData
  /** End of the local shutdown checkpoint record, 0 when unreadable. */
  shutdownCheckpointEnd(position: LocalPosition, signal: AbortSignal): Promise<Lsn>
  /** The last WAL record of a stopped primary that is a real change, and not just the server's own bookkeeping; `null`: it cannot be found out. */
  lastChange(position: LocalPosition, signal: AbortSignal): Promise<LastChange | null>
  /** Asks the prospective source of a rewind whether it is a primary, and if so for its timeline and history. */
  rewindSource(upstream: Upstream, signal: AbortSignal): Promise<RewindSource>
  /** Compares the last WAL before a position, byte by byte, with the WAL that the leader has there. */
  compareWal(upstream: Upstream, question: WalQuestion, signal: AbortSignal): Promise<WalMatch>
  /** Works on a primary or a standby, and needs only the replication user. @returns a text if the server does not answer */
  historyOf(upstream: Upstream, signal: AbortSignal): Promise<ServerHistory | string>
  /** Asks the server itself, whether or not its agent runs. */
  roleOf(upstream: Upstream, signal: AbortSignal): Promise<ServerRole>
  /** Works like `roleOf`, for a server that a DBA may have worked on during a pause. A second query recognizes a PITR that is under way. */
  roleAfterPause(upstream: Upstream, signal: AbortSignal): Promise<ProbedRole>
  /**
   * Counts and saves the commits of the stopped server that the leader does not have. It ends in bounded time, and a failure is
   * part of the report. @returns `null` if there are no such commits, or they have been reported already
   */
  saveDivergedWal(request: DivergedWalRequest, signal: AbortSignal): Promise<DivergedWal | null>
  rewind(upstream: Upstream, signal: AbortSignal): Promise<RewindOutcome>
  /** Runs crash recovery in single-user mode, so that pg_rewind accepts the data. It recycles no WAL. */
  recoverSingleUser(signal: AbortSignal): Promise<'done' | 'failed'>
  /** How many finished segments wait for `archive_command`. */
  countUnarchived(signal: AbortSignal): Promise<number>
  /** Archives the segments that the stopped server has left unarchived. */
  archiveBacklog(signal: AbortSignal): Promise<void>
  /** Whether this server archives its WAL, by its configuration. */
  isArchiving(signal: AbortSignal): Promise<boolean>
  /**
   * Archives the segment with the last checkpoint of the stopped server. The server has not done so, because the segment is not full.
   * @returns whether the archive has it
   */
  archiveLatestCheckpoint(signal: AbortSignal): Promise<boolean>
}

export interface ServerHistory extends Ancestry {
  readonly systemIdentifier: string
}

/** The timeline and WAL position of the local server, for the divergence check. */
export interface LocalPosition {
  readonly timeline: Timeline
  readonly lsn: Lsn
  readonly inRecovery: boolean
}

/** What `compareWal` verifies: by their timeline histories, the local server and `leader` should have the same WAL on `timeline` up to `end`. */
export interface WalQuestion {
  readonly timeline: Timeline
  readonly end: Lsn
  readonly leader: Ancestry
}

/** `unknown`: one of the two servers does not have that WAL in `pg_wal`. */
export type WalMatch = 'same' | 'differs' | 'unknown' | 'no answer'

export interface MeasuredWal {
  readonly lsn: WalEnd
  readonly timeline: Timeline
  /** Describes the damage that keeps recovery from reaching further WAL beyond `lsn`; `null`: there is no such WAL. */
  readonly damage: string | null
  /** The end of the pages that were written without a gap. A record that a crash has torn lies between `lsn` and this. */
  readonly pagesEnd: Lsn
  /**
   * False if every snapshot of running transactions in this WAL is incomplete, because there were too many subtransactions. A standby needs a
   * complete snapshot before it accepts connections.
   */
  readonly opensAsStandby: boolean
}

export interface DivergedWalRequest {
  readonly leader: Upstream
  /** The operation that is about to discard the WAL, such as `pg_rewind`. */
  readonly by: string
  /** The LSN at which the divergence check found that this member's WAL forks from the leader's. It is used if the leader no longer answers. */
  readonly knownFork: Lsn | null
  /** This member and the leader have different histories under the same timeline ID. */
  readonly numberUsedTwice: boolean
  /**
   * No divergence is known, but a standby may have received WAL beyond the leader's fork without replaying it. That WAL is saved only if the fork is
   * not before the position in the standby's control file.
   */
  readonly isUnreplayed?: true
}

export interface LastChange {
  readonly begin: Lsn
  /** Where the next record begins. */
  readonly end: Lsn
}

/** What the prospective source of a rewind answers to this member. */
export type RewindSource =
  /** `refused`: the server answers, but refuses this member's login. `answered`: PostgreSQL has sent an error, or said only that it is a primary. */
  | {
      readonly kind: 'unreachable'
      readonly reason: string
      readonly refused?: true
      readonly answered?: 'with an error' | 'as a primary'
    }
  | { readonly kind: 'in-recovery' }
  | {
      readonly kind: 'primary'
      /** This is absent if the server did not report it. */
      readonly systemIdentifier?: string
      readonly timeline: Timeline
      /** The position up to which its WAL is flushed. */
      readonly lsn: Lsn
      readonly history: readonly TimelineSwitch[]
    }

/** What a server answers about itself. `not-running`: no process listens at its address. `unknown`: it does not answer, or refuses to say. */
export type ServerRole = 'primary' | 'standby' | 'not-running' | 'unknown'

/** `restoring`: the server is in an archive recovery, as for a PITR, at whose end it opens for writes by itself. */
export type ProbedRole = ServerRole | 'restoring'

export type RewindOutcome =
  | { readonly kind: 'done' }
  /** The rewind was not tried, because the source is not ready or PostgreSQL still runs. The next cycle tries again. */
  | { readonly kind: 'postponed'; readonly reason: string }
  /**
   * `isFinal`: the source was lost, and pg_rewind has left data that a second run will not accept. The agent blames a failure on this member's
   * data only in that case, or if `sourceHealthy` is true.
   */
  | { readonly kind: 'failed'; readonly reason: string; readonly sourceHealthy: boolean; readonly isFinal?: true }

/**
 * Where this member could get new data now. `leader`: a leader of the same database answers. `backup`: a replica method needs no
 * leader. `hands off`: nothing may be replaced, as in a pause.
 */
export type NewDataSource = 'leader' | 'backup' | 'none' | 'hands off'

/** `setup`: a bootstrap has made a database, and has not finished its roles and `post_bootstrap`. */
export type MarkedWork = 'copy' | 'rewind' | 'setup'

/** The marker of a copy, a bootstrap or a rewind that was interrupted. */
export interface UnfinishedData {
  isMarked(): Promise<boolean>
  /** pg_rewind has changed files and has not finished, whatever the control file says. */
  isHalfRewound(): Promise<boolean>
  /** Moves half-rewound data aside, to make room for a copy. @returns false if the data stay, in which case a problem says why */
  giveUpRewind(because: string): Promise<boolean>
  /**
   * Cleans up after interrupted work. It removes a marker that no longer applies to the data, or removes the unfinished data if `replacements`
   * offers a source for new ones.
   * @returns the interrupted work whose marker still keeps the server from starting, or `null` if the cycle may go on
   */
  cleanUp(replacements: NewDataSource): Promise<MarkedWork | null>
}
