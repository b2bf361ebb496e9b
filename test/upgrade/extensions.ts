// A cluster of PostgreSQL 17 as sites have it: twelve databases, preloaded extensions and a job that runs every second.
import type { Member } from '../harness/member.ts'
import { query, type Row } from '../harness/sql.ts'
import type { UpgradeScene } from '../harness/upgrade/scene.ts'
import { until } from '../harness/wait.ts'
import { LIMIT_MS } from './scene.ts'

/** The database of the jobs. It is deliberately not pg_cron's default. */
export const JOBS = 'shop_1'
export const DATABASES = ['postgres', ...Array.from({ length: 11 }, (_, i) => `shop_${i + 1}`)]
export const PARAMETERS = {
  wal_level: 'logical',
  wal_log_hints: 'on',
  shared_buffers: '16MB',
  shared_preload_libraries: 'pg_stat_statements,pg_cron,pgaudit',
  'cron.database_name': JOBS,
  'pgaudit.log': 'ddl',
  max_replication_slots: 20,
  max_wal_senders: 20,
  max_logical_replication_workers: 14,
  max_worker_processes: 20,
}

export function within(member: Member, database: string, sql: string): Promise<readonly Row[]> {
  return query({ ...member.server, database }, sql, [], LIMIT_MS)
}

export async function fill({ cluster }: UpgradeScene): Promise<void> {
  const leader = cluster.member('db1')
  for (const database of DATABASES) {
    if (database !== 'postgres') await within(leader, 'postgres', `CREATE DATABASE ${database}`)
    await within(
      leader,
      database,
      `CREATE EXTENSION pg_stat_statements; CREATE EXTENSION pgaudit; CREATE TABLE notes (id serial PRIMARY KEY, note text);
      INSERT INTO notes (note) SELECT current_database() || n FROM generate_series(1, 1000) AS n`,
    )
  }
  await within(
    leader,
    JOBS,
    `CREATE EXTENSION pg_cron; CREATE TABLE ticks (id serial PRIMARY KEY, major int DEFAULT current_setting('server_version_num')::int / 10000);
    SELECT cron.schedule('1 seconds', 'INSERT INTO ticks DEFAULT VALUES');
    UPDATE cron.job SET nodename = current_setting('unix_socket_directories')`,
  )
  // On 17.12 each column gets the option `pg_attver`, which 18.6 refuses. It is removed, so that the tables are as an earlier minor release would
  // have made them.
  for (const database of DATABASES)
    await within(leader, database, `UPDATE pg_attribute SET attoptions = NULL WHERE attoptions::text ~ 'pg_attver'`)
  await jobRuns(leader, 17)
}

/** Waits until the pg_cron job has inserted a new row while running under this major version. */
export async function jobRuns(member: Member, major: number): Promise<void> {
  const last = async (): Promise<unknown> =>
    (await within(member, JOBS, `SELECT max(id) FROM ticks WHERE major = ${major}`))[0]?.['max']
  const before = await last()
  await until(`the job runs on ${major}`, LIMIT_MS, async () => (await last()) !== before).catch(async () => {
    const runs = await within(member, JOBS, 'SELECT * FROM cron.job_run_details ORDER BY runid DESC LIMIT 3')
    throw new Error(`the job does not run on ${major}: ${JSON.stringify(runs)}`)
  })
}

/** All rows of `notes`, by database. */
export async function notesOf(member: Member): Promise<readonly Row[]> {
  const rows: Row[] = []
  for (const database of DATABASES)
    rows.push(...(await within(member, database, `SELECT string_agg(notes::text, '' ORDER BY id) AS all FROM notes`)))
  return rows
}

/** Waits until pgaudit has logged a statement and pg_stat_statements has counted it. */
export async function extensionsWork(member: Member): Promise<void> {
  const from = member.logSize()
  await within(member, 'shop_11', 'CREATE TABLE audited ()')
  await until('pgaudit logs it', LIMIT_MS, () => /AUDIT: .*public\.audited/.test(member.logSince(from)))
  await until('it is counted', LIMIT_MS, async () => {
    return (await within(member, 'shop_11', "SELECT FROM pg_stat_statements WHERE query ~ 'TABLE audited'")).length > 0
  })
}
