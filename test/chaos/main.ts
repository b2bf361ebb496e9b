import { loadavg } from 'node:os'
import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../../src/system/exit.ts'
import { LAYOUTS } from '../harness/layout.ts'
import type { Timing } from '../harness/member.ts'
import { patroniFolder } from '../harness/patroni.ts'
import { Rng } from '../simulation/engine/random.ts'
import { type Blow, type BlowResult, runCampaign } from './campaign.ts'
import type { Mode } from './checker.ts'
import { compare } from './comparison/compare.ts'
import { COMPARED_FAULTS, scheduleRound } from './comparison/schedule.ts'
import { comparisonReport, hasFailed } from './comparison/score.ts'
import type { SideOptions } from './comparison/side.ts'
import { tryMachine } from './machine.ts'
import { FAULT_NAMES, type FaultName, permittedFaults, QUICK_START_FAULTS } from './plan.ts'
import { DEFAULT_TIMING } from './quick-start.ts'
import { median, reportOf, seconds } from './report.ts'
import { runChaos } from './run.ts'
import { runStress, type StressOutcome } from './stress.ts'

const USAGE = `Runs three members and three etcd servers on hosts of their own (network namespaces), with clients that write and
faults that hit them, and checks afterwards that nothing acknowledged is lost and no two members took writes at once.

  npm run lab -- chaos --minutes 5 --seed 1 --mode quorum
      --minutes N         how long (default 2)
      --seed TEXT         decides which faults come when (default: a new one)
      --mode MODE         async (default), sync or quorum
      --layout LAYOUT     plain, or debian: the configuration is outside the data directory (default: drawn from the seed)
      --ttl N             seconds of the lease (default 10)
      --round-trip MS     between every two hosts (default 0)
      --only KIND,KIND    only these faults: ${FAULT_NAMES.join(', ')}
      --verdict           asks every member for status twice a second, reads the journals, and compares with what happens
      --faults N          with --verdict: so many faults, each on a healthy cluster, in place of --minutes
      --keep              keeps the logs also when nothing was wrong
      --quiet             only the result
  npm run lab -- chaos --quick-start 3 --minutes 15
      --quick-start N     the cluster that matriarch init writes by default, with 3 or 5 members and backups; heavy WAL, clients
                          that cancel, checked reads and a restore. Its further faults: ${QUICK_START_FAULTS.filter((kind) => !FAULT_NAMES.includes(kind)).join(', ')}
      --ordinary          each round starts from an ordinary state, such as a member off or a tag, and most have maintenance
  npm run lab -- chaos --against-patroni 34 --mode sync
      --against-patroni N the same N rounds of faults against Matriarch and Patroni; ttl is 20 or more
      --first-round N     begins with this round of the seed
      --demanding-site    with PgBouncer, session defaults, triggers, subtransactions, a tablespace and rewritten files
  npm run lab -- chaos --kills 50 --freezes 50 --ttl 5
      kills and freezes the agent of the primary so many times instead, and measures
  npm run lab -- chaos --stress 60 --quick-start 3   minutes of a busy machine and database: nothing may fail over
  npm run lab -- chaos --stress 60 --ttl 10          minutes of a busy machine and a slow etcd

Exit code: 0 nothing was wrong, 1 something was, 2 wrong usage, 3 this machine does not permit it.
`
/** An estimate, from which the size of the disks is chosen. */
const FAULTS_A_MINUTE = 4

/** What a cluster can be run with; the first mode and `ttl` are the defaults. */
interface Choices {
  readonly modes: readonly Mode[]
  readonly ttl: number
  readonly faults: readonly FaultName[]
}
const WITH_ETCD: Choices = { modes: ['async', 'sync', 'quorum'], ttl: 10, faults: FAULT_NAMES }
const QUICK_START: Choices = { modes: ['quorum'], ttl: DEFAULT_TIMING.ttl, faults: QUICK_START_FAULTS }
/** Patroni raises a smaller `ttl` to 20. */
const AGAINST_PATRONI: Choices = { ...WITH_ETCD, ttl: 20, faults: COMPARED_FAULTS }

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string', default: '2' },
      seed: { type: 'string', default: String(Date.now() % 1_000_000) },
      mode: { type: 'string' },
      layout: { type: 'string' },
      ttl: { type: 'string' },
      'quick-start': { type: 'string' },
      ordinary: { type: 'boolean', default: false },
      'against-patroni': { type: 'string' },
      'first-round': { type: 'string', default: '1' },
      'demanding-site': { type: 'boolean', default: false },
      'round-trip': { type: 'string', default: '0' },
      only: { type: 'string' },
      faults: { type: 'string', default: '0' },
      kills: { type: 'string', default: '0' },
      freezes: { type: 'string', default: '0' },
      stress: { type: 'string', default: '0' },
      verdict: { type: 'boolean', default: false },
      keep: { type: 'boolean', default: false },
      quiet: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  const quickStart = values['quick-start'] === undefined ? null : Number(values['quick-start'])
  const isComparison = values['against-patroni'] !== undefined
  const rounds = { count: Number(values['against-patroni']), first: Number(values['first-round']) }
  const withEtcd = isComparison ? AGAINST_PATRONI : WITH_ETCD
  const usual = quickStart === null ? withEtcd : QUICK_START
  const mode = usual.modes.find((name) => name === (values.mode ?? usual.modes[0]))
  const wantedLayout = values.layout ?? new Rng(values.seed).fork('layout').pick(LAYOUTS)
  const layout = LAYOUTS.find((name) => name === wantedLayout)
  const ttl = Number(values.ttl ?? usual.ttl)
  const wanted = values.only?.split(',') ?? usual.faults
  const kinds = usual.faults.filter((name) => wanted.includes(name))
  const numbers = [values.minutes, values.kills, values.freezes, values.stress, values.faults].map(Number)
  const fitsCluster =
    quickStart === null
      ? !values.ordinary
      : [3, 5].includes(quickStart) && [values.kills, values.freezes, values.faults].every((n) => Number(n) === 0)
  const fitsLayout = !values.layout || (!isComparison && numbers.slice(1, 4).every((n) => n === 0))
  const roundTripMs = Number(values['round-trip'])
  const isValid =
    ttl >= 5 && kinds.length >= wanted.length && [...numbers, roundTripMs].every((n) => n >= 0) && fitsCluster
  const fitsComparison = isComparison
    ? quickStart === null && ttl >= usual.ttl && Object.values(rounds).every((n) => Number.isInteger(n) && n > 0)
    : !values['demanding-site']
  if (values.help || !mode || !layout || !fitsLayout || !isValid || !fitsComparison) {
    say(USAGE)
    return values.help ? 0 : 2
  }
  const machine = await tryMachine()
  if (machine.namespaces !== true || machine.filter !== true) {
    const why = machine.namespaces === true ? machine.filter : machine.namespaces
    say(`chaos: left out, this machine does not permit it: ${String(why)}`)
    return 3
  }
  const [minutes = 0, kills = 0, freezes = 0, stress = 0, singleFaults = 0] = numbers
  const timing = timingFor(ttl)
  const stop = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => stop.abort())
  const common = { mode, timing, roundTripMs, machine, signal: stop.signal, say: values.quiet ? () => {} : say }
  if (isComparison)
    return againstPatroni({ ...common, isDemanding: values['demanding-site'] }, { ...values, ...rounds, kinds })
  const blows = [...repeat('kill', kills), ...repeat('freeze', freezes)]
  if (blows.length > 0) return tellCampaign(await runCampaign({ ...common, blows }), blows.length)
  if (stress > 0) return tellStress(await runStress({ ...common, quickStart, lengthMs: stress * 60_000 }))
  return attack(
    {
      ...common,
      layout,
      kinds,
      quickStart,
      isOrdinary: values.ordinary,
      keep: values.keep,
      singleFaults,
      verdict: values.verdict || singleFaults > 0,
    },
    { seed: values.seed, minutes: singleFaults > 0 ? singleFaults / FAULTS_A_MINUTE : minutes, only: values.only },
  )
}

async function attack(
  common: Omit<Parameters<typeof runChaos>[0], 'seed' | 'lengthMs'>,
  run: { readonly seed: string; readonly minutes: number; readonly only: string | undefined },
): Promise<number> {
  const { kinds, leftOut } = permittedFaults(common.machine, common.kinds)
  for (const { kind, why } of leftOut) say(`left out: ${kind} (${why})`)
  const { mode, timing } = common
  const only = run.only === undefined ? '' : ` --only ${run.only}`
  const length = common.singleFaults > 0 ? `--faults ${common.singleFaults}` : `--minutes ${run.minutes}`
  const cluster =
    common.quickStart === null ? '' : `--quick-start ${common.quickStart} ${common.isOrdinary ? '--ordinary ' : ''}`
  const distance = common.roundTripMs ? ` --round-trip ${common.roundTripMs}` : ''
  const again = `npm run lab -- chaos ${cluster}${length} --seed ${run.seed} --mode ${mode} --layout ${common.layout} --ttl ${timing.ttl}${distance}${only}${common.verdict ? ' --verdict' : ''}`
  say(again)
  const result = await runChaos({ ...common, kinds, seed: run.seed, lengthMs: run.minutes * 60_000 })
  say(`\n${mode}, ttl ${timing.ttl}, seed ${run.seed}, load of the machine ${load()}`)
  if (result.pages !== null) say(result.pages)
  say(reportOf(result))
  if (result.folder !== null) say(`logs, journals and what the clients saw: ${result.folder}\nagain: ${again}`)
  return result.verdict.violations.length === 0 ? 0 : 1
}

async function againstPatroni(
  options: SideOptions,
  run: Readonly<{ seed: string; first: number; count: number; kinds: readonly FaultName[]; keep: boolean }>,
): Promise<number> {
  const { mode, machine, isDemanding } = options
  const missing = patroniFolder() === null ? 'Patroni is not there; ./check --provision fetches it' : machine.disk
  if (missing !== true) {
    say(`chaos: no comparison: ${missing}`)
    return 3
  }
  // `loop_wait` is short here. With a longer one, the point in its cycle at which a fault hits an agent could alone make a difference of 5 s between
  // Matriarch and Patroni.
  const timing = { ...options.timing, loopWait: 2 }
  const title = `${mode}${isDemanding ? ', demanding site' : ''}, ttl ${timing.ttl}, seed ${run.seed}`
  say(title)
  const rounds = Array.from({ length: run.count }, (_, i) =>
    scheduleRound(run.seed, run.first + i, run.kinds, timing.ttl * 1000),
  )
  const { pairs, problems } = await compare(rounds, { ...options, timing }, run.keep)
  say(`\n${title}, load of the machine ${load()}\n\n${comparisonReport(pairs)}`)
  for (const problem of problems) say(`VIOLATION ${problem}`)
  return problems.length > 0 || pairs.length < run.count || pairs.some(hasFailed) ? 1 : 0
}

function tellCampaign(results: readonly BlowResult[], planned: number): number {
  for (const blow of ['kill', 'freeze'] as const) {
    const these = results.filter((result) => result.blow === blow)
    if (these.length === 0) continue
    const gaps = these.map(({ gapMs }) => gapMs)
    const dual = these.map(({ dualMs }) => dualMs)
    const total = dual.reduce((sum, ms) => sum + ms, 0)
    say(
      `${these.length} times ${blow}: two members accepted writes for ${(total / 1000).toFixed(3)} s in all, at most ` +
        `${(Math.max(...dual) / 1000).toFixed(3)} s; without writes median ${seconds(median(gaps))}, longest ${seconds(Math.max(...gaps))}`,
    )
  }
  say(`load of the machine ${load()}`)
  return results.length === planned && results.every(({ dualMs }) => dualMs === 0) ? 0 : 1
}

function tellStress({ reigns, writes, gapMs, load: work }: StressOutcome): number {
  say(`${writes} writes, the longest time without one ${seconds(gapMs)}; load of the machine ${load()}`)
  for (const { node, timeline, from } of reigns) say(`${node} on timeline ${timeline} from ${seconds(from)}`)
  if (work) say(work.text)
  return reigns.length === 1 && work?.hasFailed !== true ? 0 : 1
}

/** ttl has to be at least loop_wait + 2 * retry_timeout. */
function timingFor(ttl: number): Timing {
  return { ttl, loopWait: Math.max(1, Math.floor(ttl / 5)), retryTimeout: Math.max(1, Math.floor(ttl * 0.3)) }
}

function repeat(blow: Blow, times: number): readonly Blow[] {
  return Array.from({ length: times }, () => blow)
}

function load(): string {
  return (loadavg()[0] ?? 0).toFixed(1)
}

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

main().then(
  (code) => exitAfterOutput(code),
  (error: unknown) => {
    process.stderr.write(`chaos: ${error instanceof Error ? error.message : String(error)}\n`)
    exitAfterOutput(1)
  },
)
