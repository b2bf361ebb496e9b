/*
 * Decides which backup or restore test is due, from the schedule and the contents of the repository. `repositoryMismatch` checks that the repository
 * belongs to this cluster at all.
 */
import {
  type BackupPlan,
  type BackupToolName,
  lastDueMs,
  nextDueMs,
  type Schedule,
} from '../../cluster/settings/backup-plan.ts'
import type { Backup, BackupType, Repository } from './repository.ts'
import { soundBackups } from './sound.ts'
import { pgBackRestNeeded } from './tool-versions.ts'

/** What the WAL archive says about the backups. */
export interface WalVerdict {
  /** The labels of the backups that count toward the recovery window. */
  readonly restorable: ReadonlySet<string>
  /** The time since which no backup leads to the end of the archive. It is `null` if a backup does, or if the gap may still close. */
  readonly brokenSinceMs: number | null
}

/**
 * A backup that fails its restore test is replaced by a new one, but not after this many in a row have failed. Corruption in the database makes every
 * new backup fail. If retention keeps a fixed number of backups, further replacements would then push out the last good ones.
 */
const UNRESTORABLE_IN_A_ROW_MAX = 2

/** The backup that is due now, or else the next one. `sinceMs` is the time for which the backup was scheduled. */
export type Due =
  | { readonly kind: 'backup'; readonly type: BackupType; readonly sinceMs: number }
  | { readonly kind: 'nothing'; readonly next: { readonly type: BackupType; readonly atMs: number } }

/**
 * Decides from the repository alone which backup is due, so that a change of leader needs no handover. A backup that was interrupted is not in
 * the repository and is still due. A backup that was finished is there and is not repeated.
 */
export function dueBackup(
  { full, incremental }: BackupPlan,
  { backups }: Repository,
  nowMs: number,
  wal: WalVerdict | null = null,
): Due {
  const isMade = (schedule: Schedule, accepted: readonly Backup[]): boolean =>
    accepted.some(({ startMs, isInOtherRepository }) => !isInOtherRepository && startMs >= lastDueMs(schedule, nowMs))
  const fulls = backups.filter(({ type, isInherited }) => type === 'full' && !isInherited)
  if (!isMade(full, fulls)) return { kind: 'backup', type: 'full', sinceMs: lastDueMs(full, nowMs) }
  const replacement = dueReplacement(backups, wal)
  if (replacement && replacement.sinceMs <= nowMs) return replacement
  if (incremental && !isMade(incremental, backups))
    return { kind: 'backup', type: 'incremental', sinceMs: lastDueMs(incremental, nowMs) }
  const nextFull = nextDueMs(full, nowMs)
  const nextIncremental = incremental ? nextDueMs(incremental, nowMs) : Number.POSITIVE_INFINITY
  return {
    kind: 'nothing',
    next:
      nextFull <= nextIncremental ? { type: 'full', atMs: nextFull } : { type: 'incremental', atMs: nextIncremental },
  }
}

/** How long another host may take to make a backup that is due. */
export const OTHER_HOST_GRACE_MS = 12 * 3_600_000

/**
 * Whether a replica should make the backup that is due. Only WAL-G allows that, because pgBackRest must also read the primary's files. The leader
 * and the replica decide from the same repository, so only one of them starts it. The leader still makes the first backup, a requested or overdue
 * one, and one that is due because of a failed restore test or a gap in the archive.
 */
export function isLeftToStandby(plan: BackupPlan, repository: Repository, nowMs: number): boolean {
  const { backups } = repository
  if (!plan.isFromStandby || plan.isExternal || dueReplacement(backups, null) !== null) return false
  const isDue = (atMs: number): boolean => dueBackup(plan, repository, atMs).kind === 'backup'
  // A backup that was already due `OTHER_HOST_GRACE_MS` ago is overdue.
  return isDue(nowMs) && !isDue(nowMs - OTHER_HOST_GRACE_MS)
}

/**
 * The backup that is due to replace one that cannot be restored, or to begin a new recovery window after a gap in the WAL archive. After a gap an
 * incremental backup is enough. If the newest backup has failed its test or lacks its own WAL, only a full one helps.
 */
function dueReplacement(all: readonly Backup[], wal: WalVerdict | null): Extract<Due, { kind: 'backup' }> | null {
  const backups = all.filter(({ isInOtherRepository }) => !isInOtherRepository)
  const newest = backups.at(-1)
  // A new backup would have the same checksum errors.
  if (!newest || newest.hasErrors) return null
  // After a gap in the archive, a backup's own WAL must be there too.
  const sound = new Set(soundBackups(backups))
  const brokenSinceMs = wal?.brokenSinceMs ?? null
  const isRestorable = (backup: Backup): boolean =>
    sound.has(backup) && (brokenSinceMs === null || wal?.restorable.has(backup.label) === true)
  if (isRestorable(newest))
    return brokenSinceMs === null ? null : { kind: 'backup', type: 'incremental', sinceMs: brokenSinceMs }
  const unrestorable = backups.slice(backups.findLastIndex(isRestorable) + 1).filter(({ type }) => type === 'full')
  if (unrestorable.length >= UNRESTORABLE_IN_A_ROW_MAX) return null
  return { kind: 'backup', type: 'full', sinceMs: newest.test?.atMs ?? newest.stopMs }
}

/**
 * Chooses the backup for a restore test. The newest backup is tested if no test was made since the last scheduled time. It is also tested if the last
 * test failed and this backup has had none.
 */
export function dueTest({ testRestore }: BackupPlan, { backups }: Repository, nowMs: number): Backup | null {
  const newest = backups.at(-1)
  if (!testRestore || !newest) return null
  const since = lastDueMs(testRestore, nowMs)
  if (!backups.some(({ test }) => test !== null && test.atMs >= since)) return newest
  // After a failed test, the newest backup is tested only if it does not build on a failed one. Otherwise each incremental backup that shares the
  // fault would cost one more test.
  const hasFailed = backups.findLast(({ test }) => test !== null)?.test?.problem != null
  return hasFailed && newest.test === null && soundBackups(backups).includes(newest) ? newest : null
}

/** Keeps only the options that name configuration files, because the rest of `backup.command` may hold secrets. */
function commandForMessages(command: readonly string[]): string {
  const files = command.filter((word, i) => /^--config(?:$|=|-[a-z-]*path)/.test(word) || command[i - 1] === '--config')
  return ['pgbackrest', ...files].join(' ')
}

/** @returns the reason why the repository cannot take backups of this server, or `null` if it can */
export function repositoryMismatch(
  { database }: Repository,
  server: { readonly systemIdentifier: string | null; readonly major: string },
  {
    name,
    stanza,
    command = [name],
  }: { readonly name: BackupToolName; readonly stanza: string; readonly command?: readonly string[] },
): string | null {
  if (!database) return null
  const isOtherMajor = database.version !== server.major
  const isOtherCluster = server.systemIdentifier !== null && database.systemIdentifier !== server.systemIdentifier
  if (name === 'wal-g' && (isOtherMajor || isOtherCluster))
    return `the newest backup of WAL-G is of another database (PostgreSQL ${database.version}, system identifier ${database.systemIdentifier}): each cluster and each major version needs a prefix of its own, such as WALG_S3_PREFIX`
  if (isOtherMajor)
    return `the stanza ${stanza} is of PostgreSQL ${database.version}, and ${server.major} runs here. ${pgBackRestNeeded(server.major)}. After a major upgrade by hand, run as the server's user: ${commandForMessages(command)} --no-online --stanza=${stanza} stanza-upgrade`
  if (isOtherCluster)
    return `the stanza ${stanza} belongs to another cluster (system identifier ${database.systemIdentifier}): set backup.stanza and archive_command to one of your own`
  return null
}
