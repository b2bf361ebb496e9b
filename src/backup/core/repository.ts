/*
 * Describes a cluster's backups, for either tool. pgBackRest can keep one stanza in several repositories (repo1, repo2 and so on). The type
 * `Repository` is not one of those: it is the merged view of one database's backups in all of them.
 */
import { inOneLine } from '../../cluster/text/values.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import { SEGMENT_NAME } from '../../cluster/wal/wal-segment.ts'

export type BackupType = 'full' | 'incremental'

/** One backup that can be restored. Times are milliseconds since 1970, by the clock of the host that made the backup. */
export interface Backup {
  readonly label: string
  readonly type: BackupType
  /** The backup can be restored, but it is not in the repository that receives the scheduled backups. */
  readonly isInOtherRepository?: true
  /** The backup was made by the cluster whose repository this cluster has taken over. */
  readonly isInherited?: true
  /**
   * The number of the one pgBackRest repository to restore this backup from. It is set while another repository is broken, because pgBackRest would
   * wait for that one at every step. It is also set for a backup from before a major upgrade or its rollback, if there are several repositories.
   */
  readonly onlyRepository?: number
  /**
   * The first segment of the gap in the WAL archive after this backup, if a check has found a gap. Recovery is told that the archive ends there,
   * because PostgreSQL reads ahead and would fail at a damaged segment even with an earlier target.
   */
  readonly gapAt?: string
  readonly startMs: number
  /** The backup is certain to contain everything that was committed by this time. */
  readonly stopMs: number
  /** The size of the database. */
  readonly bytes: number
  /** The space that this backup alone takes in the repository. */
  readonly storedBytes: number
  readonly timeline: Timeline | null
  /** The start of the backup's WAL. It is missing if the repository does not record it. */
  readonly start?: { readonly segment: string; readonly lsn: Lsn }
  /** The LSN at which the backup becomes consistent, or `null` if the repository does not record it. */
  readonly stopLsn: Lsn | null
  /** The tool found checksum errors while it made the backup. */
  readonly hasErrors: boolean
  /** The time and result of the last restore test, or `null` if the backup was never tested. */
  readonly test: { readonly atMs: number; readonly problem: string | null } | null
}

/**
 * The backups of one stanza, from all its repositories. As in pgBackRest, a "database" here is a whole data directory with one system identifier and
 * major version. A major upgrade begins a new database.
 */
export interface Repository {
  /** The backups of the present database, oldest first. The schedule, the restore tests and the recovery window use no others. */
  readonly backups: readonly Backup[]
  /** The databases from before a major upgrade or its rollback that still have backups. Each has an archive of its own. */
  readonly earlier?: readonly Repository[]
  /** The database whose backups the repository takes now, or `null` if there is no stanza yet. */
  readonly database: { readonly systemIdentifier: string; readonly version: string } | null
  /** pgBackRest's number for `database`. A database gets a new number when its upgrade is rolled back. */
  readonly databaseId?: string
  /** Where each usable repository of pgBackRest has the WAL of `database`. */
  readonly walFolders?: readonly { readonly repository: number; readonly id: string }[]
  /** The tool's own error message, if the repository cannot be used. */
  readonly problem: string | null
  /** The error messages for the other repositories of pgBackRest. */
  readonly otherProblem?: string
  /** One of several repositories is new and has no stanza yet. */
  readonly lacksStanza?: true
}

export const BACKUPS_MAX = 10_000

export function backupStart(segment: string, lsn: Lsn | null): Pick<Backup, 'start'> {
  return SEGMENT_NAME.test(segment) && lsn !== null ? { start: { segment, lsn } } : {}
}

/** Parses a text such as `1797545667 ok`, which has the seconds since 1970 and then `ok` or the problem. */
export function parseTest(text = ''): Backup['test'] {
  const found = /^(\d{1,15}) (.+)$/.exec(text)
  if (!found) return null
  return { atMs: Number(found[1]) * 1000, problem: found[2] === 'ok' ? null : inOneLine(found[2] as string, 200) }
}

export function printTest({ atMs, problem }: NonNullable<Backup['test']>): string {
  return `${Math.round(atMs / 1000)} ${problem === null ? 'ok' : inOneLine(problem, 200)}`
}

/**
 * Chooses the newest backup without checksum errors that was complete by `atMs`. One that has failed its restore test, or that ended in the last
 * second before `atMs`, is chosen only if there is no other.
 */
export function backupBefore(backups: readonly Backup[], atMs: number): Backup | null {
  const complete = backups.filter(({ stopMs, hasErrors }) => stopMs <= atMs && !hasErrors)
  // pgBackRest reports whole seconds, so a backup can have ended up to a second later than it says.
  return complete.findLast(({ stopMs, test }) => stopMs + 1000 <= atMs && !test?.problem) ?? complete.at(-1) ?? null
}
