import { quoteIdentifier, quoteLiteral } from '../cluster/text/sql.ts'
import type { Users } from './users.ts'

/**
 * Builds the psql script for a new cluster, which creates extensions and the roles that the variables name.
 * @param humans the group role for people, or `null` for none
 */
export function firstStatements(users: Users, humans: string | null, hasCron: boolean): string {
  const { admin } = users
  const roles = [
    ...(humans === null ? [] : [createRole(humans)]),
    ...(admin === null
      ? []
      : [
          createRole(admin.username),
          `ALTER ROLE ${quoteIdentifier(admin.username)} LOGIN CREATEROLE CREATEDB PASSWORD ${quoteLiteral(admin.password)};`,
        ]),
  ]
  return [
    '\\set ON_ERROR_STOP on',
    // The passwords below must reach no log.
    "SET log_statement = 'none'; SET log_min_duration_statement = -1; SET log_min_error_statement = 'panic';",
    ...roles,
    'CREATE EXTENSION IF NOT EXISTS pg_stat_statements;',
    ...(hasCron ? ['CREATE EXTENSION IF NOT EXISTS pg_cron;'] : []),
    '\\connect template1',
    'CREATE EXTENSION IF NOT EXISTS pg_stat_statements;',
    '',
  ].join('\n')
}

/** Creates the role only if it is missing, because a clone already has the roles of its source. */
function createRole(name: string): string {
  const statement = quoteLiteral(`CREATE ROLE ${quoteIdentifier(name)}`)
  return `SELECT ${statement} WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = ${quoteLiteral(name)}) \\gexec`
}
