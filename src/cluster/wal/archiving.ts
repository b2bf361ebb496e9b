/**
 * Interprets `pg_stat_archiver` for two purposes. One is to report archiving that fails or stands still. The other is to keep a failover from leaving
 * a gap in the archive: the primary publishes its oldest unarchived segment, and its successor archives the segments from there on.
 */
import { type Observed } from '../reports/member-problem.ts'
import { quoteLiteral } from '../text/sql.ts'
import type { Lsn } from './lsn.ts'
import { type Timeline, timelineHex } from './timeline.ts'
import { SEGMENT_NAME, segmentName, segmentNumber } from './wal-segment.ts'

/** Placeholder commands, which keep `archive_mode` on and discard the WAL. PostgreSQL reads this expression too. */
export const NO_OP_COMMAND =
  /^\s*(?:(?::|(?:\/usr)?(?:\/bin\/)?true)(?: [^;&|`(<>\n]*)?|cd [./]|exit(?: 0)?)[ ;]*(?: #[^\n]*)?\s*$/

/** An SQL condition: the server has a placeholder command, and no `archive_library` instead. */
export const DISCARDS_WAL = `(pg_catalog.current_setting('archive_command') ~ ${quoteLiteral(NO_OP_COMMAND.source)}
  AND coalesce(pg_catalog.current_setting('archive_library', true), '') = '')`

/** The server's `pg_stat_archiver`. Times come from the server's own clock, in milliseconds since 1970. */
export interface ArchiverFacts {
  /** Whether this server archives in the role that it has now, and not with a placeholder command. */
  readonly isOn: boolean
  readonly archivedCount: number
  readonly lastArchived: ArchiveAttempt | null
  readonly lastFailed: ArchiveAttempt | null
  readonly segmentBytes: number
}

export interface ArchiveAttempt {
  /** A WAL segment (`000000010000000000000007`), or a history file. */
  readonly file: string
  readonly atMs: number
}

/**
 * `failing` means that the last attempt to archive failed. `standing still` means that no attempt fails, but WAL has long been waiting and
 * none is archived, so `archive_command` hangs or is empty.
 */
export interface Archiving {
  readonly state: 'working' | 'failing' | 'standing still'
  /** The state began at this time, as far as this agent knows, in milliseconds since 1970. */
  readonly sinceMs: number
  /** `archive_command` fails for this file. */
  readonly file: string | null
  /** `null`: nothing was archived since this server became the primary, or its statistics were reset. */
  readonly lastArchivedMs: number | null
  /** Segments that wait; `null`: not known. */
  readonly waitingFiles: number | null
  readonly waitingBytes: number | null
  /** Archiving works, but more slowly than the server writes WAL. */
  readonly isBehind?: boolean
}

export function isArchiverFailing({ lastArchived, lastFailed }: ArchiverFacts): boolean {
  return lastFailed !== null && (lastArchived === null || lastFailed.atMs > lastArchived.atMs)
}

/**
 * Counts the complete segments that are not archived yet. PostgreSQL archives the oldest first, so a failing segment is the first of those
 * that wait. The count is computed, because listing `archive_status` takes long when many segments wait.
 * @param position where the server writes now
 */
function waitingSegments(facts: ArchiverFacts, position: Lsn): number | null {
  const current = Math.floor(position / facts.segmentBytes)
  const failing = isArchiverFailing(facts) ? segmentNumber(facts.lastFailed?.file, facts.segmentBytes) : null
  if (failing !== null) return Math.max(0, current - failing)
  const archived = segmentNumber(facts.lastArchived?.file, facts.segmentBytes)
  return archived === null ? null : Math.max(0, current - archived - 1)
}

/** The WAL that the next primary, called the successor, has to archive if the current primary is lost now. */
export interface WalBacklog {
  /** The oldest segment that the archive lacks. */
  readonly oldest: string
  /** The primary had finished writing `oldest`, so that segment was waiting to be archived. */
  readonly isWaiting: boolean
  /** The segment that the successor's WAL ends in. */
  readonly unfinished: string
  readonly segmentBytes: number
}

/**
 * Returns the oldest segment of its own timeline that a primary has not archived. After a promotion or a crash, `pg_stat_archiver` may not tell. The
 * result is then `before` if that is on this timeline, and otherwise the segment that is being written.
 * @param before the result that the primary published last
 */
export function oldestUnarchived(
  facts: ArchiverFacts,
  now: { readonly timeline: Timeline; readonly lsn: Lsn },
  before: string | undefined,
): string {
  const { segmentBytes, lastArchived, lastFailed } = facts
  const id = timelineHex(now.timeline)
  const numberOnOwnTimeline = (file: string | undefined): number | null =>
    file?.startsWith(id) && SEGMENT_NAME.test(file) ? segmentNumber(file, segmentBytes) : null
  const archived = numberOnOwnTimeline(lastArchived?.file)
  const failingSegment = isArchiverFailing(facts) ? numberOnOwnTimeline(lastFailed?.file) : null
  // A `.backup` file is named after the segment in which the backup began. So it only shows that at least the WAL up to that segment is archived.
  const backup = lastArchived?.file.endsWith('.backup') ? numberOnOwnTimeline(lastArchived.file.slice(0, 24)) : null
  const knownBefore =
    backup === null ? numberOnOwnTimeline(before) : Math.max(backup + 1, numberOnOwnTimeline(before) ?? 0)
  // The best evidence counts: the segment that fails, then the one after the last archived segment, and then what was known before.
  const oldest = failingSegment ?? (archived === null ? knownBefore : archived + 1)
  return segmentName(id, oldest ?? Math.floor(now.lsn / segmentBytes), segmentBytes)
}

/**
 * Returns the backlog that begins with the segment `oldest`.
 * @param at `primary` is the old primary's LSN when it published `oldest`, and `own` is the end of the new primary's WAL
 */
export function backlogAt(
  oldest: string,
  at: { readonly primary: Lsn; readonly own: Lsn },
  segmentBytes: number,
): WalBacklog {
  const nameAt = (lsn: Lsn): string => segmentName(oldest.slice(0, 8), Math.floor(lsn / segmentBytes), segmentBytes)
  return { oldest, isWaiting: oldest < nameAt(at.primary), unfinished: nameAt(at.own), segmentBytes }
}

/**
 * @param files the files in the successor's `pg_wal`, including recycled segments that are named for positions beyond the end of its WAL
 * @returns `present`: the complete segments of the backlog that the successor has. `missing`: the first and the last of the older segments of the
 * backlog, which the successor has already recycled.
 */
export function inheritedSegments(
  { oldest, unfinished, segmentBytes }: WalBacklog,
  files: readonly string[],
): { readonly present: readonly string[]; readonly missing: readonly string[] } {
  const present = files.filter((name) => SEGMENT_NAME.test(name) && name >= oldest && name < unfinished).sort()
  const first = present[0] ?? unfinished
  const lastMissing = segmentName(oldest.slice(0, 8), (segmentNumber(first, segmentBytes) ?? 0) - 1, segmentBytes)
  return { present, missing: first > oldest ? [oldest, lastMissing] : [] }
}

/**
 * Whether an archiving attempt dates from an earlier period in which this server was the primary. `pg_stat_archiver` keeps such attempts while the
 * server is a standby. They are recognized by a file of an earlier timeline, except a `.partial` file, which the latest promotion archives.
 */
function isOfEarlierTerm({ file }: ArchiveAttempt, timeline: Timeline | null): boolean {
  return timeline !== null && file < timelineHex(timeline) && !file.endsWith('.partial')
}

/**
 * Returns the failing file, the time of the last success and the amount of waiting WAL, which a single reading of `pg_stat_archiver` shows.
 * @param timeline the server's timeline, if it is a primary
 */
export function archivingOf(
  facts: ArchiverFacts,
  position: Lsn,
  timeline: Timeline | null,
): Omit<Archiving, 'state' | 'sinceMs'> {
  const { lastArchived } = facts
  const waitingFiles = waitingSegments(facts, position)
  return {
    file: isArchiverFailing(facts) ? (facts.lastFailed?.file ?? null) : null,
    lastArchivedMs: lastArchived && !isOfEarlierTerm(lastArchived, timeline) ? lastArchived.atMs : null,
    waitingFiles,
    waitingBytes: waitingFiles === null ? null : waitingFiles * facts.segmentBytes,
  }
}

/**
 * Returns `null` if archiving works. The facts do not change while the fault lasts.
 * @param error what `archive_command` has printed
 */
export function archivingProblem(archiving: Archiving | null, error: string | null): Observed<'archive_fails'> | null {
  if (!archiving || archiving.state === 'working') return null
  const { file, lastArchivedMs, sinceMs } = archiving
  if (error !== null) return { case: 'error', file, error }
  if (archiving.state !== 'failing') return { case: 'stalled', sinceMs }
  return { case: 'unknown_error', file, lastArchivedMs, reasons: ['cause_in_log'] }
}
