import { sessionOptions } from '../cluster/connections/session-settings.ts'

/** Texts as the server sent them. */
export type Rows = readonly (readonly (string | null)[])[]

/** The primary of one cluster, as a superuser sees it. */
export interface Server {
  /**
   * Runs one statement or several in one database; the rows are those of the last one.
   * @throws {ServerRefused}
   */
  rows(database: string, sql: string): Promise<Rows>
  /** As `rows`, in a session of its own, for work that can take minutes. Only servers that keep their sessions need it. */
  rowsApart?(database: string, sql: string): Promise<Rows>
}

/** What a server said no to, or that it did not answer. */
export class ServerRefused extends Error {
  /** `null`: it is no error of a server. */
  readonly sqlState: string | null

  constructor(message: string, sqlState: string | null) {
    super(message)
    this.sqlState = sqlState
  }
}

/**
 * Of every session of an upgrade: it may write to a side that is closed and change definitions, and no statement of it, some of which have a
 * password, gets into the log or the statistics of the server.
 */
export const SESSION_OPTIONS = sessionOptions(
  { major: 0, isSuperuser: true },
  {
    'matriarch_upgrade.ddl': 'on',
    // Event triggers that audit DDL would note the password, and write rows that the other side has too.
    session_replication_role: 'replica',
    'pgaudit.log': 'none',
    'pg_stat_statements.track': 'none',
    log_statement: 'none',
    log_min_duration_statement: '-1',
    log_min_error_statement: 'panic',
  },
)

/** These cannot be among the options: a version that does not know one refuses the connection. */
export const LIFT_TIMEOUTS = `SELECT pg_catalog.set_config(name, '0', false) FROM pg_catalog.pg_settings
  WHERE name IN ('transaction_timeout', 'idle_session_timeout')`

/** For a transaction that compares: both sides print a value alike, no lock is awaited for ever, and no time goes into compiling. */
export const SAME_TEXT = [
  "timezone = 'UTC'",
  "datestyle = 'iso, mdy'",
  'intervalstyle = postgres',
  'extra_float_digits = 3',
  'bytea_output = hex',
  "lc_monetary = 'C'",
  'quote_all_identifiers = off',
  "lock_timeout = '60s'",
  'jit = off',
]
  .map((setting) => `SET LOCAL ${setting}`)
  .join('; ')

/** `150020` is 15.20. @throws {ServerRefused} */
export async function versionOf(server: Server): Promise<number> {
  return Number((await server.rows('postgres', 'SHOW server_version_num'))[0]?.[0])
}
