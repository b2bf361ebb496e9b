// What a team does with its Database in the cluster `orders`, for the tests of new clusters and of upgraded ones.
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { Client } from 'pg'
import { ManagedCluster } from '../harness/operator/managed-cluster.ts'
import { becomes, eventually, place } from './installation.ts'

export const SERVICES = ['orders', 'orders-pooler'] as const
export const CONFINED = /confined to its Database/

const cluster = (): ManagedCluster => new ManagedCluster(place.lab, 'orders')

export async function entry(namespace: string, user: string, key: string): Promise<string> {
  const path = `/api/v1/namespaces/${namespace}/secrets/${cluster().secretOf(user)}`
  const { data } = (await place.lab.api.call('GET', path)) as { data: Record<string, string> }
  return Buffer.from(data[key] ?? '', 'base64').toString()
}

export interface Login {
  readonly host: string
  readonly user: string
  readonly password: string
  readonly database: string
}

/** @param path `NAMESPACE/USER` */
export async function loginOf(path: string, database: string, service = 'orders'): Promise<Login> {
  const [namespace = '', user = ''] = path.split('/')
  await eventually(`${service} has a pod`, async () => (await cluster().addresses(service)).length > 0)
  const [host = ''] = await cluster().addresses(service)
  return { host, user, database, password: await entry(namespace, user, 'password') }
}

/** Runs a program. @returns its output, or its error messages if it fails */
export function outputOf(program: string, args: readonly string[], env: NodeJS.ProcessEnv): Promise<string> {
  return new Promise((done) => {
    execFile(program, args, { env, timeout: 60_000 }, (error, out, err) => done(error ? `failed: ${err}` : out.trim()))
  })
}

export function tool(name: string, { host, user, password, database }: Login, ...args: string[]): Promise<string> {
  const env = { PGHOST: host, PGUSER: user, PGPASSWORD: password, PGDATABASE: database }
  return outputOf(join(place.programs.postgresBin, name), args, env)
}

export const psql = (login: Login, text: string): Promise<string> => tool('psql', login, '-XAtqwc', text)

/** Dumps the database as this login, and restores it over itself. @returns the errors */
export async function restoreOwnDump(login: Login): Promise<string> {
  const file = join(place.lab.folder, 'own.dump')
  const options = ['--clean', '--if-exists', '--single-transaction', `--dbname=${login.database}`]
  return (await tool('pg_dump', login, '-Fc', `--file=${file}`)) || tool('pg_restore', login, ...options, file)
}

/** Opens connections until one is refused, and keeps them during the work. */
export async function withAllConnections(login: Login, work: (count: number) => Promise<void>): Promise<void> {
  const clients: Client[] = []
  try {
    for (;;) {
      const client = new Client({ ...login, ssl: { rejectUnauthorized: false } })
      const refusal = await client.connect().then(() => '', String)
      if (refusal !== '') {
        assert.match(refusal, /too many connections for (role|database)/)
        return await work(clients.length)
      }
      clients.push(client)
    }
  } finally {
    await Promise.all(clients.map((client) => client.end()))
  }
}

export async function shopIsConfined(others: readonly string[]): Promise<void> {
  for (const service of SERVICES) {
    for (const user of ['shop/shop_reader_user', 'shop/shop_owner_user']) {
      await becomes(`${user} in shop`, async () => psql(await loginOf(user, 'shop', service), 'SELECT 1'), '1')
      for (const database of others)
        assert.match(await psql(await loginOf(user, database, service), "SELECT lo_from_bytea(0, 'abc')"), CONFINED)
    }
  }
}
