/**
 * The quick start's cluster under steady load and without faults, with backups, two routers, monitoring and bursts of busy queries. Its database is
 * larger than the memory of a host. It prints the tables of results/soak.md, and exits with 1 after a failover, a restart, a suspension or a lost row.
 * Usage, as root in the project's folder, with Node.js 24: `npm run build && node bench/soak/main.ts [minutes]`
 */
import { readdirSync, readFileSync } from 'node:fs'
import { get } from 'node:https'
import { loadavg } from 'node:os'
import { type End, endAll, repeat } from '../../test/chaos/gray-faults.ts'
import { tryMachine } from '../../test/chaos/machine.ts'
import { ControlGroup } from '../../test/harness/control-group.ts'
import { run } from '../../test/harness/ctl.ts'
import { DrillClients } from '../../test/harness/drill-clients.ts'
import { isArmed } from '../../test/harness/fast-failover.ts'
import type { Member } from '../../test/harness/member.ts'
import { CURRENT_PATRONI } from '../../test/harness/patroni.ts'
import { resourceUse } from '../../test/harness/processes.ts'
import { query, Session } from '../../test/harness/sql.ts'
import { sleep, until } from '../../test/harness/wait.ts'
import { Bench, HEAL_MS, setParameters } from '../bench.ts'
import { positive, say } from '../command-line.ts'
import { DEFAULTS } from '../conditions.ts'
import { countSuspensions } from '../harm/measure.ts'
import { copyKoffi, unitOf } from '../harm/unit.ts'
import { destroyAllOnInterrupt } from '../interrupt.ts'
import { busyLoop, pgbench } from '../load.ts'
import { startRouter } from '../router.ts'

const MINUTES = positive('minutes', process.argv[2] ?? '120')
const ROWS = 12
const HOST_MB = 512
/** pgbench's tables have 15 MB for each unit of scale. */
const SCALE = 50
const LOAD = '-n -c 4 -R 100 -b select-only@8 -b simple-update@2'
/** The schedule of `backups --setup` would take no backup within a run. */
const BACKUP = { full: '20 * * * *', incremental: '5,35,50 * * * *', test_restore: '40 * * * *', keep_full: 1 }
const ROUND_TRIP_MS = 2
const BURST = { everyMs: 300_000, sessions: 50, seconds: 20 }
const COMMAND_MS = 1_200_000
const LOOK_MS = 250

function ctl(member: Member, ...words: readonly string[]): ReturnType<typeof run> {
  return run(cluster, cluster.programs.ctl, ['-c', member.configFile, ...words], { limitMs: COMMAND_MS })
}

async function mustRun(...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await ctl(await bench.healthy(), ...words)
  if (code !== 0) throw new Error(`matriarchctl ${words.join(' ')}: ${stdout}${stderr}`)
  return stdout
}

/** Like HAProxy and Prometheus, each request opens a connection of its own. */
function poll(path: string, everyMs: number): End {
  const ask = ({ apiUrl, server: { ca } }: Member): void =>
    void get(apiUrl + path, { ca, agent: false }, (answer) => answer.resume()).on(
      'error',
      () => (counts.unanswered += 1),
    )
  return repeat(everyMs, async () => cluster.members.forEach(ask))
}

function usageOf(pid: number): string {
  const { pssKb, rssKb, anonymousKb } = resourceUse(pid)
  const megabytes = [pssKb, rssKb, anonymousKb].map((kb) => (kb / 1024).toFixed(1))
  return `${megabytes.join(' / ')}; ${readdirSync(`/proc/${pid}/fd`).length}`
}

async function burst({ server }: Member): Promise<void> {
  const sessions: Session[] = []
  try {
    // Logins at the same time would hold up this process, and with it the clients that measure.
    while (sessions.length < BURST.sessions) sessions.push(await Session.open(server, HEAL_MS))
    await Promise.all(sessions.map((session) => session.query(busyLoop(BURST.seconds), [], HEAL_MS)))
    counts.bursts += 1
  } catch (error) {
    counts.failedBursts += 1
    say(`A burst failed: ${String(error)}`)
  } finally {
    for (const session of sessions) session.destroy()
  }
}

async function prepare(): Promise<void> {
  const { launcher, omitted } = unitOf(readFileSync('examples/matriarch.service', 'utf8'))
  if (omitted.length > 0) say(`These lines of the unit are not in effect: ${omitted.join(', ')}.\n`)
  copyKoffi(cluster.folder)
  for (const member of cluster.members) {
    const group = new ControlGroup('memory', member.name)
    groups.push(group)
    group.set('memory.limit_in_bytes', `${HOST_MB}M`)
    member.launcher = [...group.launcher, ...launcher]
    setParameters(member, { max_wal_size: '1GB' })
  }
  await bench.start()
  await pgbench(await bench.healthy(), ['-i', '-q', '-I', 'dtGvp', '-s', String(SCALE)])
  await mustRun('backups', '--make', 'full', '--wait')
  await mustRun(
    'edit-config',
    '--force',
    ...Object.entries(BACKUP).map(([key, value]) => `--set=backup.${key}=${value}`),
  )
  await bench.ready()
}

/** @returns whether the same postmaster was primary throughout and never suspended, no row was lost, and the load ran to its end */
async function soak(): Promise<boolean> {
  const primary = await bench.healthy()
  const [first, second] = [await startRouter(cluster, primary, 'app1'), await startRouter(cluster, primary, 'app2')]
  ends.push(first.end, second.end)
  for (const { address } of [first, second])
    await until('a router has a route', HEAL_MS, () => query(address, 'SELECT 1'))
  const clients = await DrillClients.start(cluster, { everyMs: 250, application: first.address })
  const postmasters = (): string => cluster.members.map((member) => member.postmasterPid()).join()
  const [startedAt, startedWith, logFrom] = [performance.now(), postmasters(), primary.logSize()]
  const words = [...LOAD.split(' '), '-T', String(Math.ceil(MINUTES * 60))]
  const load = pgbench({ server: second.address }, words, MINUTES * 60_000 + HEAL_MS).catch((error: unknown) => ({
    stdout: `FAILED: ${String(error)}`,
  }))
  const suspensions = countSuspensions(primary.postmasterPid() ?? 0)
  const watchers = [
    suspensions.stop,
    repeat(BURST.everyMs, () => burst(primary)),
    poll('/primary', 3000),
    poll('/metrics', 15_000),
    repeat(LOOK_MS, async () => (counts.unarmedMs += isArmed(primary) ? 0 : LOOK_MS)),
    repeat(60_000, async () => {
      const { code, stdout } = await ctl(primary, 'status')
      if (code !== 0) warnings.push(stdout.match(/^ ! .*/gm) ?? [stdout])
    }),
  ]
  ends.push(...watchers)
  const agents = [primary, ...cluster.members.filter((member) => member !== primary)]
  const pids = [...agents.map(({ agentPid }) => agentPid ?? 0), first.routerPid]
  say('| Minute | Leader | Standby 1 | Standby 2 | Router | Load average |\n|---|---|---|---|---|---|')
  for (let row = 0; row <= ROWS; row++) {
    const minute = (row * MINUTES) / ROWS
    await sleep(Math.max(0, startedAt + minute * 60_000 - performance.now()))
    say(`| ${[Math.round(minute), ...pids.map(usageOf), loadavg()[0]?.toFixed(1)].join(' | ')} |`)
  }
  await endAll(...watchers)()
  const { acknowledged, lost, twoWriters } = await clients.findings(startedAt)
  const isSame = (await bench.healthy()) === primary && postmasters() === startedWith
  const { stdout: report } = await load
  const kinds = [...new Set(warnings.flat().map((line) => line.replace(/\d+/g, 'N')))]
  say(`\nFailover or restart: ${isSame ? 'none' : 'YES'}. Times with two writers: ${twoWriters.length}.`)
  say(`${suspensions.count()} suspensions. ${counts.bursts} bursts ran to their end.`)
  say(`${acknowledged} rows acknowledged, ${lost} lost; the longest gap was ${clients.outageMs(startedAt)} ms.`)
  say(`Unarmed for ${counts.unarmedMs / 1000} s. ${counts.unanswered} requests of the monitoring failed.`)
  say(`\n${report}\n${await mustRun('backups')}\nstatus warned ${warnings.length} times.\n${kinds.join('\n')}`)
  say(`The leader's warnings:\n${(primary.logSince(logFrom).match(/.*(WARNING|ERROR): .*/g) ?? []).join('\n')}`)
  const hasLoadFailed = report.startsWith('FAILED') || counts.failedBursts > 0
  return isSame && suspensions.count() === 0 && lost === 0 && twoWriters.length === 0 && !hasLoadFailed
}

const counts = { unarmedMs: 0, unanswered: 0, bursts: 0, failedBursts: 0 }
/** The first lines of the items of each `status` that has warned. */
const warnings: (readonly string[])[] = []
const [ends, groups]: [End[], ControlGroup[]] = [[], []]
const bench = await Bench.create(
  {
    agent: 'matriarch',
    conditions: { ...DEFAULTS, roundTripMs: ROUND_TRIP_MS },
    members: 3,
    patroniVersion: CURRENT_PATRONI,
    withRouter: false,
    showsLogs: false,
    restMs: 0,
    everyMs: 0,
  },
  { ...(await tryMachine()), disk: 'a disk in memory would never be read' },
  'S',
)
const { cluster } = bench
const close = async (): Promise<void> => {
  await endAll(...ends.splice(0))()
  await bench.close()
  for (const group of groups.splice(0)) await group.remove()
}
destroyAllOnInterrupt(() => [cluster.folder], cluster.ended, close)
try {
  await prepare()
  process.exitCode = (await soak()) ? 0 : 1
} catch (error) {
  say(cluster.logTails(30))
  throw error
} finally {
  await close()
}
