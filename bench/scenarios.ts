import { spawnSync } from 'node:child_process'
import type { Cluster } from '../test/harness/cluster.ts'
import { replaceAgent } from '../test/harness/fast-failover.ts'
import type { ConfigDocument, Member } from '../test/harness/member.ts'
import { processTitle, processTree, resourceUse } from '../test/harness/processes.ts'
import type { StoreKind } from '../test/harness/store.ts'
import { sleep, until } from '../test/harness/wait.ts'
import { type Bench, HEAL_MS } from './bench.ts'
import { ctlList } from './ctl-list.ts'
import type { Loss } from './hosts.ts'
import { type Probe, probe } from './probe.ts'
import type { Figures } from './run.ts'

export interface Scenario {
  readonly name: string
  /** May be run several times in a row. */
  readonly repeats: boolean
  /** Runs on all agents' clusters at once, so that they have the same age and share the machine's load. */
  readonly isSimultaneous?: boolean
  /** Default: 3. Another number needs `prepare`. */
  readonly members?: number
  /** The DCS types on which it can run. The default is all. */
  readonly stores?: readonly StoreKind[]
  /** Dynamic settings while it runs. */
  readonly settings?: ConfigDocument
  /** A lost row is a failure. */
  readonly isLossless?: boolean
  /** Runs before the members start. A scenario that has it gets clusters of its own. */
  readonly prepare?: (bench: Bench) => Promise<void>
  readonly run: (bench: Bench) => Promise<Figures>
}

const SETTLE_MS = 40_000
const SYNCHRONOUS = { settings: { synchronous_mode: true }, isLossless: true }
/** As `matriarch init` writes it. */
export const QUORUM = { settings: { synchronous_mode: 'quorum', synchronous_mode_strict: true }, isLossless: true }
const SHORT_TIMEOUT = { ...QUORUM, settings: { ...QUORUM.settings, fast_failover_timeout: 0.5 } }

/** The events that interrupt writes. They are measured on idle and busy clusters. */
export const EVENTS: readonly Scenario[] = [
  { name: 'switchover', repeats: true, isLossless: true, run: switchover },
  { name: 'switchover-quorum', repeats: true, ...QUORUM, run: switchover },
  { name: 'host-lost', repeats: true, run: (bench) => losePrimary(bench, 'killed') },
  { name: 'host-silent', repeats: true, run: (bench) => losePrimary(bench, 'silent') },
  { name: 'host-lost-quorum', repeats: true, ...QUORUM, run: (bench) => losePrimary(bench, 'killed') },
  { name: 'host-lost-short', repeats: true, ...SHORT_TIMEOUT, run: (bench) => losePrimary(bench, 'killed') },
  { name: 'host-silent-quorum', repeats: true, ...QUORUM, run: (bench) => losePrimary(bench, 'silent') },
  { name: 'crash', repeats: true, run: crash },
  { name: 'crash-failover', repeats: true, settings: { primary_start_timeout: 0 }, run: crash },
  { name: 'crash-sync', repeats: true, ...SYNCHRONOUS, run: crash },
  { name: 'replicas-upgraded', repeats: true, ...QUORUM, run: upgradeReplicas },
  { name: 'standby-lost', repeats: true, ...SYNCHRONOUS, run: (bench) => loseStandby(bench, 'killed') },
  { name: 'standby-silent', repeats: true, ...SYNCHRONOUS, run: (bench) => loseStandby(bench, 'silent') },
]

/** Measured on an idle cluster only. */
export const OF_AGENTS: readonly Scenario[] = [
  { name: 'bootstrap', repeats: false, run: async ({ bootstrap }) => bootstrap ?? {} },
  { name: 'rest', repeats: true, isSimultaneous: true, run: rest },
  { name: 'health-checks', repeats: false, run: healthChecks },
  { name: 'ctl-list', repeats: false, run: ctlList },
  { name: 'agent-killed', repeats: true, run: agentKilled },
  { name: 'agent-frozen', repeats: true, run: agentFrozen },
]

/** Measures the memory, CPU time and DCS requests of agents with nothing to do. */
async function rest({ cluster, options: { restMs } }: Bench): Promise<Figures> {
  // PostgreSQL logs a last snapshot of running transactions 15 s after a write, and the members publish that position.
  await sleep(SETTLE_MS)
  const leader = await cluster.healthy(HEAL_MS)
  const agents = [leader, ...cluster.members.filter((one) => one !== leader)].flatMap(({ agentPid }) => agentPid ?? [])
  const own = agents.map((pid) => processTree(pid).filter((each) => !processTitle(each).includes('postgres')))
  const cpu = (): readonly number[] => own.map((pids) => sum(pids.map((pid) => resourceUse(pid).cpuMs)))
  const [cpuBefore, storeBefore] = [cpu(), await cluster.store.requestsServed()]
  await sleep(restMs)
  const [cpuAfter, storeAfter] = [cpu(), await cluster.store.requestsServed()]
  const perMinute = (count: number): number => Math.round((count * 60_000) / restMs)
  const served = (methods: readonly string[]): number =>
    perMinute(sum(methods.map((method) => (storeAfter?.get(method) ?? 0) - (storeBefore?.get(method) ?? 0))))
  const writes = ['Txn', 'Put', 'DeleteRange', 'LeaseGrant']
  const others = ['Range', 'LeaseTimeToLive', 'LeaseKeepAlive messages', 'Watch messages']
  const pssMb = own.map((pids) => tenths(sum(pids.map((pid) => resourceUse(pid).pssKb)) / 1024))
  const cpuMs = cpuAfter.map((after, i) => perMinute(after - (cpuBefore[i] ?? 0)))
  return {
    leaderPssMb: pssMb[0] ?? Number.NaN,
    leaderCpuMsPerMinute: cpuMs[0] ?? Number.NaN,
    pssMb: Math.max(...pssMb),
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

function switchover(bench: Bench): Promise<Figures> {
  return probe(bench, {
    act: async (old) => {
      const to = bench.cluster.members.find((member) => member !== old)
      const answer = await old.rest('POST', '/switchover', { leader: old.name, candidate: to?.name }, 120_000)
      // This 503 means that the switchover outlasted the answer and is still going on.
      if (answer?.status !== 200 && !answer?.text.includes('status unknown'))
        throw new Error(`switchover: ${answer?.status} ${answer?.text}`)
    },
  })
}

function crash(bench: Bench): Promise<Figures> {
  return probe(bench, {
    before: () => forgetFailover(bench.cluster, 'crash_failover_at'),
    waitsForLease: true,
    act: async (old) => old.killPostmaster(),
    inPlace: true,
  })
}

/** Each run measures a first fault: a second one within 10 minutes does not fail over. The leader writes the key again. */
export async function forgetFailover(
  cluster: Cluster,
  record: 'crash_failover_at' | 'stall_failover_at',
): Promise<void> {
  const key = cluster.key('status')
  await until('the last failover is forgotten', HEAL_MS, async () => {
    const status = await cluster.store.get(key)
    if (status !== null && !status.includes(record)) return true
    if (status !== null) await cluster.store.delete(key)
    await sleep(500)
    return false
  })
}

/** The steps of a package upgrade, on both at once. With `--dcs raft` the DCS loses its majority too. */
function upgradeReplicas(bench: Bench): Promise<Figures> {
  const restartSecMs = 2000
  return probe(bench, {
    act: async (primary) => {
      const replicas = bench.cluster.members.filter((member) => member !== primary)
      await Promise.all(replicas.map((replica) => replaceAgent(replica, restartSecMs)))
      await bench.cluster.healthy(HEAL_MS)
    },
    inPlace: true,
    watchMs: 3000,
  })
}

function losePrimary(bench: Bench, loss: Loss): Promise<Figures> {
  return loseHosts(bench, loss, (primary) => [primary])
}

async function loseStandby(bench: Bench, loss: Loss): Promise<Figures> {
  const standby = bench.cluster.member(await bench.synchronousStandby())
  return loseHosts(bench, loss, () => [standby], { inPlace: true })
}

/** @param victims the members that are lost at once; with `--dcs-leader` the first one leads the DCS */
export async function loseHosts(
  bench: Bench,
  loss: Loss,
  victims: (primary: Member) => readonly [Member, ...Member[]],
  { after, ...more }: Pick<Probe, 'inPlace' | 'load' | 'after'> = {},
): Promise<Figures> {
  const { cluster, hosts } = bench
  const lost: (() => Promise<void>)[] = []
  const bringBack = async (): Promise<void> => {
    for (const one of lost.splice(0)) await one()
  }
  try {
    return await probe(bench, {
      ...more,
      before: (old) => hosts.chooseDcsLeader(cluster, victims(old)),
      waitsForLease: true,
      act: async (old) => {
        await Promise.all(victims(old).map(async (member) => lost.push(await hosts.lose(cluster, member, loss))))
      },
      after: async (old) => {
        await bringBack()
        await after?.(old)
      },
    })
  } finally {
    await bringBack()
  }
}

/** Kills only the agent of the primary, and measures for how long two servers take writes. */
function agentKilled(bench: Bench): Promise<Figures> {
  return probe(bench, {
    act: async (old) => {
      old.signalAgent('SIGKILL')
      await old.agentEnd()
    },
    watchMs: (bench.timing.ttl + 5) * 1000,
  })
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
