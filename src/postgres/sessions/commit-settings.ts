import { readFile } from 'node:fs/promises'
import { CONFINED_LOGIN } from '../../cluster/reports/commit-wait.ts'
import type { CommitSettings } from '../../ports/postgres-sql.ts'
import { type SqlRow, textColumn } from '../connection/sql.ts'
import { errorCode } from '../files.ts'
import { SERVER_SETTINGS } from './server-settings.ts'

const LIBRARY = 'matriarch_commit_wait'

/**
 * The query finds up to five defaults of `synchronous_commit` (of the server, a role or a database) with which commits wait for no standby, and as
 * many of `session_preload_libraries` without matriarch_commit_wait. `earlier_sessions` are the clients' sessions that may have begun before the last
 * reload, and so may lack that library.
 */
export const commitSettingsQuery = (settings: string): string => `WITH server(name, source, value) AS (
  SELECT name, CASE WHEN sourcefile LIKE '%/postgresql.auto.conf' THEN 'ALTER SYSTEM' ELSE 'the configuration' END, setting
  FROM ${settings} s WHERE name IN ('synchronous_commit', 'synchronous_standby_names', 'session_preload_libraries')
), logins(name, source, value) AS (
  SELECT pg_catalog.split_part(item, '=', 1),
    CASE WHEN r.oid IS NULL AND d.oid IS NOT NULL THEN pg_catalog.format('ALTER DATABASE %I', d.datname)
      ELSE 'ALTER ROLE ' || coalesce(pg_catalog.quote_ident(r.rolname), 'ALL')
        || coalesce(' IN DATABASE ' || pg_catalog.quote_ident(d.datname), '') END,
    pg_catalog.split_part(item, '=', 2)
  FROM pg_catalog.pg_db_role_setting s
    LEFT JOIN pg_catalog.pg_database d ON d.oid = s.setdatabase LEFT JOIN pg_catalog.pg_roles r ON r.oid = s.setrole,
    pg_catalog.unnest(s.setconfig) item
), defaults AS (SELECT * FROM server UNION ALL SELECT * FROM logins)
SELECT pg_catalog.current_setting('fsync') AS fsync,
  pg_catalog.current_setting('synchronous_standby_names') AS names,
  (SELECT source FROM server WHERE name = 'synchronous_standby_names') AS names_source,
  pg_catalog.to_json(ARRAY(SELECT source FROM defaults WHERE name = 'synchronous_commit'
    AND pg_catalog.lower(value) IN ('local', 'off', 'false', 'no', '0') ORDER BY 1 LIMIT 5)) AS sources,
  pg_catalog.current_setting('shared_preload_libraries') ~ '${LIBRARY}' AS in_all_sessions,
  EXISTS (SELECT FROM server WHERE name = 'session_preload_libraries' AND value ~ '${LIBRARY}') AS in_new_sessions,
  pg_catalog.to_json(ARRAY(SELECT source FROM defaults WHERE name = 'session_preload_libraries' AND source <> 'the configuration'
    AND value !~ '${LIBRARY}' AND pg_catalog.strpos(value, '${CONFINED_LOGIN}') = 0 ORDER BY 1 LIMIT 5)) AS overrides,
  pg_catalog.to_json(ARRAY(SELECT pid || ' ' || backend_start FROM pg_catalog.pg_stat_get_activity(NULL)
    WHERE backend_type = 'client backend' AND state <> 'starting' AND application_name !~* '^(patroni|matriarch)'
      AND backend_start < pg_catalog.pg_conf_load_time() + '5 s')) AS earlier_sessions`

export const COMMIT_SETTINGS = commitSettingsQuery(SERVER_SETTINGS)

/** Reads the answers of one server to `commitSettingsQuery`. */
export class CommitSettingsReader {
  /** Whether each of `earlier_sessions` lacks the library. That is fixed at its login. */
  readonly #lacksLibrary = new Map<string, boolean>()

  async read(row: SqlRow | undefined): Promise<CommitSettings | null> {
    if (!row || !Array.isArray(row['sources'])) return null
    const texts = (column: unknown): readonly string[] => (Array.isArray(column) ? column.map(String) : [])
    const [isInAll, isInNew] = [row['in_all_sessions'] === true, row['in_new_sessions'] === true]
    return {
      fsync: textColumn(row, 'fsync') === 'on',
      standbyNames: textColumn(row, 'names'),
      standbyNamesSource: textColumn(row, 'names_source'),
      localCommitSources: texts(row['sources']),
      commitWait: {
        isLoaded: isInAll || isInNew,
        overriddenBy: isInAll ? [] : texts(row['overrides']),
        olderSessions: isInAll || !isInNew ? 0 : await this.#countWithoutLibrary(texts(row['earlier_sessions'])),
      },
    }
  }

  async #countWithoutLibrary(sessions: readonly string[]): Promise<number> {
    const [known, present] = [this.#lacksLibrary, new Set(sessions)]
    for (const session of known.keys()) if (!present.has(session)) known.delete(session)
    for (const session of sessions) if (!known.has(session)) known.set(session, await lacksLibrary(session))
    return sessions.filter((session) => known.get(session)).length
  }
}

/** No view lists the libraries of another session. A process that has ended lacks nothing, and one that cannot be examined may lack it. */
function lacksLibrary(session: string): Promise<boolean> {
  return readFile(`/proc/${Number.parseInt(session, 10)}/maps`, 'latin1').then(
    (maps) => maps !== '' && !maps.includes(`/${LIBRARY}.so`),
    (error: unknown) => !['ENOENT', 'ESRCH'].includes(errorCode(error)),
  )
}
