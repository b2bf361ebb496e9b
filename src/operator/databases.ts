import type { Client } from 'pg'
import { quoteIdentifier, quoteLiteral } from '../cluster/sql.ts'
import { scramSecret } from '../postgres/bootstrap/scram.ts'
import { poolerLookup } from './core/databases/pooler-lookup.ts'
import { preparedProvisions } from './core/databases/prepared-provisions.ts'
import { type Provision } from './core/databases/provision.ts'
import { roleSteps, type ServerFacts, usersOf } from './core/databases/roles.ts'
import { isLoginOf, likeUser, loginProvisions } from './core/databases/rotation.ts'
import type { Manifest, RoleFlag } from './core/manifest/manifest.ts'
import type { Observation } from './observation.ts'
import { type Access, inDatabase, withLeader } from './parts/leader-access.ts'
import { type Look, messageOf } from './parts/look.ts'

interface Role extends Readonly<Record<string, unknown>> {
  readonly rolname: string
  readonly rolpassword: string | null
}

const RIGHTS: readonly (readonly [string, RoleFlag])[] = [
  ['rolsuper', 'superuser'],
  ['rolinherit', 'inherit'],
  ['rolcanlogin', 'login'],
  ['rolcreaterole', 'createrole'],
  ['rolcreatedb', 'createdb'],
  ['rolreplication', 'replication'],
  ['rolbypassrls', 'bypassrls'],
]

/** Users and databases follow the manifest, as soon as there is a primary. @returns what went wrong */
export async function keepDatabases(
  look: Look,
  { leader, members }: Pick<Observation, 'leader' | 'members'>,
  passwords: ReadonlyMap<string, string>,
): Promise<string | null> {
  const { manifest, settings, log, recent } = look
  const isReady = members?.some(({ isLeader, isHealthy }) => isLeader && isHealthy) === true
  if (!isReady || !leader || manifest.spec.standby || !settings.enable_database_access) return null
  return recent.unlessDone(`${manifest.uid} databases`, [manifest.generation, leader.ip, ...passwords], async () => {
    try {
      const changed = await withLeader(look, leader, passwords, (access) => syncDatabases(look, access, passwords))
      if (changed > 0) log.info(`${manifest.namespace}/${manifest.name}: ${changed} changes to users and databases`)
      return null
    } catch (error) {
      return `users and databases: ${messageOf(error)}`
    }
  })
}

/**
 * Creates the users and databases of the manifest that the leader lacks, and gives the users the passwords of their Secrets.
 * @param passwords by user
 * @returns how much was changed
 */
async function syncDatabases(
  { manifest, settings, clock }: Pick<Look, 'manifest' | 'settings' | 'clock'>,
  access: Access,
  passwords: ReadonlyMap<string, string>,
): Promise<number> {
  const users = usersOf(manifest.spec)
  if (users.size === 0) return 0
  const loginOf = (user: string): string | undefined =>
    [...passwords.keys()].find((name) => isLoginOf(user, name) && !users.has(name))
  return inDatabase(access, 'postgres', async (client) => {
    const { rows } = await client.query<Role>('SELECT * FROM pg_catalog.pg_authid')
    let changed = 0
    for (const step of roleSteps(manifest, await serverFacts(client, rows))) {
      if (step.kind === 'sql') {
        await client.query(step.text)
        changed += 1
        continue
      }
      const rotated = loginOf(step.user)
      if (rotated) changed += await provide(client, loginProvisions(step.user, rotated, settings, clock.wallMs()))
      const login = rotated ?? step.user
      const password = passwords.get(login) ?? ''
      const stored = rows.find(({ rolname }) => rolname === login)?.rolpassword ?? ''
      if (password === '' || isPasswordOf(stored, password)) continue
      // What the server stores, rather than the password: a statement may stand in its log.
      const secret = scramSecret(password)
      if (secret === null) throw new Error(`the Secret of ${step.user} has a password with characters outside of ASCII`)
      await client.query(`ALTER ROLE ${quoteIdentifier(login)} PASSWORD ${quoteLiteral(secret)}`)
      changed += 1
    }
    changed += await furnishDatabases(manifest, access, client)
    // A prepared database may just have given its users another search path.
    const ofLogins = [...users.keys()].flatMap((user) => {
      const login = loginOf(user)
      return login ? likeUser(user, login) : []
    })
    return changed + (await provide(client, ofLogins))
  })
}

/** What belongs inside of the databases. The pooler comes first: its clients must not wait for an extension that is missing. */
async function furnishDatabases(
  { spec: { pooler, prepared } }: Manifest,
  access: Access,
  client: Client,
): Promise<number> {
  // -2 marks a database whose DROP was interrupted.
  const { rows } = await client.query<{ datname: string }>(
    'SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2',
  )
  const work = [
    ...(pooler ? rows.map(({ datname }) => [datname, [poolerLookup(pooler)]] as const) : []),
    ...prepared.map((database) => [database.name, preparedProvisions(database)] as const),
  ]
  let changed = 0
  for (const [name, provisions] of work)
    changed += await inDatabase(access, name, (inside) => provide(inside, provisions))
  return changed
}

/** @returns how many were missing */
async function provide(client: Client, provisions: readonly Provision[]): Promise<number> {
  let made = 0
  for (const { isThere, make } of provisions) {
    if ((await client.query(isThere)).rows.length > 0) continue
    await client.query(make)
    made += 1
  }
  return made
}

async function serverFacts(client: Client, roles: readonly Role[]): Promise<ServerFacts> {
  const databases = await client.query<{ datname: string; owner: string }>(
    'SELECT datname, pg_catalog.pg_get_userbyid(datdba) AS owner FROM pg_catalog.pg_database',
  )
  return {
    roles: new Map(
      roles.map((row) => {
        const flags = new Set(RIGHTS.filter(([column]) => row[column] === true).map(([, flag]) => flag))
        return [row.rolname, { flags }] as const
      }),
    ),
    databases: new Map(databases.rows.map(({ datname, owner }) => [datname, owner])),
  }
}

/** Whether the server knows this password already: else it would be set, logged and replicated at each look. */
function isPasswordOf(secret: string, password: string): boolean {
  const salt = /^SCRAM-SHA-256\$4096:([^$]+)\$/.exec(secret)?.[1]
  return salt !== undefined && scramSecret(password, Buffer.from(salt, 'base64')) === secret
}
