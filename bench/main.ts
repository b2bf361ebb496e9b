import { cpus, loadavg } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../src/system/exit.ts'
import { Network } from '../test/harness/network.ts'
import { postgresBin } from '../test/harness/programs.ts'
import { STORE_KINDS } from '../test/harness/store.ts'
import { Bench, type BenchOptions } from './bench.ts'
import { installPatroni, oneOf, positive, versionOf } from './command-line.ts'
import { type Conditions, DEFAULT_TIMING, LOADS } from './conditions.ts'
import { DIVERGED_COMMITS } from './diverged-commits.ts'
import { FAULTY_SWITCHOVER } from './faulty-switchover.ts'
import { DISK_HUNG } from './hung-disk.ts'
import { destroyAllOnInterrupt } from './interrupt.ts'
import { watchLogs } from './logs.ts'
import { tables } from './page.ts'
import { record, writePage } from './results.ts'
import type { Run } from './run.ts'
import { EVENTS, OF_AGENTS, type Scenario } from './scenarios.ts'
import { SITE_LOST } from './site-lost.ts'
import { SLOW_WAL } from './slow-wal.ts'
import { STORE_TRAPS } from './store-traps.ts'

/** The relays and helpers of these scenarios listen on loopback. */
const ON_LOOPBACK = [...STORE_TRAPS, FAULTY_SWITCHOVER, DIVERGED_COMMITS]
const ALL = [...OF_AGENTS, ...EVENTS, ...SLOW_WAL, SITE_LOST, DISK_HUNG, ...ON_LOOPBACK]
const names = (scenarios: readonly Scenario[]): readonly string[] => scenarios.map(({ name }) => name)

const USAGE = `usage: npm run bench -- failover [options]

Measures three members as a client sees them. Each agent gets one cluster, and their runs alternate; rest watches all at once.
Each run is added to failover.jsonl, from which failover.md and failover.svg are written.

  --agent NAME        may be repeated; default: matriarch and patroni
                      matriarch (with fast_failover), matriarch-default, patroni, or a commit of this repository (with fast_failover)
  --load NAME         may be repeated; default: idle and busy. large is ten times the data and WAL, and needs 50 GB
  --scenario NAME     may be repeated; default: rest and the events
                      events: ${names(EVENTS).join(', ')}
                      idle only: ${names([...OF_AGENTS, ...SLOW_WAL, SITE_LOST, DISK_HUNG]).join(', ')}
                      on loopback: ${names(ON_LOOPBACK).join(', ')}
  --repeat N          runs of each scenario (default 5)
  --dcs NAME          ${STORE_KINDS.join(', ')} (default etcd3)
  --dcs-leader        etcd or Raft runs on the members' hosts, and the lost host leads it
  --router            one more client writes through PgBouncer and matriarch router
  --loopback          no network namespaces, and so no root; a silent host is suspended instead
  --patroni VERSION   default: the latest on PyPI
  --ttl, --loop-wait, --retry-timeout   seconds (default 30, 10, 10)
  --rest-seconds N    how long the agents are watched at rest (default 120)
  --results DIR       default: bench/results; 'none' keeps nothing
  --logs              print what the members logged during each run, merged by time
  --page-only         measure nothing, and write the page again
Servers run as MATRIARCH_SERVER_USER (default postgres) when started as root.
`

const OPTIONS = {
  agent: { type: 'string', multiple: true },
  load: { type: 'string', multiple: true },
  scenario: { type: 'string', multiple: true },
  repeat: { type: 'string', default: '5' },
  dcs: { type: 'string', default: 'etcd3' },
  'dcs-leader': { type: 'boolean', default: false },
  router: { type: 'boolean', default: false },
  loopback: { type: 'boolean', default: false },
  patroni: { type: 'string' },
  ttl: { type: 'string', default: String(DEFAULT_TIMING.ttl) },
  'loop-wait': { type: 'string', default: String(DEFAULT_TIMING.loopWait) },
  'retry-timeout': { type: 'string', default: String(DEFAULT_TIMING.retryTimeout) },
  'rest-seconds': { type: 'string', default: '120' },
  results: { type: 'string', default: 'bench/results' },
  logs: { type: 'boolean', default: false },
  'page-only': { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const

async function main(): Promise<number> {
  const { values: options } = parseArgs({ options: OPTIONS })
  if (options.help) process.stdout.write(USAGE)
  else if (options['page-only']) writePage(options.results)
  if (options.help || options['page-only']) return 0

  const dcs = oneOf('--dcs', options.dcs, STORE_KINDS)
  const wanted = (options.scenario ?? ['rest', ...names(EVENTS)]).map((name) => oneOf('--scenario', name, names(ALL)))
  const chosen = ALL.filter(({ name }) => wanted.includes(name))
  for (const { name, stores } of chosen) if (stores) oneOf(`--dcs for ${name}`, dcs, stores)
  const loads = (options.load ?? ['idle', 'busy']).map((name) => oneOf('--load', name, LOADS))
  const loopback = options.loopback || chosen.some((scenario) => ON_LOOPBACK.includes(scenario))
  const dcsLeader = options['dcs-leader']
  if (dcsLeader) oneOf('--dcs with --dcs-leader', dcs, loopback ? ['raft'] : ['etcd3', 'etcd', 'raft'])
  if (!loopback && process.getuid?.() !== 0) throw new Error('network namespaces need root; or use --loopback')
  const timing = {
    ttl: positive('--ttl', options.ttl),
    loopWait: positive('--loop-wait', options['loop-wait']),
    retryTimeout: positive('--retry-timeout', options['retry-timeout']),
  }
  const repeat = positive('--repeat', options.repeat)
  const restMs = positive('--rest-seconds', options['rest-seconds']) * 1000
  const agents = options.agent ?? ['matriarch', 'patroni']
  const patroniVersion = agents.includes('patroni') ? installPatroni(options.patroni) : ''

  const runs: Run[] = []
  const keep = (run: Run): void => {
    runs.push(run)
    const { agent, scenario, conditions, figures, failure } = run
    process.stdout.write(`${agent} ${conditions.load} ${scenario}: ${failure ?? JSON.stringify(figures)}\n`)
    if (options.results !== 'none') record(options.results, run)
  }
  for (const load of loads) {
    const conditions: Conditions = { load, dcs, dcsLeader, loopback, timing }
    const each = agents.map((agent) => ({
      agent,
      conditions,
      patroniVersion,
      restMs,
      withRouter: options.router,
      showsLogs: options.logs,
    }))
    const scenarios = chosen.filter((scenario) => load === 'idle' || EVENTS.includes(scenario))
    for (const prepare of new Set(scenarios.map((one) => one.prepare))) {
      const alike = scenarios.filter((one) => one.prepare === prepare)
      const sized = each.map((one) => ({ ...one, members: alike[0]?.members ?? 3 }))
      await compare(sized, alike, repeat, keep)
    }
  }
  if (options.results !== 'none') writePage(options.results)
  process.stdout.write(`\n${tables(runs)}`)
  return runs.some(isBad) ? 1 : 0
}

async function compare(
  each: readonly BenchOptions[],
  scenarios: readonly Scenario[],
  repeat: number,
  keep: (run: Run) => void,
): Promise<void> {
  const network = each.some(({ conditions }) => conditions.loopback) ? null : await Network.open()
  const benches: Bench[] = []
  const close = async (): Promise<void> => {
    for (const bench of benches) await bench.close()
    await network?.close()
  }
  const over = new AbortController()
  let isInterrupted = false
  const folders = (): readonly string[] => benches.map(({ cluster }) => cluster.folder)
  destroyAllOnInterrupt(folders, over.signal, () => {
    isInterrupted = true
    return close()
  })
  try {
    for (const [i, options] of each.entries()) {
      const bench = await Bench.create(options, network, String.fromCharCode(97 + i))
      benches.push(bench)
      await scenarios[0]?.prepare?.(bench)
      await bench.start()
    }
    for (const scenario of scenarios) {
      const runOn = async (bench: Bench): Promise<void> => {
        const logged = watchLogs(bench.cluster.members)
        const run = await measure(bench, scenario)
        if (bench.options.showsLogs) process.stdout.write(logged())
        if (!isInterrupted) keep(run)
      }
      for (let i = 0; i < (scenario.repeats ? repeat : 1); i += 1)
        if (scenario.isSimultaneous) await Promise.all(benches.map(runOn))
        else for (const bench of benches) await runOn(bench)
    }
  } finally {
    over.abort()
    await close()
  }
}

async function measure(bench: Bench, { name, settings = {}, run }: Scenario): Promise<Run> {
  const outcome = await bench
    .ready(settings)
    .then(() => run(bench))
    .then(
      (figures) => ({ figures }),
      (error: unknown) => ({ figures: {}, failure: messageOf(error) }),
    )
  const { agent, conditions } = bench.options
  return {
    scenario: name,
    agent,
    version: bench.version,
    conditions,
    date: `${new Date().toISOString().slice(0, 19)}Z`,
    machine: `${cpus().length} CPUs, PostgreSQL ${versionOf(join(postgresBin(), 'postgres'))}, etcd ${versionOf(bench.cluster.programs.etcd)}, Node.js ${process.versions.node}${bench.pooler ? `, PgBouncer ${versionOf('pgbouncer')}` : ''}`,
    loadAverage: Math.round((loadavg()[0] ?? 0) * 10) / 10,
    ...outcome,
  }
}

/** What another agent does wrong is a result, not a failure of this command. */
function isBad({ agent, scenario, figures, failure }: Run): boolean {
  const isLossless = ALL.some(({ name, isLossless }) => name === scenario && isLossless)
  const mustBeZero = ['dualWriteMs', 'wrongAnswers', ...(isLossless ? ['lost'] : [])]
  return failure !== undefined || (agent.startsWith('matriarch') && mustBeZero.some((name) => (figures[name] ?? 0) > 0))
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

main().then(
  (code) => exitAfterOutput(code),
  (error: unknown) => {
    process.stderr.write(`bench: ${messageOf(error)}\n`)
    exitAfterOutput(1)
  },
)
