import { isStarting } from '../../cluster/instance.ts'
import type { DivergedWal } from '../../cluster/wal/diverged-wal.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { MISLED_REWIND, misleadsRewind } from '../../cluster/wal/misled-rewind.ts'
import { type Ancestry, controlTimeline } from '../../cluster/wal/timeline.ts'
import type { IncompleteWalMarker } from '../../cluster/wal/wal-end.ts'
import { walFolder } from '../../pg-tools/history-files.ts'
import { withBudget } from '../../ports/clock.ts'
import type {
  DivergedWalRequest,
  LastChange,
  LocalPosition,
  MeasuredWal,
  Recovery,
  RewindOutcome,
  WalMatch,
  WalQuestion,
} from '../../ports/postgres-recovery.ts'
import type { Upstream } from '../../ports/upstream.ts'
import type { ConfigurationFiles } from '../configuration/configuration-files.ts'
import type { ConnectionKeywords } from '../connection/conninfo.ts'
import { rewindUser, upstreamKeywords } from '../connection/credentials.ts'
import { UpstreamQueries } from '../connection/upstream.ts'
import type { Context } from '../context.ts'
import { C_LOCALE } from '../control-data.ts'
import {
  judgeCompletion,
  judgeFailure,
  judgeResumption,
  judgeSource,
  type RewindVerdict,
} from '../core/rewind-outcome.ts'
import { stoppedPosition } from '../core/stopped-position.ts'
import { syncData } from '../data-change/sync-data.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { DivergedWalKeeper } from '../diverged/keeper.ts'
import { errorText } from '../files.ts'
import { examineFormerPrimary } from '../former-primary/prepare-standby.ts'
import { removeEmptyLockFiles } from '../lifecycle/empty-lock-files.ts'
import type { Lifecycle } from '../lifecycle/lifecycle.ts'
import type { WatchedServer } from '../processes/watched-server.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'
import { lastErrorLine } from '../tools/command-runner.ts'
import { BEYOND_REPAIR, dataFingerprint, rewindState, rewindWork } from '../unfinished-work.ts'
import { archiveCommand, archiveSegment, readySegments } from '../wal/archive.ts'
import { readIncompleteWalFile, writeIncompleteWalFile } from '../wal/incomplete-wal-marker.ts'
import { measureByLengths, measureWal } from '../wal/measure-wal.ts'
import { ARCHIVE_FILE_MS, type ArchiveBacklog } from './backlog.ts'
import { compareWal } from './compare-wal.ts'
import { hasBegunToWrite, keepingRedoWal, runPgRewind } from './pg-rewind.ts'
import { findLastChange, shutdownCheckpointEnd, startingPosition } from './position.ts'
import { singleUserRecovery } from './single-user.ts'
import type { StartGuard } from './start-guard.ts'

export interface RecoveryParts extends Context {
  readonly server: WatchedServer
  readonly sql: SqlSessions
  readonly lifecycle: Lifecycle
  readonly dataDirectory: LocalDataDirectory
  readonly files: ConfigurationFiles
  readonly guard: StartGuard
  readonly backlog: ArchiveBacklog
}

/**
 * The steps that bring a diverged or crashed server back into the history of the leader: reading its WAL position, crash recovery, archiving its last
 * WAL, and pg_rewind. ha/ decides which to take.
 *
 * The marker of unfinished work is on disk from before pg_rewind until the rewound data are synced, so data that have
 * it may be half rewound.
 */
export class ServerRecovery extends UpstreamQueries implements Recovery {
  readonly divergedWal: DivergedWalKeeper
  readonly #parts: RecoveryParts
  #workingPgRewindPath: string | null = null

  constructor(parts: RecoveryParts) {
    super(parts)
    this.#parts = parts
    this.divergedWal = new DivergedWalKeeper(parts)
  }

  /** Decides what becomes of data that have the marker of unfinished work, and keeps them from starting. */
  get startGuard(): StartGuard {
    return this.#parts.guard
  }

  get removeOnRewindFailure(): boolean {
    return this.#parts.config().postgresql.removeOnRewindFailure
  }

  get removeOnDivergedTimelines(): boolean {
    return this.#parts.config().postgresql.removeOnDivergedTimelines
  }

  /** Why pg_rewind cannot be used on this server; `null`: it can. */
  async rewindObstacle(signal: AbortSignal): Promise<string | null> {
    const { commands, config, dataDirectory } = this.#parts
    if (!config().postgresql.useRewind) return 'use_pg_rewind is off'
    const path = commands.path('pg_rewind')
    if (this.#workingPgRewindPath !== path) {
      const help = await commands.run([path, '--help'], { signal })
      if (help.code !== 0) return `pg_rewind cannot be run: ${lastErrorLine(help) ?? help.failure ?? path}`
      this.#workingPgRewindPath = path
    }
    const control = await dataDirectory.controlData(signal)
    if (!control) {
      const result = await commands.tool('pg_controldata', [dataDirectory.path], { env: C_LOCALE, signal })
      return lastErrorLine(result) ?? 'pg_controldata finds no database'
    }
    return control.walLogHints || control.dataChecksums
      ? null
      : 'pg_rewind needs data checksums or wal_log_hints, and this server has neither'
  }

  async localPosition(signal: AbortSignal): Promise<LocalPosition | null> {
    const { dataDirectory, log, server } = this.#parts
    if (server.isAlive()) {
      const position = await this.#runningPosition(signal)
      if (position || !isStarting(server.state)) return position
      log.info('PostgreSQL accepts no connections yet, so its WAL position is read from its files')
      return startingPosition(this.#parts, signal)
    }
    return stoppedPosition(await dataDirectory.controlData(signal))
  }

  async #runningPosition(signal: AbortSignal): Promise<LocalPosition | null> {
    const { sql } = this.#parts
    sql.forgetObservation()
    const seen = await sql.observe(signal)
    if (seen.kind !== 'observed' || !seen.observation.inRecovery) return null
    const timeline = await sql.identifyTimeline(signal)
    return timeline && { timeline, lsn: seen.observation.replayedLsn, inRecovery: true }
  }

  measureWal(replayed: Lsn | null, signal: AbortSignal, means?: 'lengths'): Promise<MeasuredWal | null> {
    return means === 'lengths' ? measureByLengths(this.#parts, signal) : measureWal(this.#parts, replayed, signal)
  }

  /** Reads the marker `matriarch.incomplete`, which says that this member may lack WAL that it has confirmed. */
  readIncompleteWalMarker(): Promise<IncompleteWalMarker | null> {
    return readIncompleteWalFile(this.#parts.dataDirectory.path)
  }

  /** Writes the marker `matriarch.incomplete`; `null` removes it. */
  writeIncompleteWalMarker(marker: IncompleteWalMarker | null): Promise<void> {
    return writeIncompleteWalFile(this.#parts.dataDirectory.path, marker)
  }

  /** A relation file that a crash may have left, and whose stale pages a standby could adopt; `null`: there is none. */
  async suspectFile(signal: AbortSignal): Promise<string | null> {
    // A half-rewound directory has files of the source.
    if (await this.#parts.unfinishedMarker().read()) return null
    return (await examineFormerPrimary(this.#parts, signal)).suspects[0] ?? null
  }

  shutdownCheckpointEnd(position: LocalPosition, signal: AbortSignal): Promise<Lsn> {
    return shutdownCheckpointEnd(this.#parts, this.#parts.dataDirectory, position, signal)
  }

  lastChange(position: LocalPosition, signal: AbortSignal): Promise<LastChange | null> {
    const { commands, dataDirectory } = this.#parts
    return findLastChange(commands, dataDirectory.path, position, signal)
  }

  compareWal(upstream: Upstream, question: WalQuestion, signal: AbortSignal): Promise<WalMatch> {
    return compareWal(this.#parts, upstream, question, signal)
  }

  saveDivergedWal(request: DivergedWalRequest, signal: AbortSignal): Promise<DivergedWal | null> {
    return this.divergedWal.saveDivergedWal(request, signal)
  }

  /** Rewinds this server. An exception, such as from a file operation, only postpones the rewind: the marker decides what the next attempt does. */
  rewind(upstream: Upstream, signal: AbortSignal): Promise<RewindOutcome> {
    return this.#rewind(upstream, signal).catch((error: unknown) => ({ kind: 'postponed', reason: errorText(error) }))
  }

  /**
   * Prepares a rewind in four stages, each of which can postpone or fail it, and then runs pg_rewind:
   * 1. Stop the server.
   * 2. Check the source, and let a remote one run a checkpoint.
   * 3. Save the unarchived WAL, and run a crash recovery if one is needed.
   * 4. Rule out the two cases in which pg_rewind would leave wrong data: a suspect file, and misleading history files.
   */
  async #rewind(upstream: Upstream, signal: AbortSignal): Promise<RewindOutcome> {
    const { config, files, guard, lifecycle, server } = this.#parts
    if (server.isAlive()) {
      const stop = { mode: 'fast', checkpoint: false, limitMs: null, unlessPromoted: true } as const
      const stopped = await lifecycle.stop(stop, signal)
      if (stopped !== 'stopped') return { kind: 'postponed', reason: 'PostgreSQL is still running' }
    }
    await guard.cleanUpEarlierAgent()
    const source = upstreamKeywords(upstream, rewindUser(config()), config())
    if (!source) return { kind: 'postponed', reason: 'it has no address' }
    const answer = await this.rewindSource(upstream, signal)
    const found = judgeSource(answer, await this.#parts.dataDirectory.systemIdentifier(signal))
    if (found.kind === 'postponed') return found
    // pg_rewind may take the source's timeline from its last checkpoint, so a remote source needs one after its promotion.
    const checkpointFailure =
      upstream.kind === 'remote' ? await this.ensureCheckpointOn(upstream, found.timeline, signal) : null
    if (checkpointFailure) return { kind: 'postponed', reason: checkpointFailure }
    // pg_rewind destroys unarchived WAL. A half-rewound directory has the source's `archive_status` files instead.
    const whyUnarchived = (await this.#parts.unfinishedMarker().read())
      ? null
      : await this.#parts.backlog.beforeRewind(signal)
    if (whyUnarchived !== null) return { kind: 'postponed', reason: whyUnarchived }
    if ((await this.#needsCrashRecovery(signal)) && (await this.recoverSingleUser(signal)) === 'failed') {
      await files.configureAsStandby(upstream, signal)
      const reason = 'the crash recovery that has to precede pg_rewind failed'
      return signal.aborted ? { kind: 'postponed', reason } : { kind: 'failed', reason, sourceHealthy: true }
    }
    const suspect = await this.suspectFile(signal)
    if (suspect !== null) return { kind: 'postponed', reason: `${suspect} may be left over from a crash` }
    // The configuration is rewritten first, because a former primary's configuration has no restore_command.
    await files.configureAsStandby(upstream, signal)
    // After a PITR, the history files can make pg_rewind assume a wrong fork point and leave changes behind. This is checked again here, because the
    // source may have been restored since the histories were compared.
    if (misleadsRewind(await this.#ancestry(signal), found))
      return { kind: 'failed', reason: MISLED_REWIND, sourceHealthy: true }
    // pg_rewind deletes the replication slots too.
    await this.#parts.dataDirectory.beforeSlotsAreLost()
    return this.#runRewind(upstream, source, found.timeline, signal)
  }

  async #ancestry(signal: AbortSignal): Promise<Ancestry> {
    const { dataDirectory } = this.#parts
    const control = await dataDirectory.controlData(signal)
    const timeline = controlTimeline(control)
    return { timeline, history: (await dataDirectory.timelineHistory(timeline))?.switches ?? [] }
  }

  /**
   * Whether the server must run a crash recovery before pg_rewind. Before PostgreSQL 16, pg_rewind takes the timeline of the last checkpoint for the
   * server's timeline. Suppose that a primary crashes on its new timeline N before its first checkpoint, and restarts as a standby. A standby writes
   * no checkpoint, so pg_rewind would search timeline N-1 for WAL that is on N. The same holds for a standby that followed that primary.
   */
  async #needsCrashRecovery(signal: AbortSignal): Promise<boolean> {
    const { dataDirectory, files, unfinishedMarker } = this.#parts
    // After an earlier pg_rewind the control file describes the source.
    if ((await unfinishedMarker().read()) || (await dataDirectory.hasBackupLabel())) return false
    const control = await dataDirectory.controlData(signal)
    // A wrong minimum recovery point needs a crash recovery too, because pg_rewind reads a standby's WAL only up to that point.
    if (
      control?.clusterState === 'shut down in recovery' &&
      (await examineFormerPrimary(this.#parts, signal)).point !== 'right'
    )
      return true
    const timeline = stoppedPosition(control)?.timeline ?? 0
    return files.majorVersion < 160000 && timeline > (control?.checkpointTimeline ?? timeline)
  }

  /**
   * Runs pg_rewind under the marker of unfinished work. After a success it syncs the data and removes the marker. After a failure it finds out
   * whether the data are half rewound, and whether the source is to blame. The `judge` functions get `this` for the two `removeOn` settings.
   * @param timeline the source's timeline
   */
  async #runRewind(
    upstream: Upstream,
    source: ConnectionKeywords,
    timeline: number,
    signal: AbortSignal,
  ): Promise<RewindOutcome> {
    const { dataDirectory, files } = this.#parts
    const marker = this.#parts.unfinishedMarker()
    const earlierMarker = await marker.read()
    // An interrupted pg_rewind is run again only if its files can still be completed, and the source is still on the same timeline.
    if (earlierMarker?.kind === 'rewind') {
      const isLost = (await rewindState(dataDirectory.path, earlierMarker)) === 'lost'
      const verdict = judgeResumption({ timeline: earlierMarker.timeline, isLost }, timeline, this)
      if (verdict) return this.#applyVerdict(verdict)
    }
    const control = await dataDirectory.controlData(signal)
    const wasClean = control?.clusterState.startsWith('shut down') ?? false
    const newMarker = await rewindWork(dataDirectory.path, timeline)
    if (!earlierMarker) await marker.write(newMarker)
    const result = await keepingRedoWal(dataDirectory.path, this.#parts.log, () =>
      runPgRewind(this.#parts, { upstream, source }, files.majorVersion, signal),
    )
    if (result.code === 0) {
      const hasBackupLabel = await dataDirectory.hasBackupLabel()
      // A second pg_rewind can find nothing to do although the data are half rewound. It then leaves no `backup_label`.
      const unfinished = judgeCompletion({ wasHalfDone: earlierMarker !== null, hasBackupLabel }, this)
      if (unfinished) return this.#applyVerdict(unfinished)
      // pg_rewind has deleted the marker inside the data directory. Until the sync has succeeded, the data are marked as beyond repair: a failed
      // sync is never repeated, because Linux drops the pages that it could not write. Cancelling the sync would therefore cost a new copy.
      await marker.write(BEYOND_REPAIR)
      await syncData(this.#parts)
      await marker.remove()
      // Without a new WAL record, an idle source could keep the rewound server from becoming consistent.
      await this.forceWalRecordOn(upstream, signal)
      return { kind: 'done' }
    }
    const how = `pg_rewind ${result.failure ?? `exited with code=${result.code}`}`
    const lastOutput = lastErrorLine(result)
    const reason = lastOutput === null ? how : `${how}: ${lastOutput}`
    const changed = (await dataFingerprint(dataDirectory.path)) !== newMarker.fingerprint
    // A change of the files proves a partial rewind only after a clean shutdown. Otherwise pg_rewind may merely have run the crash recovery itself.
    const isHalfDone = earlierMarker !== null || hasBegunToWrite(result) || (changed && wasClean)
    // The data are whole, so the server may start on them again.
    if (!isHalfDone) await marker.remove()
    const { outage } = result
    const sourceState = outage
      ? ({ kind: 'outage', reason: outage } as const)
      : await this.rewindSource(upstream, signal)
    const isRewindable = (await this.rewindObstacle(signal)) === null
    return this.#applyVerdict(
      judgeFailure(
        { reason, timeline, source: sourceState, isHalfDone, isRewindable, isCancelled: signal.aborted },
        this,
      ),
    )
  }

  async #applyVerdict({ outcome, data }: RewindVerdict): Promise<RewindOutcome> {
    const { dataDirectory, guard, log, server } = this.#parts
    if (data !== 'keep')
      log.error(`${dataDirectory.path} is half rewound and cannot be used any more: ${outcome.reason}`)
    if (data === 'move aside' && (await guard.giveUpRewind(outcome.reason))) server.setRole('uninitialized')
    return outcome
  }

  /** Runs crash recovery in single-user mode, where no client can connect. */
  async recoverSingleUser(signal: AbortSignal): Promise<'done' | 'failed'> {
    try {
      await this.#parts.guard.cleanUpEarlierAgent()
      if (await this.#parts.unfinishedMarker().read())
        throw new Error('pg_rewind was cut off while it was changing the data')
      await this.#parts.files.removeRecoverySettings()
      await removeEmptyLockFiles(this.#parts, null)
      await this.#parts.server.endOrphans()
      return await singleUserRecovery(this.#parts, this.#parts.server.envToIgnoreStalePid(), signal)
    } catch (error) {
      const failure = { case: 'recovery_not_begun', error: errorText(error) } as const
      this.#parts.problems.report('cannot_start', failure, (text) => this.#parts.log.error(text))
      return 'failed'
    }
  }

  async countUnarchived(signal: AbortSignal): Promise<number> {
    const { length } = await readySegments(walFolder(this.#parts.dataDirectory.path))
    // A crash recovery in single-user mode leaves `.ready` files even if the server does not archive.
    return length > 0 && (await this.isArchiving(signal)) ? length : 0
  }

  /** Archives the WAL that the stopped server has left unarchived, or copies it out of `pg_wal` for later. */
  async archiveBacklog(signal: AbortSignal): Promise<void> {
    // A half-rewound directory has the source's `archive_status` files.
    if (!(await this.#parts.unfinishedMarker().read())) await this.#parts.backlog.archiveOrCopy(signal)
  }

  async isArchiving(signal: AbortSignal): Promise<boolean> {
    return (await archiveCommand(this.#parts, signal)) !== null
  }

  /** Archives the unfinished segment with the stopped server's last checkpoint. @returns whether that has succeeded */
  async archiveLatestCheckpoint(signal: AbortSignal): Promise<boolean> {
    const { dataDirectory, log } = this.#parts
    const segment = (await dataDirectory.controlData(signal))?.items["Latest checkpoint's REDO WAL file"]
    const command = segment === undefined ? null : await archiveCommand(this.#parts, signal)
    if (segment === undefined || command === null) return false
    const failure = await withBudget(this.#parts.clock, ARCHIVE_FILE_MS, signal, (budget) =>
      archiveSegment(this.#parts, command, segment, budget.signal),
    )
    if (failure !== null) log.error(failure)
    return failure === null
  }
}
