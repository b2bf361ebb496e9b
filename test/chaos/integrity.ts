// Finds corrupt members. Each check sees damage that the others miss: a stale page has a valid checksum, and a stale
// index changes no table hash.
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import type { Cluster } from '../harness/cluster.ts'
import type { Member } from '../harness/member.ts'
import { postgresBin } from '../harness/programs.ts'
import { serverUser } from '../harness/server-user.ts'
import { query } from '../harness/sql.ts'
import { sleep, until } from '../harness/wait.ts'
import type { Violation } from './checker.ts'

const LIMIT_MS = 120_000

/** Runs all checks on a healthy cluster without clients, and leaves it stopped. Needs the extension `amcheck`. */
export async function checkIntegrity(cluster: Cluster): Promise<readonly Violation[]> {
  const found: Violation[] = []
  try {
    for await (const finding of findings(cluster)) found.push(finding)
  } catch (error) {
    found.push({ rule: 'integrity', text: `the checks could not be completed: ${String(error)}` })
  }
  return found
}

async function* findings(cluster: Cluster): AsyncGenerator<Violation> {
  const primary = await cluster.writable(LIMIT_MS)
  const tables = await primary.sql("SELECT tablename FROM pg_tables WHERE schemaname = 'public'")
  const names = tables.map((row) => String(row['tablename']))
  yield* await compareTables(cluster, names)
  for (const member of cluster.members) {
    const { host, port, user } = member.server
    const options = [`--host=${host}`, `--port=${port}`, `--username=${user}`, '--heapallindexed', 'postgres']
    yield* await runCheck(member, 'pg_amcheck', options)
  }
  // A paused cluster starts no server and promotes none, so each one ends cleanly, as pg_checksums requires.
  await primary.rest('PATCH', '/config', { pause: true }, LIMIT_MS)
  for (const member of cluster.members)
    await until(`${member.name} is paused`, LIMIT_MS, () => sleep(200).then(() => isPaused(member)))
  for (const member of cluster.members) {
    yield* await runCheck(member, 'pg_ctl', ['stop', '--mode=fast', `--pgdata=${member.dataDir}`])
    yield* await runCheck(member, 'pg_checksums', ['--check', `--pgdata=${member.dataDir}`])
  }
}

async function isPaused(member: Member): Promise<boolean> {
  return ((await member.rest('GET', '/patroni'))?.json as { pause?: boolean } | undefined)?.pause === true
}

/** Compares tables that no client is writing to, once each standby has replayed what the primary has now. */
export async function compareTables(cluster: Cluster, tables: readonly string[]): Promise<readonly Violation[]> {
  const primary = await cluster.writable(LIMIT_MS)
  const [position] = await primary.sql('SELECT pg_current_wal_flush_lsn()::text AS lsn')
  const hashes = new Map<string, readonly string[]>()
  const found: Violation[] = []
  for (const member of cluster.members) {
    try {
      hashes.set(member.name, await hashesAt(member, String(position?.['lsn']), tables))
    } catch (error) {
      found.push({ rule: 'integrity', text: `the tables of ${member.name} cannot be read: ${String(error)}` })
    }
  }
  for (const [i, table] of tables.entries()) {
    if (new Set([...hashes.values()].map((all) => all[i])).size <= 1) continue
    const contents = [...hashes].map(([name, all]) => `${name} has ${all[i]}`)
    found.push({ rule: 'integrity', text: `table ${table} differs: ${contents.join('; ')}` })
  }
  return found
}

function hashesAt(member: Member, lsn: string, tables: readonly string[]): Promise<readonly string[]> {
  const hashOf = (table: string): string =>
    `(SELECT concat(count(*), ' rows, hash ', sum(hashtextextended(t::text, 0))) FROM ${table} t)`
  const hasReplayed = 'SELECT WHERE NOT pg_is_in_recovery() OR pg_last_wal_replay_lsn() >= $1'
  const server = { ...member.server, settings: { statement_timeout: '0' } }
  return until(`${member.name} has replayed ${lsn} and answers`, LIMIT_MS, async () => {
    await sleep(200)
    if ((await member.sql(hasReplayed, [lsn])).length === 0) return null
    const [row] = await query(server, `SELECT ARRAY[${tables.map(hashOf).join(', ')}] AS hashes`, [], LIMIT_MS)
    return row?.['hashes'] as readonly string[]
  })
}

function runCheck(member: Member, program: string, options: readonly string[]): Promise<readonly Violation[]> {
  // This runs in the agent's mount namespace, where the links to tablespaces lead to this member's disk.
  const user = serverUser()
  const enter = user ? ['nsenter', `--target=${member.agentPid}`, '--mount', `-S${user.uid}`, `-G${user.gid}`] : []
  const [file = '', ...args] = [...enter, join(postgresBin(), program), ...options]
  const env = {
    ...process.env,
    HOME: member.folder,
    PGPASSWORD: member.server.password,
    PGOPTIONS: '-c statement_timeout=0',
  }
  return new Promise((resolve) => {
    execFile(file, args, { env, timeout: LIMIT_MS }, (error, stdout, stderr) => {
      const output = `${stderr}${stdout}`.trim().slice(0, 1000)
      resolve(error ? [{ rule: 'integrity', text: `${program} on ${member.name}: ${output || error.message}` }] : [])
    })
  })
}
