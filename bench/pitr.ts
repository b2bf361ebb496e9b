/**
 * Whether the time from the end of a PITR's recovery to the first commit grows with the data. Three members in strict quorum mode are
 * restored with `matriarchctl restore`, first with a small table and then with one of ten times the size.
 * Usage, in the project's folder, with Node.js 24: `npm run build && node bench/pitr.ts [megabytes] [runs]`
 */
import { readFileSync, rmSync } from 'node:fs'
import { backupFile, shareRepository } from '../test/harness/backup-repository.ts'
import { Cluster } from '../test/harness/cluster.ts'
import { run } from '../test/harness/ctl.ts'
import type { Member } from '../test/harness/member.ts'
import { query } from '../test/harness/sql.ts'
import { sleep, until } from '../test/harness/wait.ts'
import { destroyOnInterrupt } from './interrupt.ts'
import { median } from './rows.ts'

const MEGABYTES = Number(process.argv[2] ?? 100)
const RUNS = Number(process.argv[3] ?? 3)
const LIMIT_MS = 300_000
/** pgBackRest knows the end of a backup to the second, and a target has to be later. */
const AFTER_BACKUP_MS = 1100

const say = (line: string): void => void process.stdout.write(`${line}\n`)
const seconds = (values: readonly number[]): string =>
  [median(values), Math.max(...values)].map((ms) => (ms / 1000).toFixed(2)).join(' | ')
const envOf = (folder: string): Record<string, string> => ({
  PGBACKREST_CONFIG: backupFile(folder),
  PGBACKREST_COMPRESS_TYPE: 'lz4',
})

async function ctl(leader: Member, ...args: readonly string[]): Promise<void> {
  const options = { env: envOf(leader.folder), limitMs: LIMIT_MS }
  const { code, stdout, stderr } = await run(cluster, cluster.programs.ctl, ['-c', leader.configFile, ...args], options)
  if (code !== 0) throw new Error(`${args.join(' ')} failed:\n${stdout}${stderr}${cluster.logTails(30)}`)
}

/** Waits until strict mode is in force and no backup is under way. @returns the leader */
async function settled(): Promise<Member> {
  const leader = await cluster.healthy(LIMIT_MS)
  await until('the cluster is at rest', LIMIT_MS, async () => {
    const [config, backups] = await Promise.all(['/config', '/backups'].map((path) => leader.rest('GET', path)))
    const { running, requested, backups: made } = JSON.parse(backups?.text ?? '')
    const isIdle = made.length > 0 && !running && (!requested || ['done', 'failed'].includes(requested.state))
    return isIdle && config?.text.includes('strict_mode_suspended') === false
  })
  return leader
}

/** @returns the milliseconds from the end of the recovery to the first commit, and the milliseconds that the whole restore command took */
async function restore(table: string): Promise<readonly [number, number]> {
  const leader = await settled()
  await sleep(AFTER_BACKUP_MS)
  const [moment] = await leader.sql("SELECT to_char(clock_timestamp(), 'YYYY-MM-DD HH24:MI:SS.USOF') AS at")
  // The table is created after the recovery target, so creating it again succeeds only on the restored data.
  const create = () => query(leader.server, `CREATE TABLE ${table} ()`, [], LIMIT_MS)
  await create()
  const firstCommit = async (): Promise<number> => {
    const log = `${leader.dataDir}.restored.log`
    await until('the recovery ends', LIMIT_MS, () => readFileSync(log, 'utf8').includes('redo done'))
    const recovered = performance.now()
    await until('the restored data take a commit', LIMIT_MS, create)
    return performance.now() - recovered
  }
  const began = performance.now()
  const command = ctl(
    leader,
    'restore',
    cluster.scope,
    '--at',
    String(moment?.['at']),
    '--force',
    '--suspend-strict-mode',
  )
  const times = await Promise.all([firstCommit(), command.then(() => performance.now() - began)])
  rmSync(`${leader.dataDir}.before-restore`, { recursive: true })
  return times
}

/** Grows the table to that size. @returns a row of the result */
async function measure(megabytes: number): Promise<string> {
  const leader = await settled()
  // Each row fills one page.
  const rows = `generate_series((SELECT count(*) FROM ballast) + 1, ${megabytes * 128})`
  await query(leader.server, `INSERT INTO ballast SELECT repeat(md5(i::text), 30) FROM ${rows} i`, [], LIMIT_MS)
  await query(leader.server, 'VACUUM (FREEZE, ANALYZE) ballast', [], LIMIT_MS)
  await ctl(leader, 'backups', '--make', 'full', '--wait')
  const [size] = await leader.sql('SELECT pg_size_pretty(sum(pg_database_size(oid))) AS text FROM pg_database')
  const times: (readonly [number, number])[] = []
  for (let i = 1; i <= RUNS; i++) times.push(await restore(`after_${megabytes}_${i}`))
  return `| ${String(size?.['text'])} | ${RUNS} | ${seconds(times.map(([ms]) => ms))} | ${seconds(times.map(([, ms]) => ms))} |`
}

const cluster = await Cluster.create({
  checkout: process.cwd(),
  store: 'raft',
  scope: 'pitr',
  members: ['n1', 'n2', 'n3'],
  timing: { ttl: 30, loopWait: 10, retryTimeout: 10 },
  purpose: 'pitr',
  dcs: {
    synchronous_mode: 'quorum',
    synchronous_mode_strict: true,
    fast_failover: true,
    backup: { full: 'every 9999 weeks' },
  },
  placeOf: (_name, folder) => ({ env: envOf(folder) }),
})
destroyOnInterrupt(cluster)
try {
  shareRepository(cluster)
  await cluster.bootstrap(LIMIT_MS)
  await (await settled()).sql('CREATE TABLE ballast (filler text) WITH (fillfactor = 10)')
  say('| Data | Runs | End of recovery to first commit: median, s | worst, s | Whole command: median, s | worst, s |')
  say('|---|---|---|---|---|---|')
  for (const megabytes of [MEGABYTES, 10 * MEGABYTES]) say(await measure(megabytes))
} finally {
  await cluster.destroy()
}
