/**
 * Creates the users and databases of a cluster's manifest by SQL on its leader, and keeps their passwords and grants up
 * to date. Nothing is ever dropped.
 *
 * The server may also have databases that teams have requested with `Database` objects. Those objects hold their names,
 * which the manifest cannot take over. A `Provision` pairs a query that shows whether something exists with the
 * statement that creates it.
 */
import type { Client } from 'pg'
import { errorText } from '../cluster/text/error-text.ts'
import { quoteIdentifier, quoteLiteral } from '../cluster/text/sql.ts'
import { isScramOf, scramSecret } from '../postgres/bootstrap/scram.ts'
import { holderOfDatabase, withoutDatabaseOwnedEntries } from './core/database-objects/ownership.ts'
import { connectGrant } from './core/database-objects/statements.ts'
import { lockOutInheritedPooler, membershipProvisions } from './core/databases/memberships.ts'
import { poolerLookup } from './core/databases/pooler-lookup.ts'
import { preparedProvisions } from './core/databases/prepared-provisions.ts'
import type { Provision } from './core/databases/provision.ts'
import { roleSteps, type ServerFacts, usersOf } from './core/databases/roles.ts'
import { copyUserAttributes, isLoginOf, loginProvisions } from './core/databases/rotation.ts'
import type { ClusterSpec, PoolerSpec, RoleFlag } from './core/manifest/manifest.ts'
import type { Observation } from './observation.ts'
import { inDatabase, type LeaderLogin, withLeader } from './parts/leader-access.ts'
import type { ReconcileScope } from './parts/reconcile-scope.ts'

interface Role extends Readonly<Record<string, unknown>> {
  readonly rolname: string
  readonly rolpassword: string | null
  readonly comment: string | null
}

/** Pairs each column of `pg_authid` with the manifest's flag for it. */
const RIGHTS: readonly (readonly [string, RoleFlag])[] = [
  ['rolsuper', 'superuser'],
  ['rolinherit', 'inherit'],
  ['rolcanlogin', 'login'],
  ['rolcreaterole', 'createrole'],
  ['rolcreatedb', 'createdb'],
  ['rolreplication', 'replication'],
  ['rolbypassrls', 'bypassrls'],
]

/** Creates and updates the manifest's users and databases, as soon as there is a primary. @returns what went wrong */
export async function ensureUsersAndDatabases(
  scope: ReconcileScope,
  { leader, members }: Pick<Observation, 'leader' | 'members'>,
  passwords: ReadonlyMap<string, string>,
): Promise<string | null> {
  const { manifest, settings, log, recent } = scope
  const isReady = members?.some(({ isLeader, isHealthy }) => isLeader && isHealthy) === true
  if (!isReady || !leader || manifest.spec.standby || !settings.enable_database_access) return null
  // The work is skipped if it has succeeded with the same input within the last minute.
  const input = [manifest.generation, leader.ip, ...passwords, ...manifest.spec.grants]
  return recent.unlessDone(`${manifest.uid} databases`, input, async () => {
    const work = new Provisioning()
    await work.attempt('', () =>
      withLeader(scope, leader, passwords, (access) => syncDatabases(scope, access, passwords, work)),
    )
    if (work.changes > 0)
      log.info(`${manifest.namespace}/${manifest.name}: ${work.changes} changes to users and databases`)
    return work.failures.length === 0 ? null : `users and databases: ${work.failures.slice(0, FAILURES_MAX).join('; ')}`
  })
}

const FAILURES_MAX = 3

/** Collects the failures of single roles and databases, so that the work on the others goes on. */
export class Provisioning {
  changes = 0
  readonly failures: string[] = []

  /**
   * @param subject is put before the error's text; `''` puts nothing there
   * @param work returns the number of changes that it made
   */
  async attempt(subject: string, work: () => Promise<number | undefined>): Promise<void> {
    try {
      const changed = (await work()) ?? 0
      this.changes += changed
    } catch (error) {
      this.failures.push(subject === '' ? errorText(error) : `${subject}: ${errorText(error)}`)
    }
  }
}

/**
 * Creates the manifest's users and databases that the leader lacks, and gives the users the passwords of their Secrets. It works in this order:
 * roles, databases and passwords; role memberships; the objects inside each database; the settings of rotated login roles; the pooler's access to the
 * databases of `Database` objects.
 * @param passwords by user name
 */
async function syncDatabases(
  { manifest, settings, clock, log }: Pick<ReconcileScope, 'manifest' | 'settings' | 'clock' | 'log'>,
  access: LeaderLogin,
  passwords: ReadonlyMap<string, string>,
  work: Provisioning,
): Promise<undefined> {
  const manifestSpec = manifest.spec
  const manifestUsers = usersOf(manifestSpec)
  if (manifestUsers.size === 0 && manifestSpec.databases.size === 0 && !manifestSpec.clone) return
  // With password rotation, a user logs in through a separate role, whose name only `passwords` has.
  const rotatedLoginOf = (user: string): string | undefined =>
    [...passwords.keys()].find((name) => isLoginOf(user, name) && !manifestUsers.has(name))
  await inDatabase(access, 'postgres', async (client) => {
    const rows = await readRoles(client)
    const facts = await serverFacts(client, rows)
    // Users and databases that belong to a `Database` object are taken out of the manifest, and reported as conflicts.
    const { spec, conflicts } = withoutDatabaseOwnedEntries(manifestSpec, facts)
    work.failures.push(...conflicts)
    for (const step of roleSteps({ spec }, facts)) {
      await work.attempt(step.kind === 'sql' ? step.text : `user ${step.user}`, async () => {
        if (step.kind === 'sql') return client.query(step.text).then(() => 1)
        const rotated = rotatedLoginOf(step.user)
        const made = rotated
          ? await applyProvisions(client, loginProvisions(step.user, rotated, settings, clock.wallMs()))
          : 0
        const login = rotated ?? step.user
        const stored = rows.find(({ rolname }) => rolname === login)?.rolpassword ?? ''
        return made + (await setPassword(client, login, passwords.get(login) ?? '', stored))
      })
    }
    // A clone has inherited the pooler user of its source, whose password must stop working here.
    for (const provision of [...lockOutInheritedPooler(spec), ...membershipProvisions(spec, settings)])
      await work.attempt(provision.make, () => applyProvisions(client, [provision]))
    await provisionEachDatabase(spec, access, client, work)
    // The settings of each user are copied to its rotated login role again, because an entry of `preparedDatabases` may just have changed the user's
    // search path.
    for (const user of usersOf(spec).keys()) {
      const login = rotatedLoginOf(user)
      if (login) await work.attempt(`user ${user}`, () => applyProvisions(client, copyUserAttributes(user, login)))
    }
    for (const failure of spec.pooler ? await admitPooler(spec.pooler, facts, access, client) : [])
      log.warning(`${manifest.namespace}/${manifest.name}: the pooler is not admitted to ${JSON.stringify(failure)}`)
  })
}

/**
 * Sets a role's password, unless `password` is empty or the role has it already.
 * @param stored the verifier in `pg_authid`
 * @returns 1 if the password has changed, and otherwise 0
 */
export async function setPassword(client: Client, login: string, password: string, stored: string): Promise<number> {
  if (password === '' || (await isScramOf(stored, password))) return 0
  // The statement carries a SCRAM verifier rather than the password, because the server may log it.
  const verifier = await scramSecret(password)
  await client.query(`ALTER ROLE ${quoteIdentifier(login)} PASSWORD ${quoteLiteral(verifier)}`)
  return 1
}

/** Creates the grants, schemas and extensions in each database. The pooler's grant comes first: its clients must not wait for a missing extension. */
async function provisionEachDatabase(
  { pooler, prepared }: ClusterSpec,
  access: LeaderLogin,
  client: Client,
  work: Provisioning,
): Promise<void> {
  // A `datconnlimit` of -2 marks a database whose DROP was interrupted.
  const { rows } = await client.query<{ datname: string }>(
    'SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2',
  )
  // The databases of `Database` objects are left to `admitPooler`: their teams can make sessions in them fail, which must not fail the cluster. The
  // facts are read after the list, so that they include a `Database` which has just been created.
  const facts = await serverFacts(client, await readRoles(client))
  const databasesWithoutObject = rows.filter(({ datname }) => !holderOfDatabase(facts, datname))
  const wanted = [
    ...(pooler ? databasesWithoutObject.map(({ datname }) => [datname, [poolerLookup(pooler)]] as const) : []),
    ...prepared.map((database) => [database.name, preparedProvisions(database)] as const),
  ]
  for (const [name, provisions] of wanted) {
    access.signal.throwIfAborted()
    await work.attempt(`database ${name}`, () =>
      inDatabase(access, name, (inside) => applyProvisions(inside, provisions)),
    )
  }
}

/** A team can hold locks in its database for days, and the cluster's reconcile must not wait for them. */
const SHORT_LOCK_TIMEOUT = "SET lock_timeout = '100ms'"

/**
 * Lets a new user of the pooler into the databases of `Database` objects. Their own reconcile does that too, but a
 * database outlives its object, and a clone has no such objects.
 * @returns the failures, which do not count against the cluster
 */
async function admitPooler(
  pooler: PoolerSpec,
  facts: ServerFacts,
  access: LeaderLogin,
  client: Client,
): Promise<readonly string[]> {
  const work = new Provisioning()
  await work.attempt('', async () => {
    const { rows } = await client.query<{ datname: string }>(
      "SELECT datname FROM pg_database WHERE datallowconn AND NOT has_database_privilege($1::name, oid, 'CONNECT')",
      [pooler.user],
    )
    for (const { datname } of rows.filter((one) => holderOfDatabase(facts, one.datname))) {
      const provisions = [poolerLookup(pooler), connectGrant(datname, pooler.user, 'CONNECT')]
      await work.attempt(`database ${datname}`, () =>
        inDatabase(access, datname, (inside) =>
          inside.query(SHORT_LOCK_TIMEOUT).then(() => applyProvisions(inside, provisions)),
        ),
      )
    }
    return 0
  })
  return work.failures
}

/** Creates what is missing. @returns how many of the provisions had to be carried out */
export async function applyProvisions(client: Client, provisions: readonly Provision[]): Promise<number> {
  let made = 0
  for (const { isThere, make } of provisions) {
    if ((await client.query(isThere)).rows.length > 0) continue
    await client.query(make)
    made += 1
  }
  return made
}

/** The texts are cut, because any user can store a password verifier of many megabytes, and the size of all answers is limited. */
const ROLES = `SELECT rolname, ${RIGHTS.map(([column]) => column).join(', ')}, left(rolpassword, 200) AS rolpassword,
  left(shobj_description(oid, 'pg_authid'), 200) AS comment FROM pg_catalog.pg_authid`

export async function readRoles(client: Client): Promise<readonly Role[]> {
  return (await client.query<Role>(ROLES)).rows
}

export async function serverFacts(client: Client, roles: readonly Role[]): Promise<ServerFacts> {
  const databases = await client.query<{ datname: string; owner: string }>(
    'SELECT datname, pg_catalog.pg_get_userbyid(datdba) AS owner FROM pg_catalog.pg_database',
  )
  return {
    roles: new Map(
      roles.map((row) => {
        const flags = new Set(RIGHTS.filter(([column]) => row[column] === true).map(([, flag]) => flag))
        return [row.rolname, { flags, comment: row.comment ?? '' }] as const
      }),
    ),
    databases: new Map(databases.rows.map(({ datname, owner }) => [datname, owner])),
  }
}
