// The rows of the table. In each of them PostgreSQL itself stays healthy.
import { randomInt } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { End } from '../../test/chaos/gray-faults.ts'
import { pauseHost } from '../../test/chaos/host-faults.ts'
import { delaySyncs } from '../../test/chaos/syncs.ts'
import type { World } from '../../test/chaos/world.ts'
import { ControlGroup } from '../../test/harness/control-group.ts'
import type { Member } from '../../test/harness/member.ts'
import { signalAll } from '../../test/harness/processes.ts'
import { asUser, serverUser } from '../../test/harness/server-user.ts'
import { Session } from '../../test/harness/sql.ts'
import { sleep } from '../../test/harness/wait.ts'
import { HEAL_MS } from '../bench.ts'
import { busyLoop, pgbench } from '../load.ts'
import type { HostGroups } from './host.ts'

const LOAD_SECONDS = 12
/** Longer than `primary_stall_timeout` and a cycle, after which an agent may take the primary for stalled. */
const SLOW_LOGINS_MS = 50_000
const AFTER_CRASH_MS = 6000

export interface Stage {
  readonly world: World
  readonly primary: Member
  readonly standbys: readonly Member[]
  /** The control groups of the primary's host. */
  readonly groups: HostGroups
  /** Runs a statement in all of the trouble's sessions at once. */
  readonly runInAll: (sql: string) => Promise<unknown>
  /** Registers what ends the trouble, which also runs after a failure. */
  readonly repair: (end: End) => void
}

export interface Trouble {
  readonly title: string
  /** How many sessions are open on the primary before it begins. */
  readonly sessions?: number
  /** A statement that runs before the measurement. Each trouble may create the table `ballast`. */
  readonly setup?: string
  /** @returns an observation that shows how hard the trouble hit */
  readonly run: (stage: Stage) => Promise<string>
}

const ballast = (rows: number): string =>
  `TABLE ballast AS SELECT generate_series(1, ${rows}) AS id, repeat('x', 1000) AS filler`

export const TROUBLES: Readonly<Record<string, Trouble>> = {
  cpu: { title: '150 busy queries', sessions: 150, run: burnCpu },
  cpu_quota: {
    title: '150 busy queries, quota of half a CPU',
    sessions: 150,
    run: (stage) => {
      const { cpu } = stage.groups
      cpu.set('cpu.cfs_quota_us', cpu.get('cpu.cfs_period_us') / 2)
      stage.repair(() => cpu.set('cpu.cfs_quota_us', -1))
      return burnCpu(stage)
    },
  },
  bulk_load: {
    title: 'Bulk load of 300 MB, 100 MB of page cache',
    sessions: 1,
    run: (stage) => withPageCache(stage, 100, `CREATE ${ballast(300_000)}`),
  },
  scans: {
    title: 'Four table scans, 30 MB of page cache',
    sessions: 4,
    setup: `CREATE UNLOGGED ${ballast(200_000)}; SELECT count(*) FROM ballast`,
    run: (stage) =>
      withPageCache(
        stage,
        30,
        `SET max_parallel_workers_per_gather = 0; ${busyLoop(LOAD_SECONDS, 'PERFORM count(*) FROM ballast')}`,
      ),
  },
  connection_storm: { title: '100 clients connect for each query', run: storm },
  slow_fsync: {
    title: "`fsync` takes 1 s on the primary's host",
    run: async ({ primary, repair }) => {
      repair(delaySyncs(primary, 1000))
      return `slow for ${await timed(sleep(LOAD_SECONDS * 1000))}`
    },
  },
  primary_agent_stalls: { title: "The primary's agent stalls for 3 s", run: ({ primary }) => stall([primary], 3000) },
  primary_agent_crashes: { title: "The primary's agent crashes", run: ({ primary }) => crash([primary]) },
  standby_agents_stall: { title: "Both standbys' agents stall for 6 s", run: ({ standbys }) => stall(standbys, 6000) },
  standby_agents_crash: { title: "Both standbys' agents crash", run: ({ standbys }) => crash(standbys) },
  all_agents_crash: { title: 'All agents crash', run: ({ primary, standbys }) => crash([primary, ...standbys]) },
  slow_logins: { title: 'Logins take 10 s on all hosts, for 50 s', run: slowLogins },
}

/** These rows show what `fast_failover_agent_grace` costs, so each should end in a failover. They run only when they are named. */
export const LOSSES: Readonly<Record<string, Trouble>> = {
  agent_stays_away: { title: "The primary's agent stalls for 15 s", run: ({ primary }) => stall([primary], 15_000) },
  host_follows_agent: {
    title: "The primary's agent stalls, and its host freezes 4 s later",
    run: async ({ primary, repair }) => {
      repair(() => primary.killHost())
      primary.signalAgent('SIGSTOP')
      await sleep(4000)
      primary.freezeHost()
      return `frozen for ${await timed(sleep(5000))}`
    },
  },
}

/**
 * Every process of the primary's host stands still, for times around the default `fast_failover_timeout`. The host then goes on, so each failover is
 * needless. The stall itself counts as a suspension. These rows run only when they are named.
 */
export const HOST_STALLS: Readonly<Record<string, Trouble>> = Object.fromEntries(
  [500, 1000, 1250, 1500, 1750, 2000, 3000].map((ms): [string, Trouble] => [
    `host_stalls_${ms}`,
    {
      title: `The primary's host stalls for ${ms / 1000} s`,
      run: async ({ world, primary }) => {
        // Otherwise each stall could begin at the same point between two heartbeats.
        await sleep(randomInt(1000))
        const resume = pauseHost(world, primary, 0)
        return `stopped for ${await timed(sleep(ms).then(resume))}`
      },
    },
  ]),
)

async function burnCpu({ primary, runInAll }: Stage): Promise<string> {
  const file = `/proc/${primary.agentPid}/schedstat`
  const waitedSeconds = (): number => Number(readFileSync(file, 'utf8').split(' ')[1]) / 1e9
  const before = waitedSeconds()
  await runInAll(busyLoop(LOAD_SECONDS))
  return `the agent's main thread waited ${(waitedSeconds() - before).toFixed(1)} s for a CPU`
}

/** The limit is added to what the kernel cannot reclaim, so that a large and a small agent are under the same pressure. */
async function withPageCache(
  { groups: { memory }, runInAll, repair }: Stage,
  mb: number,
  sql: string,
): Promise<string> {
  const stat = (key: string): number => memory.get('memory.stat', key)
  const limit = memory.get('memory.usage_in_bytes') - stat('active_file') - stat('inactive_file') + mb * 2 ** 20
  const faults = stat('pgmajfault')
  repair(() => memory.set('memory.limit_in_bytes', -1))
  memory.set('memory.limit_in_bytes', limit)
  const took = await timed(runInAll(sql))
  return `${stat('pgmajfault') - faults} major page faults in ${took}, at a limit of ${Math.round(limit / 2 ** 20)} MB`
}

async function storm({ primary, repair }: Stage): Promise<string> {
  // Without a group of their own, pgbench's threads would starve the other hosts and the measurement.
  const group = new ControlGroup('cpu', 'clients')
  repair(async () => void (await group.remove()))
  const running = pgbench(primary, `-n -C -c 100 -j 100 -T ${LOAD_SECONDS} -f -`.split(' '), HEAL_MS)
  if (running.child.pid) group.set('cgroup.procs', running.child.pid)
  running.child.stdin?.end('SELECT 1')
  return running.then(
    ({ stdout }) => `${/processed: (\d+)/.exec(stdout)?.[1]} logins`,
    (error: Error) => error.message.split('\n')[1] ?? error.message,
  )
}

/** `pre_auth_delay` holds a login as a silent name server does with `log_hostname`, but also one from localhost, which the agent uses here. */
async function slowLogins({ primary, standbys, repair }: Stage): Promise<string> {
  const line = 'pre_auth_delay = 10\n'
  const edit = (change: (text: string) => string): void => {
    for (const member of [primary, ...standbys]) {
      const file = join(member.dataDir, 'postgresql.auto.conf')
      asUser(serverUser(), () => writeFileSync(file, change(readFileSync(file, 'utf8'))))
      const postmaster = member.postmasterPid()
      if (postmaster !== null) signalAll([postmaster], 'SIGHUP')
    }
  }
  repair(() => edit((text) => text.replace(/^pre_auth_delay.*\n/gm, '')))
  edit((text) => text + line)
  const login = (): Promise<string> => timed(Session.open(primary.server, HEAL_MS).then((one) => one.destroy()))
  const [took] = await Promise.all([sleep(1000).then(login), sleep(SLOW_LOGINS_MS)])
  return `a login took ${took}`
}

async function stall(members: readonly Member[], ms: number): Promise<string> {
  for (const member of members) member.signalAgent('SIGSTOP')
  const took = await timed(sleep(ms))
  for (const member of members) member.signalAgent('SIGCONT')
  return `stopped for ${took}`
}

async function crash(members: readonly Member[]): Promise<string> {
  const before = members.map(({ agentPid }) => agentPid)
  for (const member of members) member.signalAgent('SIGKILL')
  await sleep(AFTER_CRASH_MS)
  return `${members.filter(({ isRunning, agentPid }) => isRunning && !before.includes(agentPid)).length} restarted`
}

async function timed(work: Promise<unknown>): Promise<string> {
  const since = performance.now()
  await work
  return `${((performance.now() - since) / 1000).toFixed(1)} s`
}
