/** Reads `pgbackrest info`, and merges the repositories of a stanza into one `Repository`. */
import * as v from 'valibot'
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { Lsn } from '../../cluster/wal/lsn.ts'
import { BACKUPS_MAX, type Backup, backupStart, parseTest, type Repository } from './repository.ts'
import { timelineOfFile } from './wal-archive.ts'

/** The key of the annotation that holds the result of a restore test. An annotation stays with its backup. */
export const TEST_ANNOTATION = 'matriarch-test'
const STATUS = { ok: 0, noStanza: 1, noBackup: 2 }

/** A damaged item costs only itself. But a list of which no item can be read is damaged, because it must not pass for an empty one. */
function readableList<S extends s.Schema>(item: S): s.Schema<readonly s.Output<S>[]> {
  return s.parsed(v.array(item), (list) => {
    if (!Array.isArray(list)) return null
    const items = list.flatMap((one) => s.read(item, one) ?? [])
    return items.length > 0 || list.length === 0 ? items : null
  })
}

type Stanza = s.Output<typeof Stanza>
type Database = Stanza['db'][number]
export const Stanza = s.lazy(() => {
  const repoKey = s.named('repo-key', s.or(s.number, 1))
  const status = v.optional(s.object({ code: s.number, message: s.or(s.line(200), '') }), {
    code: STATUS.ok,
    message: '',
  })
  const segment = s.or(s.text, '')
  const backup = s.object({
    label: s.text,
    type: s.orNull(s.text),
    database: s.snakeCase({ id: s.number, repoKey }),
    timestamp: s.object({ start: s.number, stop: s.number }),
    info: s.orNull(s.object({ size: s.or(s.number, 0), repository: s.orNull(s.object({ delta: s.number })) })),
    archive: s.orNull(s.object({ start: segment, stop: segment })),
    lsn: s.orNull(s.object({ start: s.orNull(Lsn), stop: s.orNull(Lsn) })),
    error: s.flag,
    annotation: s.mapOf(s.text),
  })
  return s.object({
    status,
    repo: s.or(readableList(s.object({ key: s.or(s.number, 1), status })), []),
    db: readableList(
      s.snakeCase({ id: s.number, repoKey, systemIdentifier: s.named('system-id', s.text), version: s.text }),
    ),
    backup: readableList(backup),
  })
})

/**
 * Parses `pgbackrest info --output=json` for one stanza.
 * @param major selects the last database of this version, if the stanza has had one. Otherwise the present database is used
 * @param scheduledKey the number of the repository that receives scheduled backups. The default is the lowest, as in pgBackRest
 * @returns `null` if the text is not such a document
 */
export function parseRepository(text: string, major?: string, scheduledKey?: number): Repository | null {
  // The system identifier is put in quotes first, because it has more digits than a JavaScript number can hold.
  const [stanza] = s.read(v.tuple([Stanza]), parseJson(text.replace(/"system-id":\s*(\d+)/g, '"system-id":"$1"'))) ?? []
  if (!stanza) return null
  // Without a list `repo`, the stanza itself has the status of its only repository.
  const listed = stanza.repo.length > 0 ? stanza.repo : [{ key: 1, status: stanza.status }]
  const repos = listed.map((one) => repoOf(stanza, one, major))
  const scheduledRepo = repos.find(({ key }) => scheduledKey === undefined || key === scheduledKey)
  const database = scheduledRepo?.database ?? repos.find((repo) => repo.database)?.database
  // Backups are listed only from the repositories that work and hold the same database.
  const usable = repos.filter(
    (repo) => repo.problem === null && repo.database?.systemIdentifier === database?.systemIdentifier,
  )
  const problemOf = ({ key, problem }: Repo): string | null =>
    problem !== null && repos.length > 1 ? `repo${key}: ${problem}` : problem
  const otherProblem = repos.flatMap((repo) => (repo === scheduledRepo ? [] : (problemOf(repo) ?? []))).join('; ')
  const isOneBroken = repos.some(({ problem }) => problem !== null)
  const configured = repos.map(({ key }) => `repo${key}`).join(', ')
  const walFolders = usable.flatMap((repo) => (repo.database ? [walFolder(repo.database)] : []))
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
    ...(database ? { ...identityOf(database), walFolders } : { database: null }),
    problem: scheduledRepo
      ? problemOf(scheduledRepo)
      : `backup.repository is ${scheduledKey}, but pgBackRest has only ${configured}`,
    ...(otherProblem === '' ? {} : { otherProblem }),
    ...(database && otherProblem === '' && repos.some((repo) => !repo.database) ? { lacksStanza: true } : {}),
  }
}

/** One repository of a stanza. Each has its own status and its own numbering of the databases. */
interface Repo {
  /** The N of `repoN`. */
  readonly key: number
  /** The database of the requested major version, or else the newest. It is missing if this repository has no stanza yet. */
  readonly database: Database | undefined
  /** The databases whose backups are not in `backups`. */
  readonly otherDatabases: readonly Database[]
  readonly backups: readonly Backup[]
  readonly problem: string | null
}

function repoOf(stanza: Stanza, { key, status }: Stanza['repo'][number], major: string | undefined): Repo {
  const databases = stanza.db.filter(({ repoKey }) => repoKey === key)
  const database = databases.findLast(({ version }) => version === major) ?? databases.at(-1)
  // After the rollback of an upgrade, pgBackRest lists the old system identifier twice, under two database numbers. If a major version was asked for,
  // the backups of both numbers count. Otherwise only those of the newest number do.
  const current = databases.filter((one) =>
    major === undefined ? one === database : one.systemIdentifier === database?.systemIdentifier,
  )
  const { code, message } = status
  const isUsable = code === STATUS.ok || code === STATUS.noBackup || (code === STATUS.noStanza && !database)
  return {
    key,
    database,
    otherDatabases: databases.filter((one) => !current.includes(one)),
    backups: backupsOf(stanza, current),
    problem: isUsable ? null : message || `status ${code}`,
  }
}

function backupsOf(stanza: Stanza, databases: readonly Database[]): readonly Backup[] {
  return stanza.backup
    .slice(-BACKUPS_MAX)
    .filter(({ database }) => databases.some(({ id, repoKey }) => id === database.id && repoKey === database.repoKey))
    .map(({ label, type, timestamp, info, archive, lsn, error, annotation }) => ({
      label,
      type: type === 'full' ? 'full' : 'incremental',
      startMs: timestamp.start * 1000,
      stopMs: timestamp.stop * 1000,
      bytes: info?.size ?? 0,
      storedBytes: info?.repository?.delta ?? 0,
      timeline: timelineOfFile(archive?.stop ?? ''),
      ...backupStart(archive?.start ?? '', lsn?.start ?? null),
      stopLsn: lsn?.stop ?? null,
      hasErrors: error,
      test: parseTest(annotation[TEST_ANNOTATION]),
    }))
}

/** @param isOneOfSeveral sets `onlyRepository` on the backups, because another repository may use the same database number for another database */
function earlierDatabases(
  stanza: Stanza,
  { key, otherDatabases }: Repo,
  isOneOfSeveral: boolean,
): readonly Repository[] {
  return otherDatabases.flatMap((database) => {
    const backups = backupsOf(stanza, [database]).map((one) => (isOneOfSeveral ? { ...one, onlyRepository: key } : one))
    if (backups.length === 0) return []
    return [{ backups, ...identityOf(database), walFolders: [walFolder(database)], problem: null }]
  })
}

function identityOf({ id, systemIdentifier, version }: Database): Pick<Repository, 'database' | 'databaseId'> {
  return { database: { systemIdentifier, version }, databaseId: String(id) }
}

function walFolder({ id, repoKey, version }: Database): NonNullable<Repository['walFolders']>[number] {
  return { repository: repoKey, id: `${version}-${id}` }
}
