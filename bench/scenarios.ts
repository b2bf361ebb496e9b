import { spawnSync } from 'node:child_process'
import { processTitle, processTree, resourceUse } from '../test/harness/processes.ts'
import { sleep } from '../test/harness/wait.ts'
import { type Bench, HEAL_MS } from './bench.ts'
import { pgbench } from './load.ts'
import { probe } from './probe.ts'
import type { Figures } from './run.ts'

export interface Scenario {
  readonly name: string
  /** The number of runs without `--repeat`. Default: 3. */
  readonly runs?: number
  /** Runs on all agents' clusters at once, so that they have the same age and share the machine's load. */
  readonly isSimultaneous?: boolean
  /** A run leaves a member off, which the next one starts. So the cluster is not healed between them. */
  readonly isChained?: boolean
  /** Default: 3. */
  readonly members?: number
  /** A lost row is a failure, even with asynchronous replication. */
  readonly isLossless?: boolean
  /** Runs before the members start. A scenario that has it gets clusters of its own. */
  readonly prepare?: (bench: Bench) => Promise<void>
  readonly run: (bench: Bench) => Promise<Figures>
}

const SETTLE_MS = 40_000

/** Measured on an idle cluster only. */
export const OF_AGENTS: readonly Scenario[] = [
  { name: 'bootstrap', runs: 1, run: async ({ bootstrap }) => bootstrap ?? {} },
  { name: 'rest', runs: 1, isSimultaneous: true, run: rest },
  { name: 'health-checks', runs: 1, run: healthChecks },
  { name: 'pgbench', runs: 5, run: throughput },
  { name: 'agent-frozen', run: agentFrozen },
]

/** Measures the memory, CPU time and DCS requests of agents with nothing to do. */
async function rest({ cluster, options: { restMs } }: Bench): Promise<Figures> {
  // PostgreSQL logs a last snapshot of running transactions 15 s after a write, and the members publish that position.
  await sleep(SETTLE_MS)
  const leader = await cluster.healthy(HEAL_MS)
  const agents = [leader, ...cluster.members.filter((one) => one !== leader)].flatMap(({ agentPid }) => agentPid ?? [])
  const own = agents.map((pid) =>
    processTree(pid).filter((each) => !/^(\S*\/)?postgres(:| |$)/.test(processTitle(each))),
  )
  const cpu = (): readonly number[] => own.map((pids) => sum(pids.map((pid) => resourceUse(pid).cpuMs)))
  const [cpuBefore, storeBefore] = [cpu(), await cluster.store.requestsServed()]
  await sleep(restMs)
  const [cpuAfter, storeAfter] = [cpu(), await cluster.store.requestsServed()]
  const perMinute = (count: number): number => Math.round((count * 60_000) / restMs)
  const served = (methods: readonly string[]): number =>
    perMinute(sum(methods.map((method) => (storeAfter?.get(method) ?? 0) - (storeBefore?.get(method) ?? 0))))
  const writes = ['Txn', 'Put', 'DeleteRange', 'LeaseGrant']
  const others = ['Range', 'LeaseTimeToLive', 'LeaseKeepAlive messages', 'Watch messages']
  const rssMb = agents.map((pid) => tenths(resourceUse(pid).rssKb / 1024))
  const childrenMb = own.map(([, ...pids]) => tenths(sum(pids.map((pid) => resourceUse(pid).privateKb)) / 1024))
  const cpuMs = cpuAfter.map((after, i) => perMinute(after - (cpuBefore[i] ?? 0)))
  return {
    leaderRssMb: rssMb[0] ?? Number.NaN,
    leaderChildrenMb: childrenMb[0] ?? Number.NaN,
    leaderCpuMsPerMinute: cpuMs[0] ?? Number.NaN,
    rssMb: Math.max(...rssMb),
    childrenMb: Math.max(...childrenMb),
    anonymousMb: tenths(Math.max(...own.map((pids) => sum(pids.map((pid) => resourceUse(pid).anonymousKb)))) / 1024),
    cpuMsPerMinute: Math.max(...cpuMs),
    ...(storeAfter
      ? { storeRequestsPerMinute: served([...writes, ...others]), storeWritesPerMinute: served(writes) }
      : {}),
  }
}

/** Measures how the leader's REST server answers health checks from 16 connections, with one client thread. */
async function healthChecks({ cluster }: Bench): Promise<Figures> {
  const leader = await cluster.healthy(HEAL_MS)
  const { stdout, error } = spawnSync('wrk', ['-t1', '-c16', '-d5s', '--latency', `${leader.apiUrl}/primary`], {
    encoding: 'utf8',
  })
  if (error) throw new Error('wrk is missing (apt-get install wrk)')
  const perSecond = Number(/Requests\/sec:\s+([\d.]+)/.exec(stdout)?.[1] ?? Number.NaN)
  const [, amount, unit] = /^\s+99%\s+([\d.]+)(us|ms|s)/m.exec(stdout) ?? []
  const scale = { us: 0.001, ms: 1, s: 1000 }[unit ?? ''] ?? Number.NaN
  return { perSecond: Math.round(perSecond), p99Ms: tenths(Number(amount) * scale) }
}

/** Measures what the agent costs PostgreSQL, with pgbench's default script. */
async function throughput({ cluster }: Bench): Promise<Figures> {
  const leader = await cluster.healthy(HEAL_MS)
  if ((await leader.sql("SELECT FROM pg_tables WHERE tablename = 'pgbench_accounts'")).length === 0)
    await pgbench(leader, ['-i', '-q', '-s', '10'])
  const { stdout } = await pgbench(leader, ['-c', '8', '-T', '8'])
  const tps = /^tps = (\d+)/m.exec(stdout)?.[1]
  if (tps === undefined) throw new Error(`pgbench printed no rate: ${stdout}`)
  return { tps: Number(tps) }
}

function agentFrozen(bench: Bench): Promise<Figures> {
  return probe(bench, {
    act: async (old) => old.signalAgent('SIGSTOP'),
    watchMs: bench.timing.ttl * 500,
    after: async (old) => old.signalAgent('SIGCONT'),
  })
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, each) => total + each, 0)
}

function tenths(value: number): number {
  return Math.round(value * 10) / 10
}
