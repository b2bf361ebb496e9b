/** Texts as the server sent them. */
export type Rows = readonly (readonly (string | null)[])[]

/** The primary of one cluster, as a superuser sees it. */
export interface Server {
  /**
   * Runs one statement or several in one database; the rows are those of the last one.
   * @throws {ServerRefused}
   */
  rows(database: string, sql: string): Promise<Rows>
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
export const SESSION_OPTIONS = [
  // The owner of a database can set defaults for it, and make functions in it: they must not steer a superuser.
  'search_path=pg_catalog',
  'role=none',
  'standard_conforming_strings=on',
  'default_transaction_read_only=off',
  'statement_timeout=0',
  'matriarch_upgrade.ddl=on',
  // Event triggers that audit DDL would note the password, and write rows that the other side has too.
  'session_replication_role=replica',
  'pgaudit.log=none',
  'pg_stat_statements.track=none',
  'log_statement=none',
  'log_min_duration_statement=-1',
  'log_min_error_statement=panic',
]
  .map((setting) => `-c ${setting}`)
  .join(' ')
