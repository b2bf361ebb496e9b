/*
 * Plans the bounds of a Database's logins: the databases that they can enter, and how many connections they get.
 *
 * PostgreSQL cannot revoke CONNECT from one role, and revoking it from PUBLIC would lock out the roles that are created
 * later. A pg_hba rule would be missing from the user's own rules. So in each other database a login gets a library to
 * preload that does not exist, which ends its sessions at their start. Only a superuser can change that parameter, and
 * replicas and clones have it too.
 *
 * A value for all databases would close new ones at once. But the login's own database would then need a copy of the
 * server's value, which differs between members and changes without the operator.
 */
import { CONFINED_LOGIN } from '../../../cluster/reports/commit-wait.ts'
import { quoteIdentifier, quoteLiteral } from '../../../cluster/text/sql.ts'
import type { Texts } from '../kinds/parts.ts'

export const PRELOAD = 'session_preload_libraries'
/** Servers store this text, by which the operator tells its values from an administrator's. */
export const REFUSAL = CONFINED_LOGIN

/** Nothing tells the operator of a database or a grant that was made by hand, so it looks this often. */
export const BOUNDS_RECHECK_MS = 60_000

export interface LoginFacts {
  readonly name: string
  /** The databases that it can enter only because PUBLIC can. */
  readonly foreign: readonly string[]
  /** Its values of the parameter, by database. */
  readonly values: Texts
}

/** @returns the statements that close the foreign databases to the login, and open the others. An administrator's values stay */
export function confinement({ name, foreign, values }: LoginFacts): readonly string[] {
  const role = quoteIdentifier(name)
  const stored = new Map(Object.entries(values))
  return [...new Set([...foreign, ...stored.keys()])].flatMap((database) => {
    const now = stored.get(database)
    if (now !== undefined && !now.startsWith(`"${REFUSAL}`)) return []
    const alter = `ALTER ROLE ${role} IN DATABASE ${quoteIdentifier(database)}`
    if (!foreign.includes(database)) return [`${alter} RESET ${PRELOAD}`]
    const refusal = `${REFUSAL} To admit it within two minutes: GRANT CONNECT ON DATABASE ${quoteIdentifier(database)} TO ${role}`
    // PostgreSQL stores a library's name like an identifier.
    return now === quoteIdentifier(refusal) ? [] : [`${alter} SET ${PRELOAD} = ${quoteLiteral(refusal)}`]
  })
}

export const NO_LIMIT = -1
/** Of the image's smallest `max_connections`, this holds one user's full pools. Two such shares leave room for others. */
const DEFAULT_PERCENT = 40

export interface ShareFacts {
  readonly database: string
  readonly maxConnections: number
  readonly sessions: number
  readonly databaseLimit: number
  /** The owner role cannot log in, so its limit is free to record the share that the operator has last applied. */
  readonly owner: { readonly name: string; readonly limit: number }
  readonly logins: readonly { readonly name: string; readonly limit: number }[]
}

/**
 * Limits the database, and also each login, because the team owns the database and can lift its limit. A limit that an
 * administrator has given to a login stays, and so does a lower one of the database.
 * @param chosen `spec.databaseObjects.connectionLimit`
 */
export function connectionShare(facts: ShareFacts, chosen: number | null): readonly string[] {
  const { database, databaseLimit, owner, logins } = facts
  // A database that was in use before it had a share keeps room for its clients.
  const earlier = owner.limit === NO_LIMIT ? Math.max(databaseLimit, Math.ceil(1.5 * facts.sessions)) : owner.limit
  const share = chosen ?? Math.max(Math.ceil((facts.maxConnections * DEFAULT_PERCENT) / 100), earlier)
  const isOwn = (limit: number): boolean => limit === NO_LIMIT || limit === owner.limit
  const roles = [owner, ...logins].filter(({ limit }) => isOwn(limit) && limit !== share)
  const most = Math.max(share, ...logins.map(({ limit }) => (isOwn(limit) ? 0 : limit)))
  const keepsLimit = databaseLimit === most || (databaseLimit < most && !isOwn(databaseLimit))
  return [
    ...new Set(roles.map(({ name }) => `ALTER ROLE ${quoteIdentifier(name)} CONNECTION LIMIT ${share}`)),
    ...(keepsLimit ? [] : [`ALTER DATABASE ${quoteIdentifier(database)} CONNECTION LIMIT ${most}`]),
  ]
}
