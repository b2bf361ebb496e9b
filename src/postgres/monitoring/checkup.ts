/*
 * Looks for faults that can stay unnoticed until a standby is promoted: libraries that this host lacks, collations whose version has changed, and
 * unlogged tables. It also reads the settings that `doctor` compares with the leader's.
 */
import { DISCARDS_WAL } from '../../cluster/wal/archiving.ts'
import type { ServerCheckup } from '../../ports/checkup.ts'
import type { Clock } from '../../ports/clock.ts'
import { librariesIn, MISSING_LIBRARIES } from '../configuration/wanted/preload-libraries.ts'
import { failureText, queryOnce, type SqlOutcome, type SqlRow, textColumn } from '../connection/sql.ts'
import { NOT_THE_SERVERS_SLOT } from '../former-primary/conflict-slot.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'

const LIMIT_MS = 15_000
const OPTIONS = '-c statement_timeout=10000 -c pg_stat_statements.track=none'
/** A login to a database whose locale is not installed fails with this SQLSTATE. */
const INVALID_PARAMETER = '22023'
const INSUFFICIENT_PRIVILEGE = '42501'

/**
 * `doctor` compares each of these `settings` with the leader's (`setting_differs`), except `fsync` and `full_page_writes`, which must be on
 * everywhere. The query leaves out invalid databases, which an interrupted DROP DATABASE marks with a `datconnlimit` of -2. `NOT_THE_SERVERS_SLOT`
 * leaves out the slot that PostgreSQL itself keeps for `retain_dead_tuples`.
 */
const SERVER_QUERY = `SELECT split_part(current_setting('server_version'), ' ', 1) AS version,
  current_setting('server_version_num') AS number, current_setting('dynamic_library_path') AS library_path,
  (SELECT json_object_agg(name, current_setting(name)) FROM pg_settings WHERE name IN ('archive_mode', 'fsync',
    'full_page_writes', 'max_connections', 'max_replication_slots', 'max_wal_senders', 'shared_buffers',
    'shared_preload_libraries', 'ssl', 'wal_level', 'wal_sender_shutdown_timeout')) AS settings,
  current_setting('archive_mode') <> 'off' AND NOT ${DISCARDS_WAL}
    AND current_setting('archive_command') || coalesce(current_setting('archive_library', true), '') <> '' AS archives,
  to_json(ARRAY(SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'physical' AND NOT temporary
    AND ${NOT_THE_SERVERS_SLOT})) AS slots,
  to_json(ARRAY(SELECT plugin FROM pg_replication_slots WHERE slot_type = 'logical')) AS plugins,
  (SELECT setting FROM pg_settings WHERE name = 'output_plugin_libraries') AS allowed_plugins,
  to_json(ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2
    ORDER BY datname COLLATE "C")) AS databases`

/** A condition on a locale name that leaves out C, POSIX and their variants, whose sort order does not depend on the C library. */
const SORTS_BY_LOCALE = `!~* '^(c|posix|c[.].*)$'`

/**
 * The query for the recorded and the actual version of the database's default collation. Before PostgreSQL 15 a database records no such version, so
 * the one in `pg_collation` for the same locale is used, which initdb records since 13.
 */
function defaultCollationQuery(version: number): string {
  return version >= 150000
    ? `SELECT 'default', datcollversion, pg_database_collation_actual_version(oid) FROM pg_database
      WHERE datname = current_database() AND (datlocprovider = 'i' OR datlocprovider = 'c' AND datcollate ${SORTS_BY_LOCALE})`
    : `(SELECT coalesce(collname, 'default'), collversion, pg_collation_actual_version(c.oid) FROM pg_database
      LEFT JOIN pg_collation c ON collprovider = 'c' AND lower(replace(collcollate, '-', '')) = lower(replace(datcollate, '-', ''))
      WHERE datname = current_database() AND datcollate ${SORTS_BY_LOCALE} ORDER BY c.oid LIMIT 1)`
}

/**
 * The query for one database. Of the default collation and those that indexes or partition keys use, it lists the ones whose version has `changed`.
 * It also lists the `libraries` of C functions that initdb has not created (OID 16384 and above), and up to ten `unlogged` tables.
 */
function databaseQuery(version: number): string {
  return `WITH used(name, recorded, actual) AS (
    SELECT collname::text, collversion, pg_collation_actual_version(oid) FROM pg_collation
    WHERE (collprovider = 'i' OR collprovider = 'c' AND collcollate ${SORTS_BY_LOCALE}) AND oid IN (
      SELECT unnest(indcollation::oid[]) FROM pg_index UNION SELECT unnest(partcollation::oid[]) FROM pg_partitioned_table)
    UNION ${defaultCollationQuery(version)})
  SELECT to_json(ARRAY(SELECT format('%I in %I (%s, here %s)', name, current_database(), recorded, coalesce(actual, 'none'))
      FROM used WHERE recorded IS NOT NULL AND recorded IS DISTINCT FROM actual)) AS changed,
    to_json(ARRAY(SELECT format('%s/%s', recorded, actual) FROM used WHERE recorded IS NOT NULL AND recorded IS DISTINCT FROM actual)) AS versions,
    EXISTS (SELECT FROM used WHERE recorded IS NULL) AS unversioned,
    to_json(ARRAY(SELECT DISTINCT probin FROM pg_proc
      WHERE oid >= 16384 AND prolang = (SELECT oid FROM pg_language WHERE lanname = 'c'))) AS libraries,
    to_json(ARRAY(SELECT format('%I.%s', current_database(), oid::regclass) FROM pg_class
      WHERE relkind = 'r' AND relpersistence = 'u' ORDER BY oid LIMIT 10)) AS unlogged`
}

type Ask = (sql: string, options?: { readonly dbname?: string; readonly parameters?: unknown[] }) => Promise<SqlOutcome>

/**
 * Reads the catalogs of every database, one login at a time. It changes nothing and loads no library.
 * @param plugins the output plugins of the logical slots that this server must serve as a primary
 * @returns a text where the server could not be asked at all
 */
export async function checkServer(
  { connector, superuserKeywords }: Pick<SqlSessions, 'connector' | 'superuserKeywords'>,
  clock: Clock,
  signal: AbortSignal,
  plugins: readonly string[] = [],
): Promise<
  { readonly found: ServerCheckup; readonly databases: number; readonly collationVersions: readonly string[] } | string
> {
  const keywords = { ...superuserKeywords, application_name: 'Matriarch checkup', options: OPTIONS }
  const ask: Ask = (sql, { dbname, parameters = [] } = {}) =>
    queryOnce(
      { connector, clock },
      dbname === undefined ? keywords : { ...keywords, dbname },
      { sql, parameters, limitMs: LIMIT_MS },
      signal,
    )
  const outcome = await ask(SERVER_QUERY)
  if (outcome.kind !== 'rows') return failureText(outcome)
  const [server = {}] = outcome.rows
  const databases = texts(server, 'databases')
  const { rows, changed, unchecked } = await readDatabases(ask, databases, Number(textColumn(server, 'number')), signal)
  const all = (column: string): readonly string[] => rows.flatMap((row) => texts(row, column))
  const usedPlugins = new Set([...texts(server, 'plugins'), ...plugins])
  const allowed = server['allowed_plugins']
  const needed = new Set([...all('libraries'), ...usedPlugins])
  const missing = await missingLibraries(ask, [...needed], server)
  if (typeof missing === 'string') return missing
  if (missing === null) unchecked.push('whether libraries are installed (only a superuser can see that)')
  const found: ServerCheckup = {
    version: textColumn(server, 'version'),
    settings: server['settings'] as ServerCheckup['settings'],
    archives_wal: server['archives'] === true,
    missing_libraries: missing?.toSorted() ?? [],
    unlisted_plugins:
      typeof allowed === 'string' ? [...usedPlugins].filter((name) => !librariesIn(allowed).includes(name)) : [],
    changed_collations: [...changed, ...all('changed')].sort(),
    unlogged_tables: all('unlogged'),
    physical_slots: texts(server, 'slots'),
    unchecked,
  }
  // A locale that is not installed has no version.
  const collationVersions = [...new Set([...all('versions'), ...(changed.length > 0 ? ['no locale'] : [])])].sort()
  return { found, databases: databases.length, collationVersions }
}

/** Runs `databaseQuery` in each database. `changed` names those whose locale is not installed, and `unchecked` says what could not be checked. */
async function readDatabases(
  ask: Ask,
  databases: readonly string[],
  version: number,
  signal: AbortSignal,
): Promise<{ readonly rows: SqlRow[]; readonly changed: string[]; readonly unchecked: string[] }> {
  const [rows, changed, unchecked]: [SqlRow[], string[], string[]] = [[], [], []]
  for (const [done, dbname] of databases.entries()) {
    if (signal.aborted) {
      unchecked.push(`${databases.length - done} databases (out of time)`)
      break
    }
    const outcome = await ask(databaseQuery(version), { dbname })
    if (outcome.kind === 'rows') rows.push(...outcome.rows)
    else if (outcome.sqlState === INVALID_PARAMETER && /locale/i.test(failureText(outcome)))
      changed.push(`default in ${dbname} (${failureText(outcome)})`)
    else unchecked.push(`database ${dbname} (${failureText(outcome)})`)
  }
  if (rows.some((row) => row['unversioned'] === true))
    unchecked.push('collations for which PostgreSQL has recorded no version')
  return { rows, changed, unchecked }
}

/**
 * Finds those of the libraries that this host lacks. PostgreSQL looks for a bare name along `dynamic_library_path`, and since version 18 also for
 * `$libdir/name`.
 * @returns the missing names, the error text of a failed query, or `null` if this role may not check
 */
async function missingLibraries(ask: Ask, names: readonly string[], server: SqlRow): Promise<string[] | string | null> {
  if (names.length === 0) return []
  const withoutLibdir = (name: string): string => name.replace(/^\$libdir\/(?=[^/]+$)/, '')
  const candidatePaths = (name: string): readonly string[] => {
    const sought = Number(textColumn(server, 'number')) >= 180000 ? withoutLibdir(name) : name
    const folders = textColumn(server, 'library_path').split(':')
    return sought.includes('/') ? [sought] : folders.map((folder) => `${folder}/${sought}`)
  }
  const outcome = await ask(MISSING_LIBRARIES, { parameters: [names.flatMap(candidatePaths)] })
  if (outcome.kind === 'error' && outcome.sqlState === INSUFFICIENT_PRIVILEGE) return null
  if (outcome.kind !== 'rows') return failureText(outcome)
  const absent = new Set(outcome.rows.map((row) => textColumn(row, 'name')))
  return [
    ...new Set(names.filter((name) => candidatePaths(name).every((place) => absent.has(place))).map(withoutLibdir)),
  ]
}

function texts(row: SqlRow, column: string): readonly string[] {
  const value = row[column]
  return Array.isArray(value) ? value.map(String) : []
}
