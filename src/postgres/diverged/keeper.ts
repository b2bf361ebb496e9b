import { join } from 'node:path'
import { abridged, type DivergedWal } from '../../cluster/wal/diverged-wal.ts'
import { type Lsn, printLsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { type Ancestry, type Timeline, timelineHex, UNKNOWN_TIMELINE } from '../../cluster/wal/timeline.ts'
import type { ControlData } from '../../ports/postgres-data.ts'
import type { DivergedWalRequest } from '../../ports/postgres-recovery.ts'
import { UpstreamQueries } from '../connection/upstream.ts'
import type { Context } from '../context.ts'
import type { LocalDataDirectory } from '../data-directory.ts'
import { errorCode, errorText } from '../files.ts'
import { forkPoint, isUndoneByPitr } from '../wal/fork.ts'
import { type LocalWal, readLocalWal, runsFrom } from '../wal/local-wal.ts'
import type { SegmentRun } from '../wal/waldump.ts'
import { SavedWal, type WalFiles } from './saved-wal.ts'
import { scanWal } from './scan.ts'
import { namedTables } from './table-names.ts'

const TABLES_IN_REPORT = 1000
const NO_FILES: WalFiles = { path: '', segmentBytes: 0, segments: [], historyFiles: [] }

interface KeeperParts extends Context {
  readonly dataDirectory: LocalDataDirectory
}

interface Job extends DivergedWalRequest {
  readonly control: ControlData | null
  readonly signal: AbortSignal
}

interface Examined {
  readonly report: DivergedWal
  readonly files: WalFiles
}

/**
 * A former primary may have commits that the new leader never got, and a rewind or a new copy destroys them. Before that, this class finds the fork
 * point, counts the commits after it, and saves their WAL with a report in `diverged_wal.dir`.
 */
export class DivergedWalKeeper {
  readonly saved: SavedWal
  readonly #parts: KeeperParts
  /** The last divergence that was handled. It prevents repeated work, because a postponed rewind asks again in every cycle. */
  #lastHandled = ''

  constructor(parts: KeeperParts) {
    this.#parts = parts
    this.saved = new SavedWal(parts)
  }

  /** The server must be stopped. @returns the report; `null`: no commit is lost, this divergence was handled before, or the signal aborted */
  async saveDivergedWal(request: DivergedWalRequest, signal: AbortSignal): Promise<DivergedWal | null> {
    const job = { ...request, control: await this.#parts.dataDirectory.controlData(signal), signal }
    const found = await this.#examine(job).catch((error: unknown): Examined | null => {
      // A data directory without a control file and without its WAL files has nothing to save. Any other error goes into the report.
      if (!job.control && errorCode(error) === 'ENOENT') return null
      const emptyReport = this.#emptyReport(job, job.control?.checkpointTimeline ?? UNKNOWN_TIMELINE, null)
      return this.#markIfNew(emptyReport)
        ? { report: { ...emptyReport, read_error: errorText(error) }, files: NO_FILES }
        : null
    })
    const noSegmentError =
      found?.files.segments.length === 0 ? { save_error: 'pg_wal has no readable segment of it' } : {}
    const report =
      found && !signal.aborted
        ? await this.saved.save({ ...found.report, ...noSegmentError }, found.files, signal)
        : null
    if (signal.aborted) this.#lastHandled = ''
    return report && abridged(report)
  }

  /** Finds the fork point, and what was committed after it. Returns `null` if there is nothing to save. */
  async #examine(job: Job): Promise<Examined | null> {
    const { dataDirectory, unfinishedMarker } = this.#parts
    // After an unfinished rewind or copy, pg_wal has the leader's files. The member's own were saved before that work.
    if (await unfinishedMarker().read()) return null
    const wal = await readLocalWal(dataDirectory, job.control)
    if (!wal) return null
    const answer = await new UpstreamQueries(this.#parts).historyOf(job.leader, job.signal)
    const leaderHistory = typeof answer === 'string' ? null : answer
    // No divergence is known, but a standby may have received WAL beyond the fork point without replaying it. Such WAL begins at or after the
    // position that the control file shows as replayed (`knownEnd`), so an earlier fork point is not examined here.
    if (job.isUnreplayed) {
      const unreplayedFork =
        leaderHistory && (wal.timeline === 1 || wal.history.length > 0) ? forkPoint(wal, leaderHistory) : null
      return unreplayedFork && unreplayedFork >= wal.knownEnd
        ? this.#afterFork(job, wal, unreplayedFork, leaderHistory)
        : null
    }
    // Without the local history file, the fork point is known only if the divergence check has found it (`knownFork`). Nothing is then saved if the
    // leader is on the same timeline, unless the two have different histories under that timeline ID (`numberUsedTwice`).
    if (wal.timeline > 1 && wal.history.length === 0 && !job.knownFork)
      return wal.timeline === leaderHistory?.timeline && !job.numberUsedTwice
        ? null
        : this.#withoutFork(job, wal, `the history file of timeline ${wal.timeline} is missing`)
    const fork = (leaderHistory && forkPoint(wal, leaderHistory)) || job.knownFork
    if (fork) return this.#afterFork(job, wal, fork, leaderHistory)
    if (typeof answer === 'string') return this.#withoutFork(job, wal, `the leader cannot be asked: ${answer}`)
    return job.numberUsedTwice ? this.#withoutFork(job, wal, 'the leader has the same timeline history') : null
  }

  /**
   * Counts the commits and prepared transactions after the fork point. `leader` is the leader's timeline history, if it is known. Returns `null` if
   * there are none, or if this divergence was handled before.
   */
  async #afterFork(job: Job, wal: LocalWal, fork: Lsn, leader: Ancestry | null): Promise<Examined | null> {
    const { log } = this.#parts
    const emptyReport = this.#emptyReport(job, wal.timeline, fork)
    if (!this.#markIfNew(emptyReport)) return null
    log.info(`Looking for commits in the local WAL after the fork point ${printLsn(fork)}`)
    const runs = runsFrom(wal, fork)
    const { tally, error } = await scanWal(this.#parts, { wal, fork, runs }, job.signal)
    if (tally.commits + tally.prepared.size === 0 && error === null) {
      log.info('The local WAL has no commit that the leader lacks')
      return null
    }
    const { lastCommitAt } = tally
    // Commits that a PITR has discarded on purpose are marked. The leader's timeline history shows such a PITR, even in a standby cluster. The mark
    // needs the time of the last commit, so it is set only if all WAL could be read.
    const isUndone = leader && error === null && lastCommitAt !== null && isUndoneByPitr(leader, fork, lastCommitAt)
    const report: DivergedWal = {
      ...emptyReport,
      commits: tally.commits,
      prepared: tally.prepared.size,
      first_commit_at: tally.firstCommitAt,
      last_commit_at: lastCommitAt,
      tables: await namedTables(this.#parts, job.leader, tally, job.signal),
      read_error: error,
      ...(isUndone && { undone_by_pitr: true }),
    }
    // Segments are saved in this order until the size limit is reached. The oldest come first, because WAL can be replayed only from the fork point
    // on.
    return { report: abridged(report, TABLES_IN_REPORT), files: { ...wal, segments: namesIn(runs) } }
  }

  /** Without a fork point no commits can be counted. The newest segments are saved first, because they have diverged if any have. */
  #withoutFork(job: Job, wal: LocalWal, reason: string): Examined | null {
    const report = {
      ...this.#emptyReport(job, wal.timeline, null),
      read_error: `the fork point is not known (${reason})`,
    }
    const segments = namesIn(runsFrom(wal, ZERO_LSN)).toReversed()
    return this.#markIfNew(report) ? { report, files: { ...wal, segments } } : null
  }

  /**
   * Remembers this divergence as handled, and returns whether it has yet to be saved. A failed save is tried again only if the data are now about to
   * be discarded in another way, for example by a new copy after a rewind.
   */
  #markIfNew({ directory, discarded_by: by }: DivergedWal): boolean {
    const isRepeated = this.#lastHandled === `${directory} ${by}`
    this.#lastHandled = `${directory} ${by}`
    return !isRepeated && !this.saved.reports.some((one) => one.directory === directory && one.save_error === null)
  }

  #emptyReport({ by, control }: Job, timeline: Timeline, fork: Lsn | null): DivergedWal {
    const { clock, config } = this.#parts
    const position = (fork ?? control?.checkpointLsn ?? 0).toString(16).toUpperCase().padStart(16, '0')
    const name = `${control?.systemIdentifier || 0}-${timelineHex(timeline)}-${position}`
    return {
      found_at: Math.round(clock.wallMs()),
      discarded_by: by,
      timeline,
      fork_lsn: fork === null ? null : printLsn(fork),
      commits: 0,
      prepared: 0,
      first_commit_at: null,
      last_commit_at: null,
      tables: [],
      more_tables: 0,
      read_error: null,
      directory: join(config().divergedWal.dir, name),
      saved_bytes: 0,
      save_error: null,
    }
  }
}

function namesIn(runs: readonly SegmentRun[]): readonly string[] {
  return [...new Set(runs.flatMap(({ segments }) => segments.map(({ name }) => name)))]
}
