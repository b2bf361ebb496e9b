// The rows of the benchmark. They are generated once for each size, and kept as a stopped data directory.
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Member } from '../../test/harness/member.ts'
import { postgresBin } from '../../test/harness/programs.ts'
import { removeTree } from '../../test/harness/remove-tree.ts'
import { giveTo, serverUser } from '../../test/harness/server-user.ts'
import { command } from '../../test/harness/shell.ts'
import { versionOf } from '../command-line.ts'
import { execute, expect, LIMIT_MS, psql, startServer, stopServer } from './programs.ts'

export const MB = 2 ** 20
export const DATABASES = ['shop1', 'shop2', 'shop3', 'shop4'] as const
export const INITDB_OPTIONS = ['--encoding=UTF8', '--data-checksums', '--auth=peer']
/** With its indexes, and its share of a customer. */
const BYTES_AN_ORDER = 355
const ORDERS_A_CUSTOMER = 9
const EMPTY_DATABASE_MB = 7.5
const WAL_BYTES_AN_ORDER = 290

export interface Seed {
  readonly sizeMb: number
  readonly dataDir: string
  /** Of all databases. */
  readonly bytes: number
  /** Of each of `DATABASES`. */
  readonly fingerprint: string
}

const FINGERPRINT = `SELECT (SELECT count(*) || ':' || sum(hash_record(o)) FROM orders o),
  (SELECT count(*) || ':' || sum(hash_record(c)) FROM customers c),
  (SELECT count(*) FROM pg_constraint WHERE contype = 'f' AND convalidated), to_regclass('open_orders')`

/** The columns of the row number `i`, after its keys. */
const COLUMNS = `timestamptz '2020-01-01 00:00+00' + i * interval '7.654321 s' AS created, md5('r' || i)::uuid AS reference,
  (ARRAY['open', 'paid', 'shipped', 'returned'])[1 + abs(hashint8(i) % 4)] AS status, (abs(hashint8(-i) % 99999) / 100.0)::numeric(8, 2) AS amount,
  format('Deliver to %s Harbour Street, on working days. The parcel has the tracking code %s, and was paid for with the transaction %s.',
    i % 997, md5('t' || i), md5('p' || i)) AS note`

function schema(orders: number): readonly string[] {
  const customers = Math.ceil(orders / ORDERS_A_CUSTOMER)
  return [
    `CREATE TABLE customers AS SELECT i AS id, ${COLUMNS} FROM generate_series(1, ${customers}::bigint) i`,
    `CREATE TABLE orders AS SELECT i AS id, 1 + abs(hashint8(i) % ${customers}) AS customer_id, ${COLUMNS} FROM generate_series(1, ${orders}::bigint) i`,
    'ALTER TABLE customers ADD PRIMARY KEY (id)',
    'ALTER TABLE orders ADD PRIMARY KEY (id), ADD FOREIGN KEY (customer_id) REFERENCES customers',
    'CREATE INDEX ON orders (created)',
    `CREATE VIEW open_orders AS SELECT o.id, c.note FROM orders o JOIN customers c ON c.id = o.customer_id WHERE o.status = 'open'`,
    'VACUUM (FREEZE, ANALYZE)',
  ]
}

/** Generates the data, unless `cache` has them. */
export async function seedOf(cache: string, sizeMb: number): Promise<Seed> {
  const folder = join(cache, `${sizeMb}-${Number.parseInt(versionOf(join(postgresBin(), 'postgres')), 10)}`)
  const [dataDir, summary] = [join(folder, 'data'), join(folder, 'seed.json')]
  if (!existsSync(summary)) {
    await removeTree(folder)
    mkdirSync(folder, { recursive: true })
    giveTo(serverUser(), folder)
    writeFileSync(summary, JSON.stringify(await generate(dataDir, sizeMb)), { flag: 'wx' })
  }
  return { ...(JSON.parse(readFileSync(summary, 'utf8')) as Pick<Seed, 'bytes' | 'fingerprint'>), sizeMb, dataDir }
}

async function generate(dataDir: string, sizeMb: number): Promise<Pick<Seed, 'bytes' | 'fingerprint'>> {
  const [first, ...others] = DATABASES
  const rowsMb = Math.max(1, sizeMb / DATABASES.length - EMPTY_DATABASE_MB)
  await execute([join(postgresBin(), 'initdb'), ...INITDB_OPTIONS, dataDir])
  await startServer(dataDir, { settings: ['fsync=off', 'max_wal_size=64MB', 'maintenance_work_mem=512MB'] })
  try {
    await psql(
      dataDir,
      'postgres',
      `CREATE DATABASE ${first}`,
      'CREATE TABLE marks (name text PRIMARY KEY)',
      `CREATE TABLE churn AS SELECT i AS id, ${COLUMNS} FROM generate_series(1, 0::bigint) i`,
      'ALTER TABLE churn SET (autovacuum_enabled = off), REPLICA IDENTITY FULL',
    )
    await psql(dataDir, first, ...schema(Math.round((rowsMb * MB) / BYTES_AN_ORDER)))
    await psql(
      dataDir,
      'postgres',
      ...others.map((name) => `CREATE DATABASE ${name} TEMPLATE ${first} STRATEGY FILE_COPY`),
    )
    const bytes = await psql(dataDir, 'postgres', 'SELECT sum(pg_database_size(oid)) FROM pg_database')
    return { bytes: Number(bytes), fingerprint: await psql(dataDir, first, FINGERPRINT) }
  } finally {
    await stopServer(dataDir)
    rmSync(join(dataDir, 'server.log'))
  }
}

export async function copyData(from: string, to: string): Promise<void> {
  await execute(['cp', '-a', from, to])
}

interface Authentication {
  readonly superuser: { readonly password: string }
  readonly replication: { readonly username: string; readonly password: string }
  readonly rewind: { readonly username: string; readonly password: string }
}

/** Gives each member a copy of the seed with the roles of its configuration. All but the first are standbys. */
export async function plant(seed: Seed, [first, ...others]: readonly Member[]): Promise<void> {
  if (!first) return
  const { superuser, replication, rewind } = (first.config['postgresql'] as { authentication: Authentication })
    .authentication
  const functions = [
    'pg_ls_dir(text, bool, bool)',
    'pg_stat_file(text, bool)',
    'pg_read_binary_file(text)',
    'pg_read_binary_file(text, int8, int8, bool)',
  ]
  const roles = `ALTER ROLE postgres PASSWORD '${superuser.password}';
    CREATE ROLE ${replication.username} LOGIN REPLICATION PASSWORD '${replication.password}';
    CREATE ROLE ${rewind.username} LOGIN PASSWORD '${rewind.password}';
    GRANT EXECUTE ON FUNCTION ${functions.join(', ')} TO ${rewind.username}`
  for (const member of [first, ...others]) member.writeConfig()
  await copyData(seed.dataDir, first.dataDir)
  // On stdin, the passwords stay out of the process list.
  const single = [
    join(postgresBin(), 'postgres'),
    '--single',
    '-j',
    '-c',
    'exit_on_error=on',
    '-D',
    first.dataDir,
    'postgres',
  ]
  await command(['runuser', '-u', serverUser()?.name ?? '', '--', ...single], roles)
  await Promise.all(
    others.map(async ({ dataDir }) => {
      await copyData(first.dataDir, dataDir)
      await execute(['touch', join(dataDir, 'standby.signal')])
    }),
  )
}

/** Compares every row, the foreign key and the view with the seed's. */
export async function checkRows(seed: Seed, dataDir: string, databases: readonly string[] = DATABASES): Promise<void> {
  const found = await Promise.all(databases.map((name) => psql(dataDir, name, FINGERPRINT)))
  for (const [i, one] of found.entries()) expect(`${databases[i]} in ${dataDir}`, one, seed.fingerprint)
}

/** Inserts rows into the table `churn`. @returns how many */
export async function writeWal(primary: Member, megabytes: number): Promise<number> {
  const rows = Math.ceil((megabytes * MB) / WAL_BYTES_AN_ORDER)
  await primary.sql(
    `INSERT INTO churn SELECT i, ${COLUMNS} FROM (SELECT generate_series(1, ${rows}::bigint) AS i) s`,
    [],
    LIMIT_MS,
  )
  return rows
}

export async function checkChurn({ name, dataDir }: Member, rows: number): Promise<void> {
  expect(
    `the number of new rows on ${name}`,
    await psql(dataDir, 'postgres', 'SELECT count(*) FROM churn'),
    String(rows),
  )
}

/** The WAL that a task writes. It is the same at all but tiny sizes, because it depends on the load and not on the database. */
export function backlogMb({ sizeMb }: Pick<Seed, 'sizeMb'>): number {
  return Math.min(250, sizeMb / 2)
}
