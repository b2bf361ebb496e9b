/*
 * Describes a cluster's backups, and parses that description from `pgbackrest info`.
 *
 * pgBackRest can keep one stanza in several repositories (repo1, repo2 and so on). The type `Repository` is not one of those: it is the merged view
 * of one database's backups in all of them. The backups of WAL-G are described by the same type (wal-g-repository.ts).
 */
import { isObject, type Json, type JsonObject, parseJson, sectionOf } from '../../cluster/text/json.ts'
import { inOneLine, textForm } from '../../cluster/text/values.ts'
import { type Lsn, parseLsn } from '../../cluster/wal/lsn.ts'
import { parseTimeline, type Timeline } from '../../cluster/wal/timeline.ts'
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

/** The key of the pgBackRest annotation that holds the result of a restore test. An annotation stays with its backup. */
export const TEST_ANNOTATION = 'matriarch-test'
export const BACKUPS_MAX = 10_000
/** These are status codes of `pgbackrest info`. The code 0 means that all is well. */
const NO_STANZA = 1
const NO_BACKUP = 2

/**
 * Parses `pgbackrest info --output=json` for one stanza.
 * @param major selects the last database of this version, if the stanza has had one. Otherwise the present database is used
 * @param wanted the number of the repository that receives scheduled backups. The default is the lowest, as in pgBackRest
 * @returns `null` if the text is not such a document
 */
export function parseRepository(text: string, major?: string, wanted?: number): Repository | null {
  // The system identifier is put in quotes first, because it has more digits than a JavaScript number can hold.
  const document = parseJson(text.replace(/"system-id":\s*(\d+)/g, '"system-id":"$1"'))
  const [stanza] = Array.isArray(document) ? (document as readonly Json[]) : []
  if (!isObject(stanza)) return null
  // Without a list `repo`, the stanza itself has the status of its only repository.
  const listed = objects(stanza['repo'])
  const repos = (listed.length > 0 ? listed : [stanza]).map((one) => readRepo(stanza, one, major))
  const scheduledRepo = repos.find(({ key }) => wanted === undefined || key === wanted)
  const database = scheduledRepo?.database ?? repos.find((repo) => repo.database)?.database
  // Backups are listed only from the repositories that work and hold the same database.
  const usable = repos.filter(
    (repo) => repo.problem === null && repo.database?.['system-id'] === database?.['system-id'],
  )
  const problemOf = ({ key, problem }: PgBackRestRepo): string | null =>
    problem !== null && repos.length > 1 ? `repo${key}: ${problem}` : problem
  const otherProblem = repos.flatMap((repo) => (repo === scheduledRepo ? [] : (problemOf(repo) ?? []))).join('; ')
  const isOneBroken = repos.some(({ problem }) => problem !== null)
  const configured = repos.map(({ key }) => `repo${key}`).join(', ')
  const walFolders = usable.flatMap(({ key, database: own }) => (own ? [walFolder(key, own)] : []))
  const earlier = usable.flatMap((repo) => earlierDatabases(stanza, repo, repos.length > 1))
  return {
    backups: usable
      .flatMap((repo) =>
        repo.backups.map(
          (one): Backup => ({
            ...one,
            ...(repo === scheduledRepo ? {} : { isInOtherRepository: true }),
            ...(isOneBroken ? { onlyRepository: repo.key } : {}),
          }),
        ),
      )
      .sort((one, other) => one.stopMs - other.stopMs),
    ...(earlier.length > 0 ? { earlier } : {}),
    database: database ? identityOf(database) : null,
    ...(database ? { databaseId: textForm(database['id']), walFolders } : {}),
    problem: scheduledRepo
      ? problemOf(scheduledRepo)
      : `backup.repository is ${wanted}, but pgBackRest has only ${configured}`,
    ...(otherProblem === '' ? {} : { otherProblem }),
    ...(database && otherProblem === '' && repos.some((repo) => !repo.database) ? { lacksStanza: true } : {}),
  }
}

/** One repository of a stanza. Each has its own status and its own numbering of the databases. */
interface PgBackRestRepo {
  /** The N of `repoN`. */
  readonly key: number
  /** The database of the requested major version, or else the newest. It is missing if this repository has no stanza yet. */
  readonly database: JsonObject | undefined
  /** The databases whose backups are not in `backups`. */
  readonly otherDatabases: readonly JsonObject[]
  readonly backups: readonly Backup[]
  readonly problem: string | null
}

function readRepo(stanza: JsonObject, repository: JsonObject, major: string | undefined): PgBackRestRepo {
  const key = Number(repository['key'] ?? 1)
  const status = sectionOf(repository, 'status')
  const databases = objects(stanza['db']).filter((one) => isInRepo(key, one))
  const database = databases.findLast(({ version }) => version === major) ?? databases.at(-1)
  // After the rollback of an upgrade, pgBackRest lists the old system identifier twice, under two database numbers. If a major version was asked for,
  // the backups of both numbers count. Otherwise only those of the newest number do.
  const currentEntries = databases.filter((one) =>
    major === undefined ? one === database : one['system-id'] === database?.['system-id'],
  )
  const code = Number(status['code'] ?? 0)
  const isUsable = code === 0 || code === NO_BACKUP || (code === NO_STANZA && !database)
  return {
    key,
    database,
    otherDatabases: databases.filter((one) => !currentEntries.includes(one)),
    backups: backupsOf(stanza, key, currentEntries),
    problem: isUsable ? null : inOneLine(textForm(status['message']), 200),
  }
}

function isInRepo(key: number, database: JsonObject): boolean {
  return (database['repo-key'] ?? 1) === key
}

function backupsOf(stanza: JsonObject, key: number, databases: readonly JsonObject[]): readonly Backup[] {
  const ids = new Set(databases.map(({ id }) => id))
  return objects(stanza['backup'])
    .slice(-BACKUPS_MAX)
    .filter(({ database }) => isObject(database) && isInRepo(key, database) && ids.has(database['id']))
    .flatMap((one) => parseBackup(one) ?? [])
}

/** @param isOneOfSeveral sets `onlyRepository` on the backups, because another repository may use the same database number for another database */
function earlierDatabases(
  stanza: JsonObject,
  { key, otherDatabases }: PgBackRestRepo,
  isOneOfSeveral: boolean,
): readonly Repository[] {
  return otherDatabases.flatMap((database) => {
    const backups = backupsOf(stanza, key, [database]).map((one) =>
      isOneOfSeveral ? { ...one, onlyRepository: key } : one,
    )
    const place = { databaseId: textForm(database['id']), walFolders: [walFolder(key, database)] }
    return backups.length === 0 ? [] : [{ backups, database: identityOf(database), ...place, problem: null }]
  })
}

function identityOf(database: JsonObject): NonNullable<Repository['database']> {
  return { systemIdentifier: textForm(database['system-id']), version: textForm(database['version']) }
}

function walFolder(repository: number, database: JsonObject): NonNullable<Repository['walFolders']>[number] {
  return { repository, id: `${textForm(database['version'])}-${textForm(database['id'])}` }
}

function objects(value: Json | undefined): readonly JsonObject[] {
  return Array.isArray(value) ? (value as readonly Json[]).filter(isObject) : []
}

function parseBackup(document: JsonObject): Backup | null {
  const part = (name: string): JsonObject => sectionOf(document, name)
  const { start, stop } = part('timestamp')
  const { label, type } = document
  if (typeof label !== 'string' || typeof start !== 'number' || typeof stop !== 'number') return null
  const info = part('info')
  const stored = sectionOf(info, 'repository')
  return {
    label,
    type: type === 'full' ? 'full' : 'incremental',
    startMs: start * 1000,
    stopMs: stop * 1000,
    bytes: Number(info['size'] ?? 0),
    storedBytes: Number(stored['delta'] ?? 0),
    timeline: parseTimeline(Number.parseInt(textForm(part('archive')['stop']).slice(0, 8), 16)),
    ...backupStart(part('archive')['start'], part('lsn')['start']),
    stopLsn: parseLsn(part('lsn')['stop']),
    hasErrors: document['error'] === true,
    test: parseTest(part('annotation')[TEST_ANNOTATION]),
  }
}

export function backupStart(segment: Json | undefined, position: Json | undefined): Pick<Backup, 'start'> {
  const lsn = parseLsn(position)
  return typeof segment === 'string' && SEGMENT_NAME.test(segment) && lsn !== null ? { start: { segment, lsn } } : {}
}

/** Parses a text such as `1797545667 ok`, which has the seconds since 1970 and then `ok` or the problem. */
export function parseTest(value: Json | undefined): Backup['test'] {
  const found = typeof value === 'string' ? /^(\d{1,15}) (.+)$/.exec(value) : null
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
