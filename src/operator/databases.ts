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
import { applyProvisions, readRoles, serverFacts, setPassword } from '../postgres/bootstrap/provisioning.ts'
import { holderOfDatabase, withoutDatabaseOwnedEntries } from './core/database-objects/ownership.ts'
import { connectGrant } from './core/database-objects/statements.ts'
import { lockOutInheritedPooler, membershipProvisions } from './core/databases/memberships.ts'
import { poolerLookup, poolerOutOfTemplate, shadowPrivilege } from './core/databases/pooler-lookup.ts'
import { preparedProvisions } from './core/databases/prepared-provisions.ts'
import { roleSteps, usersOf } from './core/databases/roles.ts'
import { copyUserAttributes, isLoginOf, loginProvisions } from './core/databases/rotation.ts'
import { fullName, referenceTo } from './core/kubernetes.ts'
import type { ClusterSpec } from './core/manifest/manifest.ts'
import { secretOf } from './core/names.ts'
import type { SqlErrors } from './core/slow-query.ts'
import { hasHealthyLeader } from './core/steps/rollout.ts'
import { keepBounds, loginsByDatabase, releaseFormerLogins, sessionsOnMembers } from './database-objects/bounds.ts'
import type { Observation } from './observation.ts'
import { dropInheritedExtension } from './parts/inherited-extension.ts'
import { inDatabase, type LeaderLogin, withLeader } from './parts/leader-access.ts'
import { shadowReaders } from './parts/pooler-lookup.ts'
import type { ReconcileScope } from './parts/reconcile-scope.ts'

type Scope = Omit<ReconcileScope, 'recent'>

interface Session {
  readonly spec: ClusterSpec
  readonly access: LeaderLogin
  /** It is connected to the database `postgres`. */
  readonly client: Client
  readonly shadowReaders: readonly string[]
}

/** Creates and updates the manifest's users and databases, as soon as there is a primary. @returns what went wrong */
export async function ensureUsersAndDatabases(
  scope: ReconcileScope,
  { leader, members, majorVersion }: Pick<Observation, 'leader' | 'members' | 'majorVersion'>,
  passwords: ReadonlyMap<string, string>,
): Promise<SqlErrors | null> {
  const { manifest, settings, log, recent } = scope
  if (!hasHealthyLeader(members) || !leader || manifest.spec.standby || !settings.enable_database_access) return null
  const readers = await shadowReaders(scope).catch(errorText)
  if (typeof readers === 'string') return { text: readers, errors: [readers] }
  // The work is skipped if it has succeeded with the same input within the last minute.
  const input = [manifest.generation, leader.ip, majorVersion, readers, ...passwords, ...manifest.spec.grants]
  const work = new Provisioning()
  const text = await recent.unlessDone(`${manifest.uid} databases`, input, async () => {
    await work.attempt('', () =>
      withLeader(scope, leader, passwords, (access) => syncDatabases(scope, access, { passwords, readers }, work)),
    )
    if (work.changes > 0) log.info(`${fullName(manifest)}: ${work.changes} changes to users and databases`)
    return work.failures.length === 0 ? null : `users and databases: ${work.failures.slice(0, FAILURES_MAX).join('; ')}`
  })
  return text === null ? null : { text, errors: work.failures }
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
 * roles, databases and passwords; role memberships; the objects inside each database; the settings of rotated login roles; the bounds of the logins of
 * `Database` objects.
 */
async function syncDatabases(
  scope: Scope,
  access: LeaderLogin,
  { passwords, readers }: { readonly passwords: ReadonlyMap<string, string>; readonly readers: readonly string[] },
  work: Provisioning,
): Promise<undefined> {
  const { manifest, settings, clock, log } = scope
  const manifestSpec = manifest.spec
  const manifestUsers = usersOf(manifestSpec)
  const { databases, databaseObjects, clone } = manifestSpec
  if (manifestUsers.size + databases.size + databaseObjects.namespaces.length === 0 && !clone) return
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
    const ofPooler = [...lockOutInheritedPooler(spec), ...(spec.pooler ? [poolerOutOfTemplate(spec.pooler.user)] : [])]
    for (const provision of [...ofPooler, ...membershipProvisions(spec, settings)])
      await work.attempt(provision.make, () => applyProvisions(client, [provision]))
    // Failures that a team can cause, and those of a cleanup, do not count against the cluster.
    const repairs = new Provisioning()
    // The pooler's lookup comes first, because its clients must not wait for a missing extension.
    await providePoolerLookup(scope, { spec, access, client, shadowReaders: readers }, { work, repairs })
    for (const database of spec.prepared) {
      access.signal.throwIfAborted()
      await work.attempt(`database ${database.name}`, () =>
        inDatabase(access, database.name, (inside) => applyProvisions(inside, preparedProvisions(database))),
      )
    }
    // The settings of each user are copied to its rotated login role again, because an entry of `preparedDatabases` may just have changed the user's
    // search path.
    for (const user of usersOf(spec).keys()) {
      const login = rotatedLoginOf(user)
      if (login) await work.attempt(`user ${user}`, () => applyProvisions(client, copyUserAttributes(user, login)))
    }
    const about = fullName(manifest)
    await client.query(SHORT_LOCK_TIMEOUT)
    await repairs.attempt('former logins of Databases', () => releaseFormerLogins(client, facts))
    const mostSessions = sessionsOnMembers(scope, access)
    for (const team of loginsByDatabase(facts))
      await repairs.attempt(`the logins of ${team[0]}`, () => keepBounds(client, spec, facts, team, mostSessions))
    await repairs.attempt('pg_stat_statements', async () => {
      const dropped = await dropInheritedExtension(access, spec, facts)
      if (dropped.length > 0)
        log.info(`${about}: the unused pg_stat_statements is dropped in ${JSON.stringify(dropped)}`)
      return dropped.length
    })
    work.changes += repairs.changes
    for (const failure of repairs.failures) log.warning(`${about}: ${JSON.stringify(failure)}`)
  })
}

/** A team can hold locks in its database for days, and the cluster's reconcile must not wait for them. */
const SHORT_LOCK_TIMEOUT = "SET lock_timeout = '100ms'"

interface DatabaseRow {
  readonly datname: string
  /** Whether the pooler's user can connect, and may call a function. */
  readonly servesPooler: boolean
  /** The roles that have been granted pg_shadow. */
  readonly readers: readonly string[]
}

/** pg_shdepend has the grants of all databases. A `datconnlimit` of -2 marks a database whose DROP was interrupted. */
const DATABASES = `SELECT datname,
    EXISTS (SELECT FROM pg_shdepend JOIN pg_roles r ON r.oid = refobjid WHERE dbid = d.oid AND rolname = $1
      AND classid = 'pg_proc'::regclass AND has_database_privilege(r.oid, d.oid, 'CONNECT')) AS "servesPooler",
    ARRAY(SELECT pg_get_userbyid(refobjid)::text FROM pg_shdepend WHERE dbid = d.oid AND deptype = 'a'
      AND classid = 'pg_class'::regclass AND objid = 'pg_shadow'::regclass) AS readers
  FROM pg_database d WHERE datallowconn AND datconnlimit <> -2`

/**
 * Gives each database the pooler's lookup, and takes pg_shadow from the pooler users that no longer need it.
 * @param repairs gets the failures in the databases of `Database` objects, whose teams can make sessions in them fail.
 * Their own reconcile does this work too, but a database outlives its object, and a clone has no such objects
 */
async function providePoolerLookup(
  scope: Scope,
  { spec, access, client, shadowReaders }: Session,
  { work, repairs }: Readonly<Record<'work' | 'repairs', Provisioning>>,
): Promise<void> {
  const { pooler } = spec
  const lookup = pooler ? poolerLookup(pooler) : []
  const { rows } = await client.query<DatabaseRow>(DATABASES, [pooler?.user ?? ''])
  // The facts are read after the list, so that they include a `Database` which has just been created.
  const facts = await serverFacts(client, await readRoles(client))
  const checks = []
  for (const { isThere } of lookup) checks.push((await client.query(isThere)).rowCount)
  const isOutdated = checks.includes(0)
  const needed = shadowReaders.filter((user) => facts.roles.has(user))
  const retired = new Set<string>()
  for (const user of new Set(rows.flatMap(({ readers }) => readers)))
    if (!needed.includes(user) && (await isPoolerUser(scope, spec, user))) retired.add(user)
  for (const { datname, servesPooler, readers } of rows) {
    const shadow = [
      ...needed.filter((user) => !readers.includes(user)).map((user) => shadowPrivilege(user, true)),
      ...readers.filter((user) => retired.has(user)).map((user) => shadowPrivilege(user, false)),
    ]
    const isOfTeam = holderOfDatabase(facts, datname) !== null
    if (shadow.length === 0 && (!pooler || (isOfTeam && servesPooler && !isOutdated))) continue
    const connect = pooler && isOfTeam ? [connectGrant(datname, pooler.user, 'CONNECT')] : []
    access.signal.throwIfAborted()
    await (isOfTeam || !pooler ? repairs : work).attempt(`database ${datname}`, () =>
      inDatabase(access, datname, async (inside) => {
        if (isOfTeam) await inside.query(SHORT_LOCK_TIMEOUT)
        return applyProvisions(inside, [...lookup, ...shadow, ...connect])
      }),
    )
  }
}

/** A former pooler user is known by the Secret that the operator has left. An administrator's own grants stay. */
async function isPoolerUser(scope: Scope, spec: ClusterSpec, user: string): Promise<boolean> {
  if (usersOf(spec).has(user)) return user === spec.pooler?.user
  if (spec.clone && user === 'pooler') return true
  const { manifest, settings, api, budget } = scope
  const found = await api.get(referenceTo('Secret', manifest, secretOf(manifest, user, settings)), budget)
  return found.kind === 'done'
}
