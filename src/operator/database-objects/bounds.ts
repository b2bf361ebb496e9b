// Keeps the logins of Databases out of other databases, and within their share of the connections.
import type { Client } from 'pg'
import type { ServerFacts } from '../../cluster/provisioning/roles.ts'
import {
  confinement,
  connectionShare,
  type LoginFacts,
  NO_LIMIT,
  PRELOAD,
  REFUSAL,
  type ShareFacts,
} from '../core/database-objects/bounds.ts'
import { holderOfDatabase, holderOfRole, ownerRoleOf } from '../core/database-objects/ownership.ts'
import { databaseNameOf } from '../core/database-objects/request.ts'
import { TemporaryError } from '../core/database-objects/status.ts'
import type { ClusterSpec } from '../core/manifest/manifest.ts'
import { inDatabase, type LeaderLogin } from '../parts/leader-access.ts'
import { listMembers } from '../parts/objects.ts'
import type { ReconcileScope } from '../parts/reconcile-scope.ts'

type Scope = Pick<ReconcileScope, 'api' | 'manifest' | 'settings' | 'budget'>

/** The most sessions that the database has on any member. */
export type SessionCount = (database: string) => Promise<number>

interface ShareOrder {
  readonly database: string
  readonly logins: readonly string[]
  readonly chosen: number | null
}

/** The values of the parameter for the role `l`, as a JSON map by database. */
const VALUES = `(SELECT coalesce(json_object_agg(datname, substr(setting, ${PRELOAD.length + 2})), '{}')
  FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) setting
  WHERE setrole = l.oid AND starts_with(setting, '${PRELOAD}='))`

/**
 * A database is not foreign if the login, or one of its groups, has a privilege or an object there. Large objects and
 * default privileges do not count, because any role that has once entered can make those.
 */
const LOGINS = `WITH RECURSIVE membership (login, role) AS (
    SELECT oid, oid FROM pg_roles WHERE rolname = ANY ($1)
    UNION SELECT login, roleid FROM membership JOIN pg_auth_members ON member = role
  )
  SELECT l.rolname AS name, ${VALUES} AS values, ARRAY(
    SELECT datname::text FROM pg_database d
    WHERE datallowconn AND datconnlimit <> -2 AND has_database_privilege(l.oid, d.oid, 'CONNECT')
      AND NOT EXISTS (SELECT FROM membership JOIN pg_roles r ON r.oid = role
        WHERE login = l.oid AND (r.rolsuper OR r.rolname IN ('pg_read_all_data', 'pg_write_all_data')))
      AND d.oid NOT IN (SELECT DISTINCT CASE dbid WHEN 0 THEN objid ELSE dbid END
        FROM membership JOIN pg_shdepend ON refclassid = 'pg_authid'::regclass AND refobjid = role
        WHERE login = l.oid AND classid = ANY ('{pg_database,pg_namespace,pg_class,pg_proc}'::regclass[]))
  ) AS foreign
  FROM pg_roles l WHERE rolname = ANY ($1)`

const REFUSALS = `SELECT setrole, setdatabase FROM pg_db_role_setting, unnest(setconfig) setting
  WHERE starts_with(setting, '${PRELOAD}="${REFUSAL}')`

const END_REFUSED_SESSIONS = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
  WHERE usename = ANY ($1) AND (usesysid, datid) IN (${REFUSALS})`

const CONFINED_LOGINS = `SELECT rolname AS name, ${VALUES} AS values FROM pg_roles l
  WHERE l.oid IN (SELECT setrole FROM (${REFUSALS}) refusals)`

const SHARE = `SELECT datname AS database, current_setting('max_connections')::int AS "maxConnections",
    pg_stat_get_db_numbackends(oid) AS sessions, datconnlimit AS "databaseLimit",
    (SELECT json_build_object('name', rolname, 'limit', rolconnlimit) FROM pg_roles WHERE oid = datdba) AS owner,
    (SELECT coalesce(json_agg(json_build_object('name', rolname, 'limit', rolconnlimit)), '[]') FROM pg_roles
      WHERE rolname = ANY ($2)) AS logins
  FROM pg_database WHERE datname = $1 AND datconnlimit <> -2`

/** Maps the name of each Database that holds roles, whether or not its object still exists, to its logins. */
export function loginsByDatabase(facts: ServerFacts): ReadonlyMap<string, readonly string[]> {
  const logins = new Map<string, readonly string[]>()
  for (const [role, { flags }] of facts.roles) {
    const name = flags.has('login') ? holderOfRole(facts, role)?.name : undefined
    if (name !== undefined) logins.set(name, [...(logins.get(name) ?? []), role])
  }
  return logins
}

/** Applies the bounds to the logins of the Database with this name. @returns the number of changes */
export async function keepBounds(
  client: Client,
  { databaseObjects }: ClusterSpec,
  facts: ServerFacts,
  [name, logins]: readonly [string, readonly string[]],
  mostSessions: SessionCount,
): Promise<number> {
  const { rows } = await client.query<LoginFacts>(LOGINS, [logins])
  let changes = 0
  for (const login of rows) changes += await inOneTransaction(client, confinement(login))
  await client.query(END_REFUSED_SESSIONS, [logins])
  const database = databaseNameOf(name)
  if (!holderOfDatabase(facts, database)) return changes
  const members = logins.filter((login) => login !== ownerRoleOf(name))
  const order = { database, logins: members, chosen: databaseObjects.connectionLimit }
  return changes + (await applyShare(client, order, mostSessions))
}

/** A connection limit applies on each member, so a database's first share has room for its sessions on the busiest. */
export async function applyShare(
  client: Client,
  { database, logins, chosen }: ShareOrder,
  mostSessions: SessionCount,
): Promise<number> {
  const [share] = (await client.query<ShareFacts>(SHARE, [database, logins])).rows
  if (!share) return 0
  const sessions = Math.max(share.sessions, share.owner.limit === NO_LIMIT ? await mostSessions(database) : 0)
  return inOneTransaction(client, connectionShare({ ...share, sessions }, chosen))
}

/** Asks each of the cluster's pods, with the leader's login. One that does not answer has no sessions. */
export function sessionsOnMembers(scope: Scope, access: LeaderLogin): SessionCount {
  return async (database) => {
    const pods = await listMembers(scope)
    if (typeof pods === 'string') throw new TemporaryError(`the members cannot be listed: ${pods}`)
    const count = (host: string): Promise<number> =>
      inDatabase({ ...access, login: { ...access.login, host } }, 'postgres', async (client) => {
        return (await client.query('SELECT FROM pg_stat_activity WHERE datname = $1', [database])).rows.length
      }).catch(() => 0)
    const hosts = pods.flatMap((pod) => pod.status?.podIP || [])
    return Math.max(0, ...(await Promise.all(hosts.map(count))))
  }
}

/** Ends the confinement of the logins that an administrator has taken over from their Database. */
export async function releaseFormerLogins(client: Client, facts: ServerFacts): Promise<number> {
  const { rows } = await client.query<Omit<LoginFacts, 'foreign'>>(CONFINED_LOGINS)
  const former = rows.filter(({ name }) => facts.roles.has(name) && !holderOfRole(facts, name))
  return inOneTransaction(
    client,
    former.flatMap((login) => confinement({ ...login, foreign: [] })),
  )
}

async function inOneTransaction(client: Client, statements: readonly string[]): Promise<number> {
  if (statements.length > 0) await client.query(statements.join(';\n'))
  return statements.length
}
