import type { CommitSettings } from '../../ports/postgres-sql.ts'
import { type SqlRow, textColumn } from '../connection/sql.ts'
import { SERVER_SETTINGS } from './server-settings.ts'

/** The query finds up to five defaults of `synchronous_commit` (of the server, a role or a database) with which commits wait for no standby. */
export const commitSettingsQuery = (settings: string): string => `WITH defaults(source, value) AS (
  SELECT CASE WHEN sourcefile LIKE '%/postgresql.auto.conf' THEN 'ALTER SYSTEM' ELSE 'the configuration' END, setting
  FROM ${settings} s WHERE name = 'synchronous_commit'
  UNION ALL
  SELECT CASE WHEN r.oid IS NULL AND d.oid IS NOT NULL THEN pg_catalog.format('ALTER DATABASE %I', d.datname)
      ELSE 'ALTER ROLE ' || coalesce(pg_catalog.quote_ident(r.rolname), 'ALL')
        || coalesce(' IN DATABASE ' || pg_catalog.quote_ident(d.datname), '') END,
    pg_catalog.split_part(item, '=', 2)
  FROM pg_catalog.pg_db_role_setting s
    LEFT JOIN pg_catalog.pg_database d ON d.oid = s.setdatabase LEFT JOIN pg_catalog.pg_roles r ON r.oid = s.setrole,
    pg_catalog.unnest(s.setconfig) item
  WHERE pg_catalog.split_part(item, '=', 1) = 'synchronous_commit')
SELECT pg_catalog.current_setting('fsync') AS fsync,
  pg_catalog.current_setting('synchronous_standby_names') AS names,
  pg_catalog.to_json(ARRAY(SELECT source FROM defaults WHERE pg_catalog.lower(value) IN ('local', 'off', 'false', 'no', '0')
    ORDER BY 1 LIMIT 5)) AS sources`

export const COMMIT_SETTINGS = commitSettingsQuery(SERVER_SETTINGS)

export function readCommitSettings(row: SqlRow | undefined): CommitSettings | null {
  if (!row || !Array.isArray(row['sources'])) return null
  return {
    fsync: textColumn(row, 'fsync') === 'on',
    standbyNames: textColumn(row, 'names'),
    localCommitSources: row['sources'].map(String),
  }
}
