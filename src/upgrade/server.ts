import { sessionOptions } from '../cluster/connections/session-settings.ts'

/** The database in which queries about the whole cluster run. */
export const MAINTENANCE_DATABASE = 'postgres'

export const USER_DATABASES_SQL = 'SELECT datname FROM pg_catalog.pg_database WHERE datallowconn AND NOT datistemplate'

/** The values are the texts that the server sent. */
export type Rows = readonly (readonly (string | null)[])[]

/** The primary of one cluster, as a superuser sees it. */
export interface Server {
  /**
   * Runs one or more statements in one database, and returns the rows of the last one.
   * @throws {ServerRefused}
   */
  rows(database: string, sql: string): Promise<Rows>
  /** Works like `rows`, but in a separate session, for work that can take minutes. Only servers that keep their sessions need it. */
  rowsInOwnSession?(database: string, sql: string): Promise<Rows>
}

/** A server has refused a statement, or has not answered. */
export class ServerRefused extends Error {
  /** It is `null` if the error did not come from a server. */
  readonly sqlState: string | null

  constructor(message: string, sqlState: string | null) {
    super(message)
    this.sqlState = sqlState
  }
}

/**
 * The options of every session of an upgrade. The session may write to a cluster that is closed to clients, and may run DDL. None of its
 * statements gets into the server's log or statistics, because some of them contain a password.
 */
export const SESSION_OPTIONS = sessionOptions(
  { major: 0, isSuperuser: true },
  {
    'matriarch_upgrade.ddl': 'on',
    // Event triggers that audit DDL would record a password, and write rows that the other cluster has too.
    session_replication_role: 'replica',
    'pgaudit.log': 'none',
    'pg_stat_statements.track': 'none',
    log_statement: 'none',
    log_min_duration_statement: '-1',
    log_min_error_statement: 'panic',
  },
)

/**
 * Turns off the timeouts and the log sampling that only some versions have. They cannot be connection options, because a version that does not know one would refuse
 * the connection.
 */
export const NO_TIMEOUTS_OR_SAMPLING = `SELECT pg_catalog.set_config(name, '0', false) FROM pg_catalog.pg_settings
  WHERE name IN ('transaction_timeout', 'idle_session_timeout', 'log_statement_sample_rate', 'log_transaction_sample_rate')`

/**
 * The settings for a transaction that compares the two clusters. Both print a value alike, no lock is awaited for ever, and no time goes into JIT
 * compilation.
 */
export const COMPARISON_SETTINGS = [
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

/** Returns the first value of the first row, or `null` if there is none. @throws {ServerRefused} */
export async function queryValue(server: Server, sql: string, database = MAINTENANCE_DATABASE): Promise<string | null> {
  return (await server.rows(database, sql))[0]?.[0] ?? null
}

/** Returns the first value of each row, without the nulls. @throws {ServerRefused} */
export async function queryColumn(server: Server, sql: string, database = MAINTENANCE_DATABASE): Promise<string[]> {
  return (await server.rows(database, sql)).flatMap(([value]) => value ?? [])
}

/** Returns `server_version_num`, such as `150020` for 15.20. @throws {ServerRefused} */
export async function versionOf(server: Server): Promise<number> {
  return Number(await queryValue(server, 'SHOW server_version_num'))
}
