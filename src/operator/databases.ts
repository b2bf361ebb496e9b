import { Client } from 'pg'
import { scramSecret } from '../postgres/bootstrap/scram.ts'
import type { Manifest, RoleFlag } from './core/manifest/manifest.ts'
import { quoted, roleSteps, type ServerFacts } from './core/steps/roles.ts'

interface Access {
  readonly host: string
  readonly user: string
  readonly password: string
}

interface Role extends Readonly<Record<string, unknown>> {
  readonly rolname: string
  readonly rolpassword: string | null
}

const CONNECT_MS = 5000
/** A new database is a copy of template1. */
const STATEMENT_MS = 60_000

const RIGHTS: readonly (readonly [string, RoleFlag])[] = [
  ['rolsuper', 'superuser'],
  ['rolinherit', 'inherit'],
  ['rolcanlogin', 'login'],
  ['rolcreaterole', 'createrole'],
  ['rolcreatedb', 'createdb'],
  ['rolreplication', 'replication'],
  ['rolbypassrls', 'bypassrls'],
]

/**
 * Creates the users and databases of the manifest that the leader lacks, and gives the users the passwords of their Secrets.
 * @param passwords by user
 * @returns how much was changed
 */
export async function syncDatabases(
  manifest: Manifest,
  access: Access,
  passwords: ReadonlyMap<string, string>,
): Promise<number> {
  if (manifest.spec.users.size === 0 && manifest.spec.databases.size === 0) return 0
  const client = await connect(access)
  try {
    const { rows } = await client.query<Role>('SELECT * FROM pg_catalog.pg_authid')
    const secrets = new Map(rows.map(({ rolname, rolpassword }) => [rolname, rolpassword ?? '']))
    let changed = 0
    for (const step of roleSteps(manifest, await serverFacts(client, rows))) {
      if (step.kind === 'sql') {
        await client.query(step.text)
        changed += 1
        continue
      }
      const password = passwords.get(step.user) ?? ''
      if (password === '' || isPasswordOf(secrets.get(step.user) ?? '', password)) continue
      // What the server stores, rather than the password: a statement may stand in its log.
      const secret = scramSecret(password)
      if (secret === null) throw new Error(`the Secret of ${step.user} has a password with characters outside of ASCII`)
      await client.query(`ALTER ROLE ${quoted(step.user)} PASSWORD '${secret}'`)
      changed += 1
    }
    return changed
  } finally {
    await client.end().catch(() => undefined)
  }
}

const NO_TLS = 'The server does not support SSL connections'

/** Encrypted where the server can. Its certificate may be its own: the password is proved (SCRAM) without being sent. */
async function connect(access: Access): Promise<Client> {
  const attempt = async (ssl: false | { rejectUnauthorized: false }): Promise<Client> => {
    const client = new Client({
      ...access,
      ssl,
      database: 'postgres',
      connectionTimeoutMillis: CONNECT_MS,
      query_timeout: STATEMENT_MS,
    })
    client.on('error', () => undefined)
    await client.connect()
    return client
  }
  return attempt({ rejectUnauthorized: false }).catch((error: Error) => {
    if (error.message !== NO_TLS) throw error
    return attempt(false)
  })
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
