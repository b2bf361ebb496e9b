import { splitHostPort } from '../../cluster/text/host-port.ts'
import { quoteIdentifier } from '../../cluster/text/sql.ts'
import type { Config } from '../../config/types.ts'
import { budgetOf } from '../../ports/clock.ts'
import { printConninfo } from '../connection/conninfo.ts'
import { userKeywords } from '../connection/credentials.ts'
import { failureText, type SqlConnection } from '../connection/sql.ts'
import type { Context } from '../context.ts'
import type { SqlSessions } from '../sessions/sql-sessions.ts'
import { majorOf } from '../version.ts'
import { STOP_RECORDING } from './roles.ts'

type Parts = Pick<Context, 'clock' | 'config' | 'connector' | 'log'> & { readonly sql: SqlSessions }

type Statement = readonly [sql: string, parameters?: readonly string[]]

const OPTIONS = '-c synchronous_commit=local'
const LIMIT_MS = 120_000
const DUPLICATE_DATABASE = '42P04'

/**
 * Installs Citus in a cluster that initdb has just made (spec postgres.md 10.3).
 * @returns false if the setup failed, so that this cluster cannot be a Citus group
 */
export async function setUpCitus({ clock, config, connector, log, sql }: Parts, signal: AbortSignal): Promise<boolean> {
  const { citus, postgresql } = config()
  if (!citus) return true
  const { database } = citus
  const run = async (connection: SqlConnection, [text, parameters = []]: Statement): Promise<boolean> => {
    const outcome = await connection.query(text, parameters, budgetOf(clock, LIMIT_MS, signal))
    if (outcome.kind === 'rows' || (outcome.kind === 'error' && outcome.sqlState === DUPLICATE_DATABASE)) return true
    log.error(`Citus could not be set up in database ${database}: ${failureText(outcome)}`)
    return false
  }
  const runInDatabase = async (dbname: string, statements: readonly Statement[]): Promise<boolean> => {
    const connection = connector.connection({ ...sql.superuserKeywords, dbname, options: OPTIONS })
    try {
      for (const statement of statements) if (!(await run(connection, statement))) return false
      return true
    } finally {
      connection.close()
    }
  }
  if (database !== postgresql.database) {
    const created = await runInDatabase(postgresql.database, [[`CREATE DATABASE ${quoteIdentifier(database)}`]])
    if (!created) return false
  }
  return runInDatabase(database, statements(config(), sql))
}

function statements(config: Config, sql: SqlSessions): readonly Statement[] {
  const { citus, postgresql } = config
  const { password = '', sslcert = '', sslkey = '' } = userKeywords(postgresql.superuser)
  const secrets = printConninfo({ password, sslcert, sslkey }, majorOf(sql.serverVersion))
  const { host, port } = splitHostPort(postgresql.connectAddress ?? sql.clientAddress, 5432)
  return [
    ['CREATE EXTENSION IF NOT EXISTS citus'],
    // The servers of the Citus groups log in to each other with this row. The statement contains the password, so logging is turned off.
    ...(secrets === ''
      ? []
      : [
          [STOP_RECORDING] as const,
          ['INSERT INTO pg_catalog.pg_dist_authinfo VALUES (0, current_user, $1)', [secrets]] as const,
        ]),
    ...(citus?.group === 0
      ? [
          [
            `SELECT pg_catalog.citus_set_coordinator_host($1, $2::integer, 'primary', 'default')`,
            [host.toLowerCase(), port ?? '5432'],
          ] as const,
        ]
      : []),
  ]
}
