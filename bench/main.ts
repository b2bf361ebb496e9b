import { cpus, loadavg } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../src/system/exit.ts'
import { type Machine, tryMachine } from '../test/chaos/machine.ts'
import { CURRENT_PATRONI, patroniFolder } from '../test/harness/patroni.ts'
import { postgresBin } from '../test/harness/programs.ts'
import { STORE_KINDS } from '../test/harness/store.ts'
import { Bench, type BenchOptions } from './bench.ts'
import { installPatroni, messageOf, oneOf, positive, say, versionOf, whole } from './command-line.ts'
import { AGENT_TITLES, type Conditions, DEFAULT_TIMING, LOADS } from './conditions.ts'
import { FAULTS, FURTHER_EVENTS } from './faults.ts'
import { FAULTY_SWITCHOVER } from './faulty-switchover.ts'
import { destroyAllOnInterrupt } from './interrupt.ts'
import { watchLogs } from './logs.ts'
import { summary } from './page.ts'
import { RESULTS, record, writePages } from './results.ts'
import type { Run } from './run.ts'
import { OF_AGENTS, type Scenario } from './scenarios.ts'

/** These scenarios need relays on loopback. */
const OF_PLAIN_CLUSTERS = [FAULTY_SWITCHOVER]
const ALL = [...FAULTS, ...FURTHER_EVENTS, ...OF_AGENTS, ...OF_PLAIN_CLUSTERS]
const names = (scenarios: readonly Scenario[]): readonly string[] => scenarios.map(({ name }) => name)

const RUNS = 3
/** The time between two commits of a client. It is longer for clusters that run side by side, to leave the CPUs to the agents. */
const EVERY_MS = { alone: 10, sideBySide: 100 }
/** Each cluster's network needs a label of its own. */
const LABELS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ'

const USAGE = `usage: npm run bench -- failover [options]

Measures what each fault costs the clients of the quick start's cluster. Needs root, except with --dcs.
Each agent has its own defaults, so Patroni is asynchronous, and all archive their WAL with pgBackRest.
Each agent gets one cluster, which heals between its runs, and the agents take turns. Each run is added to failover.jsonl,
from which failover.md and the table in README.md are written. So a table can be measured in pieces.

  --agent NAME        may be repeated; default: ${Object.keys(AGENT_TITLES).join(', ')}
                      matriarch-default has no fast failover. A commit of this repository is an agent too, and has it
  --scenario NAME     may be repeated; default: the faults
                      faults: ${names(FAULTS).join(', ')}
                      further events: ${names(FURTHER_EVENTS).join(', ')}
                      the agent: ${names(OF_AGENTS).join(', ')}
                      on a plain cluster: ${names(OF_PLAIN_CLUSTERS).join(', ')}
  --repeat N          runs of each scenario (default: 8 switchovers, 1 measurement of the agent, otherwise ${RUNS})
  --side-by-side N    each agent gets N clusters, and all of them have their faults at the same time; for runs that mostly wait
  --load NAME         ${LOADS.join(', ')} (default idle)
  --busy-seconds N    how long a busy cluster works before each event (default 40)
  --scale N           the size of a busy cluster, in pgbench's units of 15 MB (default 50)
  --round-trip MS     between every two hosts, including that of Patroni's etcd; clients have no delay
  --set KEY=VALUE     a dynamic setting of all clusters; may be repeated
  --ttl, --loop-wait, --retry-timeout   seconds (default 30, 10, 10)
  --router            one more client writes through PgBouncer and matriarch router
  --dcs NAME          a plain cluster instead: on loopback, asynchronous and without TLS. A silent host is suspended there
                      ${STORE_KINDS.join(', ')}
  --patroni VERSION   default: ${CURRENT_PATRONI}
  --rest-seconds N    how long the agents are watched at rest (default 120)
  --results DIR       default: ${RESULTS}; 'none' keeps nothing
  --logs              print what the members logged during each run, merged by time
  --page-only         measure nothing, and write the pages again
Servers run as MATRIARCH_SERVER_USER (default postgres) when started as root.
`

const OPTIONS = {
  agent: { type: 'string', multiple: true },
  scenario: { type: 'string', multiple: true },
  repeat: { type: 'string' },
  'side-by-side': { type: 'string' },
  load: { type: 'string', default: 'idle' },
  'busy-seconds': { type: 'string', default: '40' },
  scale: { type: 'string' },
  'round-trip': { type: 'string' },
  set: { type: 'string', multiple: true },
  dcs: { type: 'string' },
  router: { type: 'boolean', default: false },
  patroni: { type: 'string', default: CURRENT_PATRONI },
  ttl: { type: 'string', default: String(DEFAULT_TIMING.ttl) },
  'loop-wait': { type: 'string', default: String(DEFAULT_TIMING.loopWait) },
  'retry-timeout': { type: 'string', default: String(DEFAULT_TIMING.retryTimeout) },
  'rest-seconds': { type: 'string', default: '120' },
  results: { type: 'string', default: RESULTS },
  logs: { type: 'boolean', default: false },
  'page-only': { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const
type Values = ReturnType<typeof parseArgs<{ options: typeof OPTIONS }>>['values']

/** How the runs of one command are made. */
interface Schedule {
  readonly machine: Machine
  readonly repeat: number | null
  /** The number of clusters for each agent, or `null` if only one cluster at a time has a fault. */
  readonly sideBySide: number | null
  readonly keep: (run: Run) => void
}

async function main(): Promise<number> {
  const { values: options } = parseArgs({ options: OPTIONS })
  if (options.help) process.stdout.write(USAGE)
  else if (options['page-only']) writePages(options.results)
  if (options.help || options['page-only']) return 0

  const wanted = (options.scenario ?? names(FAULTS)).map((name) => oneOf('--scenario', name, names(ALL)))
  const chosen = ALL.filter(({ name }) => wanted.includes(name))
  const conditions = conditionsOf(options, chosen)
  const agents = options.agent ?? Object.keys(AGENT_TITLES)
  const repeat = options.repeat === undefined ? null : whole('--repeat', options.repeat)
  const sideBySide = options['side-by-side'] === undefined ? null : whole('--side-by-side', options['side-by-side'])
  if ((sideBySide ?? 1) * agents.length > LABELS.length)
    throw new Error(`--side-by-side is "${sideBySide}", expected at most ${LABELS.length} clusters in all`)
  const common = {
    conditions,
    patroniVersion: options.patroni,
    restMs: positive('--rest-seconds', options['rest-seconds']) * 1000,
    withRouter: options.router,
    showsLogs: options.logs,
    everyMs: sideBySide === null ? EVERY_MS.alone : EVERY_MS.sideBySide,
  }
  const machine = await tryMachine()
  const obstacle = [machine.namespaces, machine.filter, machine.disk].find((one) => one !== true)
  if (conditions.dcs === null && obstacle !== undefined)
    throw new Error(`this machine cannot run the quick start's cluster, so use --dcs: ${obstacle}`)
  if (agents.includes('patroni') && patroniFolder(options.patroni) === null) installPatroni(options.patroni)

  const runs: Run[] = []
  const keep = (run: Run): void => {
    runs.push(run)
    say(`${run.date.slice(11, 19)} ${run.agent} ${run.scenario}: ${run.failure ?? JSON.stringify(run.figures)}`)
    if (options.results !== 'none') record(options.results, run)
  }
  for (let left = chosen; left[0] !== undefined; ) {
    const { prepare, members = 3 } = left[0]
    const alike = left.filter((one) => one.prepare === prepare && (one.members ?? 3) === members)
    left = left.filter((one) => !alike.includes(one))
    const each = agents.map((agent) => ({ ...common, agent, members }))
    await compare(each, alike, { machine, repeat, sideBySide, keep })
  }
  if (options.results !== 'none') writePages(options.results)
  process.stdout.write(`\n${summary(runs)}`)
  return runs.some(isBad) ? 1 : 0
}

function conditionsOf(options: Values, chosen: readonly Scenario[]): Conditions {
  const needsPlain = chosen.some((scenario) => OF_PLAIN_CLUSTERS.includes(scenario))
  const dcs = options.dcs === undefined && !needsPlain ? null : oneOf('--dcs', options.dcs ?? 'etcd3', STORE_KINDS)
  const load = oneOf('--load', options.load, LOADS)
  const roundTrip = options['round-trip']
  if (dcs !== null && (options.router || roundTrip !== undefined || load === 'mixed'))
    throw new Error("--router, --round-trip and --load mixed need the quick start's cluster: leave out --dcs")
  if (options.scale !== undefined && load !== 'busy') throw new Error('--scale needs --load busy')
  return {
    load,
    busySeconds: load === 'busy' ? positive('--busy-seconds', options['busy-seconds']) : 0,
    ...(options.scale !== undefined && { scale: whole('--scale', options.scale) }),
    dcs,
    ...(dcs === null && { hasDefaults: true }),
    timing: {
      ttl: positive('--ttl', options.ttl),
      loopWait: positive('--loop-wait', options['loop-wait']),
      retryTimeout: positive('--retry-timeout', options['retry-timeout']),
    },
    ...(roundTrip !== undefined && { roundTripMs: positive('--round-trip', roundTrip) }),
    settings: Object.fromEntries((options.set ?? []).toSorted().map(settingOf)),
  }
}

function settingOf(text: string): readonly [string, unknown] {
  const [, key, value] = /^(\w+)=(.+)$/.exec(text) ?? []
  if (key === undefined || value === undefined) throw new Error(`--set is "${text}", expected KEY=VALUE`)
  return [key, /^(true|false|\d+(\.\d+)?)$/.test(value) ? JSON.parse(value) : value]
}

/** Runs scenarios that can share their clusters. */
async function compare(
  each: readonly BenchOptions[],
  scenarios: readonly Scenario[],
  schedule: Schedule,
): Promise<void> {
  const { machine, repeat, sideBySide } = schedule
  const benches: Bench[] = []
  const close = async (): Promise<void> => {
    for (const bench of benches) await bench.close()
  }
  const over = new AbortController()
  let isInterrupted = false
  const folders = (): readonly string[] => benches.map(({ cluster }) => cluster.folder)
  destroyAllOnInterrupt(folders, over.signal, () => {
    isInterrupted = true
    return close()
  })
  const givenUp = new Set<Bench>()
  const runOn = async (bench: Bench, scenario: Scenario): Promise<void> => {
    if (givenUp.has(bench)) return
    const logged = watchLogs(bench.cluster.members)
    const goesOn = scenario.isChained && bench.cluster.members.some((member) => !member.isRunning)
    const outcome = await (goesOn ? Promise.resolve() : bench.ready())
      .catch((error: unknown) => {
        givenUp.add(bench)
        throw new Error(`the cluster did not heal, and is given up: ${messageOf(error)}`)
      })
      .then(() => {
        bench.runs += 1
        return scenario.run(bench)
      })
      .then(
        (figures) => ({ figures }),
        (error: unknown) => ({ figures: {}, failure: messageOf(error) }),
      )
    if (isInterrupted) return
    if (bench.options.showsLogs || 'failure' in outcome) process.stdout.write(logged())
    schedule.keep({ ...circumstances(bench, scenario), ...(sideBySide && { sideBySide: benches.length }), ...outcome })
  }
  const turns = scenarios.flatMap((one) => Array.from({ length: repeat ?? one.runs ?? RUNS }, () => one))
  try {
    for (const options of each.flatMap((one) => Array.from({ length: sideBySide ?? 1 }, () => one))) {
      const bench = await Bench.create(options, machine, LABELS.charAt(benches.length))
      benches.push(bench)
      await scenarios[0]?.prepare?.(bench)
    }
    // Only the scenario `bootstrap` times the start of a cluster. Otherwise the clusters start at once, since a start is mostly waiting.
    if (names(scenarios).includes('bootstrap')) for (const bench of benches) await start(bench)
    else await allOf(benches.map(start))
    if (sideBySide !== null) {
      const queues = new Map(each.map((options) => [options, [...turns]]))
      await allOf(
        benches.map(async (bench) => {
          const queue = queues.get(bench.options) ?? []
          for (let next = queue.shift(); next; next = givenUp.has(bench) ? undefined : queue.shift())
            await runOn(bench, next)
        }),
      )
    } else
      for (const scenario of turns)
        if (scenario.isSimultaneous) await allOf(benches.map((bench) => runOn(bench, scenario)))
        else for (const bench of benches) await runOn(bench, scenario)
  } finally {
    over.abort()
    await close()
  }
}

/** The cluster's logs are deleted with it, so a failed start prints them. */
async function start(bench: Bench): Promise<void> {
  const logged = watchLogs(bench.cluster.members)
  await bench.start().catch((error: unknown) => {
    process.stdout.write(logged())
    throw new Error(`the cluster of ${bench.options.agent} did not start: ${messageOf(error)}`)
  })
}

/** Waits for all of them even if one fails, so that none starts a process after the clusters were removed. */
async function allOf(works: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(works)
  await Promise.all(works)
}

function circumstances(bench: Bench, { name }: Scenario): Omit<Run, 'figures'> {
  const { agent, conditions } = bench.options
  const programs = {
    PostgreSQL: join(postgresBin(), 'postgres'),
    ...(bench.cluster.store.kind.startsWith('etcd') && { etcd: bench.cluster.programs.etcd }),
    ...(bench.router && { PgBouncer: 'pgbouncer' }),
  }
  const versions = Object.entries(programs).map(([title, program]) => `${title} ${versionOf(program)}`)
  return {
    scenario: name,
    agent,
    version: bench.version,
    conditions,
    date: `${new Date().toISOString().slice(0, 19)}Z`,
    machine: [`${cpus().length} CPUs`, ...versions, `Node.js ${process.versions.node}`].join(', '),
    loadAverage: Math.round((loadavg()[0] ?? 0) * 10) / 10,
  }
}

/** Whether a run fails this command: it did not finish, or Matriarch broke a guarantee. A guarantee that another agent breaks is only a result. */
function isBad({ agent, scenario, conditions, figures, failure }: Run): boolean {
  const isSynchronous = conditions.settings['synchronous_mode'] ?? conditions.dcs === null
  const isLossless = isSynchronous || ALL.some(({ name, isLossless }) => name === scenario && isLossless)
  const mustBeZero = ['dualWriteMs', 'wrongAnswers', ...(isLossless ? ['lost'] : [])]
  return failure !== undefined || (agent.startsWith('matriarch') && mustBeZero.some((name) => (figures[name] ?? 0) > 0))
}

main().then(
  (code) => exitAfterOutput(code),
  (error: unknown) => {
    process.stderr.write(`bench: ${messageOf(error)}\n`)
    exitAfterOutput(1)
  },
)
