/*
 * The recovery window is the set of moments that a backup and unbroken archived WAL can reach. A restore to another moment would fail only after the
 * long copy, so it is refused beforehand.
 */
import { ArchiveReader, type ReadingHost } from '../../backup/archive-reader.ts'
import type { Backup, Repository } from '../../backup/core/repository.ts'
import { soundBackups } from '../../backup/core/sound.ts'
import type { Histories } from '../../backup/core/timelines.ts'
import { withoutEarlyArrivals } from '../../backup/core/wal-archive.ts'
import { lastRestorableMs, type Span, spansTo } from '../../backup/core/window.ts'
import { type BackupTool, REPOSITORY_QUERY_LIMIT_MS } from '../../backup/tools/port.ts'
import { printUtcSeconds } from '../../cluster/text/timestamp.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import { flag } from '../cli/command.ts'
import { CtlError } from '../errors.ts'
import type { Session } from '../session.ts'
import { withProgress } from '../term/progress.ts'

export const OUTSIDE_WINDOW_OPTION = flag(
  '--outside-window',
  'Try a moment outside the recovery window, or a backup that failed its restore test',
)

interface RestoreRequest {
  readonly tool: BackupTool
  readonly repository: Repository
  readonly histories: Histories
  /** The recovery target time, or `null` for the end of the archive. */
  readonly atMs: number | null
  /** The timeline that the restore follows. */
  readonly followed: Timeline
  /** The cluster's current timeline, which a restore has to reach in order to lose no commit. If it is `null`, `followed` is used instead. */
  readonly present: Timeline | null
  /** The oldest segment that a running leader has yet to archive. Without a leader, a hole may never be filled. */
  readonly unarchived: string | undefined
  readonly host: ReadingHost
}

export interface RestorableBackups {
  /** The backups from which the restore may start. */
  readonly backups: readonly Backup[]
  /** Why a restore to the end of the archive lacks later commits, or `null` if none is known to be missing. */
  readonly shortfall: string | null
}

const ANYWAY = 'See matriarchctl backups. To try all the same: --outside-window'

/**
 * Checks a restore against the recovery window, before anything is written.
 * @throws {CtlError} if the recovery target time is outside the window
 */
export async function checkRecoveryWindow(session: Session, wanted: RestoreRequest): Promise<RestorableBackups> {
  const { tool, repository, histories, atMs, host } = wanted
  const { signal } = session
  const reader = new ArchiveReader()
  const files = { archive: tool.archive, histories: async (): Promise<Histories> => histories }
  const archive = await withProgress(session, 'Listing the WAL archive', 5 * REPOSITORY_QUERY_LIMIT_MS, () =>
    reader.read(files, repository, null, signal),
  )
  if (typeof archive === 'string')
    throw new CtlError(`The recovery window is unknown: ${archive}. To try all the same: --outside-window`)
  // A span is an unbroken run of archived WAL, with the backups that can replay it. One that is `open` reaches the end of the archive.
  const spans = spansTo(withoutEarlyArrivals(archive, wanted.unarchived), repository.backups, wanted)
  const span = spans.findLast(({ fromMs }) => atMs === null || fromMs <= atMs)
  const next = spans.find(({ fromMs }) => atMs !== null && fromMs > atMs)
  const resumes = next ? ` The next moment that can be restored is ${printUtcSeconds(next.fromMs)}.` : ''
  const refusal = (why: string): CtlError => {
    const what = atMs === null ? 'Nothing can be restored' : `${printUtcSeconds(atMs)} is outside the recovery window`
    return new CtlError(`${what}: ${why}.${resumes} ${ANYWAY}`)
  }
  if (!span) throw refusal(whyNoBackup(repository.backups, atMs))
  if (span.end === 'open') return { backups: span.backups, shortfall: null }
  const commitMs = await reader.lastCommit(files, repository, span, host, signal)
  const untilMs = commitMs === null ? null : lastRestorableMs(commitMs)
  const why = `${whyItEnds(span)}${untilMs === null ? '' : `, so replay stops at ${printUtcSeconds(untilMs)}`}`
  // The restore is told that the archive ends at the first missing segment, because PostgreSQL reads ahead and would fail at it.
  const gapAt = /^[0-9A-F]{24}/.exec(span.missing ?? '')?.[0]
  const backups = span.backups.map((one) => (gapAt === undefined ? one : { ...one, gapAt }))
  if (atMs === null) return { backups, shortfall: why }
  // If the time of the last archived commit is unknown, any target before the time at which that WAL was archived is accepted. PostgreSQL then fails
  // during the restore if it does not reach the target.
  if (atMs >= (commitMs ?? span.archivedMs)) throw refusal(why)
  return { backups, shortfall: null }
}

function whyItEnds({ end, missing }: Span): string {
  return `WAL ${missing} ${end === 'expired' ? 'has expired' : 'is missing or damaged in the repository'}`
}

function whyNoBackup(all: readonly Backup[], atMs: number | null): string {
  // A backup counts as complete only a second after `stopMs`, because tools report that time in whole seconds.
  const newest = all.findLast(({ stopMs }) => atMs === null || stopMs + 1000 <= atMs)
  if (!newest) return 'no backup was complete by then'
  if (newest.hasErrors) return `the backup ${newest.label} has checksum errors`
  if (soundBackups(all).includes(newest)) return `the archive lacks WAL that the backup ${newest.label} needs`
  const problem = newest.test?.problem
  return `the backup ${newest.label} ${problem ? `failed its restore test (${problem})` : 'builds on one that failed its restore test'}`
}
