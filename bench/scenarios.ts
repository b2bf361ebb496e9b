import { spawnSync } from 'node:child_process'
import type { Cluster } from '../test/harness/cluster.ts'
import { replaceAgent } from '../test/harness/fast-failover.ts'
import type { ConfigDocument, Member } from '../test/harness/member.ts'
import { processTitle, processTree, resourceUse } from '../test/harness/processes.ts'
import type { StoreKind } from '../test/harness/store.ts'
import { sleep, until } from '../test/harness/wait.ts'
import type { Bench } from './bench.ts'
import { ctlList } from './ctl-list.ts'
import type { Loss } from './hosts.ts'
import { type Figures, HEAL_MS, probe } from './probe.ts'

export interface Scenario {
  readonly name: string
  /** May be run several times in a row. */
  readonly repeats: boolean
  /** Default: 3. */
  readonly members?: number
  /** On which it can run; default: all. */
  readonly stores?: readonly StoreKind[]
  /** Dynamic settings while it runs. */
  readonly settings?: ConfigDocument
  /** A lost row is a failure. */
  readonly isLossless?: boolean
  /** Before the members start. */
  readonly prepare?: (cluster: Cluster) => Promise<void>
  readonly run: (bench: Bench) => Promise<Figures>
}

const SETTLE_MS = 40_000
const SYNCHRONOUS = { settings: { synchronous_mode: true }, isLossless: true }
/** As `matriarch init` writes it. */
const QUORUM = { settings: { synchronous_mode: 'quorum', synchronous_mode_strict: true }, isLossless: true }

/** What interrupts writes; idle and busy. */
export const EVENTS: readonly Scenario[] = [
  { name: 'switchover', repeats: true, isLossless: true, run: switchover },
  { name: 'host-lost', repeats: true, run: (bench) => losePrimary(bench, 'killed') },
  { name: 'host-silent', repeats: true, run: (bench) => losePrimary(bench, 'silent') },
  { name: 'host-lost-quorum', repeats: true, ...QUORUM, run: (bench) => losePrimary(bench, 'killed') },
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
  { name: 'rest', repeats: false, run: rest },
  { name: 'health-checks', repeats: false, run: healthChecks },
  { name: 'ctl-list', repeats: false, run: ctlList },
  { name: 'agent-killed', repeats: true, run: agentKilled },
  { name: 'agent-frozen', repeats: true, run: agentFrozen },
]

/** Agents with nothing to do: memory, processor, requests to the store. */
async function rest({ cluster, options: { restMs } }: Bench): Promise<Figures> {
  // PostgreSQL logs a last snapshot of running transactions 15 s after a write, and the members publish that position.
  await sleep(SETTLE_MS)
  const agents = cluster.members.flatMap((member) => (member.agentPid === null ? [] : [member.agentPid]))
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
  return {
    pssMb: tenths(Math.max(...own.map((pids) => sum(pids.map((pid) => resourceUse(pid).pssKb)))) / 1024),
    anonymousMb: tenths(Math.max(...own.map((pids) => sum(pids.map((pid) => resourceUse(pid).anonymousKb)))) / 1024),
    cpuMsPerMinute: perMinute(Math.max(...cpuAfter.map((after, i) => after - (cpuBefore[i] ?? 0)))),
    ...(storeAfter
      ? { storeRequestsPerMinute: served([...writes, ...others]), storeWritesPerMinute: served(writes) }
      : {}),
  }
}

/** Answers of the leader's REST server to a load balancer's question, from 16 connections, on one core of ours. */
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
      // 503: the request outlasted its answer, and goes on.
      if (answer?.status !== 200 && !answer?.text.includes('status unknown'))
        throw new Error(`switchover: ${answer?.status} ${answer?.text}`)
    },
  })
}

function crash(bench: Bench): Promise<Figures> {
  return probe(bench, {
    before: () => forgetCrashFailover(bench.cluster),
    waitsForLease: true,
    act: async (old) => old.killPostmaster(),
    inPlace: true,
  })
}

/** Each run measures a first crash: a second one within 10 minutes does not fail over. The leader writes the key again. */
async function forgetCrashFailover(cluster: Cluster): Promise<void> {
  const key = cluster.key('status')
  await until('the last crash failover is forgotten', HEAL_MS, async () => {
    const status = await cluster.store.get(key)
    if (status !== null && !status.includes('crash_failover_at')) return true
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
  return loseHost(bench, loss, null)
}

async function loseStandby(bench: Bench, loss: Loss): Promise<Figures> {
  return loseHost(bench, loss, bench.cluster.member(await bench.synchronousStandby()))
}

/** @param standby `null`: the primary's host is lost */
async function loseHost(bench: Bench, loss: Loss, standby: Member | null): Promise<Figures> {
  const { cluster, hosts } = bench
  let bringBack: (() => Promise<void>) | null = null
  const after = async (): Promise<void> => {
    await bringBack?.()
    bringBack = null
  }
  try {
    return await probe(bench, {
      before: (old) => hosts.chooseDcsLeader(cluster, standby ?? old),
      waitsForLease: true,
      act: async (old) => {
        bringBack = await hosts.lose(cluster, standby ?? old, loss)
      },
      inPlace: standby !== null,
      after,
    })
  } finally {
    await after()
  }
}

/** Only the agent of the primary dies. PostgreSQL goes on: for how long do two servers take writes? */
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
