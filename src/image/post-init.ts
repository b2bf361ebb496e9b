import { quoteIdentifier, quoteLiteral } from '../cluster/text/sql.ts'
import { saslPrepared } from '../pg-client/saslprep.ts'
import { secretOfPrepared } from '../pg-client/scram-keys.ts'
import { STOP_RECORDING } from '../postgres/bootstrap/roles.ts'
import { isHashed, md5Secret } from '../postgres/bootstrap/scram.ts'
import type { Users } from './users.ts'

/** Builds the psql script for a new cluster, which creates extensions and the roles that the variables name. */
export function postInitScript(users: Users, humanRole: string | null, hasCron: boolean): string {
  const { admin } = users
  const roles = [
    ...(humanRole === null ? [] : [createRole(humanRole)]),
    ...(admin === null ? [] : [createRole(admin.username), ...alterAdmin(admin.username, admin.password)]),
  ]
  return [
    '\\set ON_ERROR_STOP on',
    `${STOP_RECORDING} \\g /dev/null`,
    ...roles,
    'CREATE EXTENSION IF NOT EXISTS pg_stat_statements;',
    ...(hasCron ? ['CREATE EXTENSION IF NOT EXISTS pg_cron;'] : []),
    '',
  ].join('\n')
}

/** The server gets only the hash that its `password_encryption` asks for. The variable may hold a hash already. */
function alterAdmin(name: string, password: string): readonly string[] {
  const alter = (secret: string): string =>
    `ALTER ROLE ${quoteIdentifier(name)} LOGIN CREATEROLE CREATEDB PASSWORD ${quoteLiteral(secret)};`
  if (isHashed(password)) return [alter(password)]
  return [
    "SELECT pg_catalog.current_setting('password_encryption') = 'md5' AS is_md5 \\gset",
    '\\if :is_md5',
    alter(md5Secret(name, password)),
    '\\else',
    alter(secretOfPrepared(saslPrepared(password))),
    '\\endif',
  ]
}

/** Creates the role only if it is missing, because a clone already has the roles of its source. */
function createRole(name: string): string {
  const statement = quoteLiteral(`CREATE ROLE ${quoteIdentifier(name)}`)
  return `SELECT ${statement} WHERE NOT EXISTS (SELECT FROM pg_catalog.pg_roles WHERE rolname = ${quoteLiteral(name)}) \\gexec`
}
