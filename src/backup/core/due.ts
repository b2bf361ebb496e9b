import { type BackupPlan, type BackupToolName, lastDueMs, nextDueMs, type Schedule } from '../../cluster/backup-plan.ts'
import type { Backup, BackupType, Repository } from './repository.ts'

/** What is to be done now, or next. `sinceMs`: the moment for which it was planned. */
export type Due =
  | { readonly kind: 'backup'; readonly type: BackupType; readonly sinceMs: number }
  | { readonly kind: 'nothing'; readonly next: { readonly type: BackupType; readonly atMs: number } }

/**
 * The repository is asked, not a memory of what was done: a leader that died in the middle of a backup has left none, so it is still
 * due; one that died right after it has left it, so it is not made again.
 */
export function dueBackup({ full, incremental }: BackupPlan, { backups }: Repository, nowMs: number): Due {
  const isMade = (schedule: Schedule, accepted: readonly Backup[]): boolean =>
    accepted.some(({ startMs, isInOtherRepository }) => !isInOtherRepository && startMs >= lastDueMs(schedule, nowMs))
  const fulls = backups.filter(({ type }) => type === 'full')
  if (!isMade(full, fulls)) return { kind: 'backup', type: 'full', sinceMs: lastDueMs(full, nowMs) }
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

/** The backup to restore and look at now: the newest, where no test was made since the last planned moment. */
export function dueTest({ testRestore }: BackupPlan, { backups }: Repository, nowMs: number): Backup | null {
  if (!testRestore) return null
  const since = lastDueMs(testRestore, nowMs)
  return backups.some(({ test }) => test !== null && test.atMs >= since) ? null : (backups.at(-1) ?? null)
}

/** Why the repository takes no backups of this server; `null`: nothing speaks against it. */
export function mismatch(
  { database }: Repository,
  server: { readonly systemIdentifier: string | null; readonly major: string },
  { name, stanza }: { readonly name: BackupToolName; readonly stanza: string },
): string | null {
  if (!database) return null
  const isOtherMajor = database.version !== server.major
  const isOtherCluster = server.systemIdentifier !== null && database.systemIdentifier !== server.systemIdentifier
  if (name === 'wal-g' && (isOtherMajor || isOtherCluster))
    return `the newest backup of WAL-G is of another database (PostgreSQL ${database.version}, system identifier ${database.systemIdentifier}): each cluster and each major version needs a prefix of its own, such as WALG_S3_PREFIX`
  if (isOtherMajor)
    return `the stanza ${stanza} is of PostgreSQL ${database.version}, and ${server.major} runs here. After a major upgrade: pgbackrest --stanza=${stanza} stanza-upgrade`
  if (isOtherCluster)
    return `the stanza ${stanza} belongs to another cluster (system identifier ${database.systemIdentifier}): set backup.stanza and archive_command to one of your own`
  return null
}
