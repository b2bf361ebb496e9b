/*
 * Creates a Database's roles, database and contents on the primary. Every step can be repeated, and none depends on the operator's memory, so
 * the next reconcile completes what a failover or a restart has interrupted.
 */
import type { Client } from 'pg'
import { errorText } from '../../cluster/text/error-text.ts'
import { applyProvisions, readRoles, serverFacts, setPassword } from '../../postgres/bootstrap/provisioning.ts'
import { collisionOf, whyTooManyRoles, withoutDatabaseOwnedEntries } from '../core/database-objects/ownership.ts'
import type { DatabaseRequest } from '../core/database-objects/request.ts'
import {
  accessProvisions,
  createDatabase,
  objectInPathOf,
  roleTransaction,
} from '../core/database-objects/statements.ts'
import { TemporaryError } from '../core/database-objects/status.ts'
import { poolerLookup, shadowPrivilege } from '../core/databases/pooler-lookup.ts'
import { extensionProvisions, preparedProvisions } from '../core/databases/prepared-provisions.ts'
import type { ClusterSpec, PoolerSpec } from '../core/manifest/manifest.ts'
import { Provisioning } from '../databases.ts'
import { inDatabase, type LeaderLogin } from '../parts/leader-access.ts'
import { keepBounds, loginsByDatabase, type SessionCount } from './bounds.ts'

/** A team's open transaction can hold a lock for days, and must not occupy a worker that other teams need. */
const LOCK_TIMEOUT = "SET lock_timeout = '3s'"

const TOO_MANY_CONNECTIONS = '53300'

export interface DatabaseOrder {
  /** What the Kubernetes object of the kind `Database` asks for. */
  readonly request: DatabaseRequest
  /** The spec of the cluster that hosts the database. */
  readonly spec: ClusterSpec
  /** The users of the poolers that still read pg_shadow. */
  readonly shadowReaders: readonly string[]
  readonly mostSessions: SessionCount
  /** Creates the Secrets, and returns each user's password. It is called only once the roles are known to be this Database's. */
  readonly keepSecrets: () => Promise<ReadonlyMap<string, string>>
  /** It is called when the database has just been created, and is empty. */
  readonly onCreation: () => Promise<void>
  /** The logins have been tried before, so they are tried again only after a change. */
  readonly wasReady: boolean
}

/**
 * Creates what is missing, sets the passwords, and then tries each user's login.
 * @returns the number of changes, and the failures of single steps
 * @throws if nothing more can be done, such as after a collision
 */
export async function provideDatabase(access: LeaderLogin, order: DatabaseOrder): Promise<Provisioning> {
  const work = new Provisioning()
  const passwords = await onPrimary(access, async (client) => {
    const pooler = await createRolesAndDatabase(client, order, work)
    const { database } = order.request
    // A new database gets its schemas and extensions before its users get passwords, so the team cannot interfere with the superuser's work.
    await work.attempt(`database ${database.name}`, () =>
      inDatabase(access, database.name, (inside) => createContents(inside, order, pooler, work)),
    )
    const roles = await readRoles(client)
    // A new login gets its bounds before its password. It inherits its privileges only now, with the memberships.
    const facts = await serverFacts(client, roles)
    const { name } = order.request
    const logins = loginsByDatabase(facts).get(name) ?? []
    const bounded = await keepBounds(client, order.spec, facts, [name, logins], order.mostSessions)
    work.changes += bounded
    const wanted = await order.keepSecrets()
    for (const [user, password] of wanted) {
      const stored = roles.find(({ rolname }) => rolname === user)?.rolpassword ?? ''
      await work.attempt(`user ${user}`, () => setPassword(client, user, password, stored))
    }
    return wanted
  })
  if (work.failures.length > 0 || (order.wasReady && work.changes === 0)) return work
  for (const [user, password] of passwords) {
    const asUser = { ...access, login: { ...access.login, user, password } }
    await work.attempt(`login of ${user}`, () =>
      inDatabase(asUser, order.request.database.name, async () => 0).catch((error: Error & { code?: string }) => {
        // The password was accepted, and the team's clients have used up its share.
        if (error.code !== TOO_MANY_CONNECTIONS) throw error
        return 0
      }),
    )
  }
  return work
}

/**
 * Runs `work` in a session on the primary.
 * @throws `TemporaryError` if the primary cannot be reached before or after `work`. The failures of `work` then only follow from that, and are not reported
 */
async function onPrimary<T>(access: LeaderLogin, work: (client: Client) => Promise<T>): Promise<T> {
  const outcome = await inDatabase(access, 'postgres', async (client) => {
    if ((await client.query('SELECT WHERE pg_is_in_recovery()')).rows.length > 0) throw new Error('it is in recovery')
    await client.query(LOCK_TIMEOUT)
    const [settled] = await Promise.allSettled([work(client)])
    // This empty query shows whether the primary is still there.
    await client.query('SELECT')
    return settled
  }).catch((error: unknown) => {
    throw new TemporaryError(`the cluster's primary cannot be used: ${errorText(error)}`)
  })
  if (outcome.status === 'rejected') throw outcome.reason
  return outcome.value
}

/**
 * Creates the roles and the database, unless one of them already exists and belongs to someone else.
 * @returns the pooler, if the cluster has one
 */
async function createRolesAndDatabase(
  client: Client,
  { request, spec, onCreation }: DatabaseOrder,
  work: Provisioning,
): Promise<PoolerSpec | null> {
  const facts = await serverFacts(client, await readRoles(client))
  const collision = collisionOf(request, spec, facts) ?? whyTooManyRoles(request, facts)
  if (collision !== null) throw new Error(collision)
  const { pooler } = withoutDatabaseOwnedEntries(spec, facts).spec
  const poolerUser = pooler?.user ?? null
  if (poolerUser !== null && !facts.roles.has(poolerUser))
    throw new TemporaryError(`the cluster has not created its user ${poolerUser} yet`)
  const creation = facts.databases.has(request.database.name) ? '' : createDatabase(request)
  for (const statement of [roleTransaction(request, facts), creation].filter(Boolean)) {
    await client.query(statement)
    work.changes += 1
  }
  if (creation !== '') await onCreation()
  const granted = await applyProvisions(client, accessProvisions(request.database, poolerUser))
  work.changes += granted
  return pooler
}

/**
 * Creates the pooler's password lookup, the schemas and the extensions. An extension is refused if its script, which runs as the superuser, could
 * pick up an object that the team has made. Returns the number of changes, apart from the extensions, which `work` counts.
 */
async function createContents(
  client: Client,
  order: DatabaseOrder,
  pooler: PoolerSpec | null,
  work: Provisioning,
): Promise<number> {
  const { database } = order.request
  await client.query(LOCK_TIMEOUT)
  const made = await applyProvisions(client, [
    ...(pooler ? poolerLookup(pooler) : []),
    ...order.shadowReaders.map((user) => shadowPrivilege(user, true)),
    ...preparedProvisions({ ...database, extensions: {} }),
  ])
  for (const [extension, schema] of Object.entries(database.extensions)) {
    await work.attempt(`extension ${extension}`, async () => {
      const [found] = (await client.query<Record<'schema' | 'name', string>>(objectInPathOf(extension, schema))).rows
      if (found)
        throw new Error(
          `the schema ${found.schema} has the ${found.name}, which the extension's script could use as the superuser: use an empty schema`,
        )
      return applyProvisions(client, extensionProvisions(extension, schema))
    })
  }
  return made
}
