import { appendFileSync, mkdirSync } from 'node:fs'
import { cpus, loadavg, totalmem } from 'node:os'
import { dirname } from 'node:path'
import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../../src/system/exit.ts'
import { PREVIOUS_RELEASE } from '../../test/harness/checkouts.ts'
import { sleep } from '../../test/harness/wait.ts'
import { enclose, LOGS, Unsuitable } from '../../test/nodes/enclosure.ts'
import { FAULTS, type FaultName, targetIn } from '../../test/nodes/faults.ts'
import { installChart, type Lab, startLab } from '../../test/nodes/lab.ts'
import { MODES, type Mode, type Outcome, Scene } from '../../test/nodes/scene.ts'
import { checkoutVersion } from '../bench.ts'
import { messageOf, oneOf, positive, say } from '../command-line.ts'
import { measureHarm } from './harm.ts'
import { FAULT_NAMES, type PlannedFault, planMix, planRounds } from './plan.ts'
import { takeOver } from './takeover.ts'

const DEADLINE_MS = 1000
const USAGE = `Measures what node faults cost the clients of an operator's cluster with fast failover, on real kubelets.
Needs root and cgroup v1: docs/development/nodes.md.

  npm run bench -- node-faults [OPTION]...
      --rounds N      inflict each fault of --only N times; default: 5
      --only A,B      default: power-loss,dead-kubelet,drain; all: ${FAULT_NAMES.join(', ')}
      --faults N      instead, a seeded mix of N faults of all kinds
      --seed TEXT     default: 1
      --harm          instead, 150 busy clients under a CPU limit, and a kill of the primary's agent, --rounds times each
      --takeover      instead, upgrade the operator and then the image of a cluster of a release, and roll both back
      --from COMMIT   that release; default: ${PREVIOUS_RELEASE}
      --mode MODE     ${MODES.join(', ')}; default: synchronous
      --grace S       a silent node is NotReady after S seconds, at least 20; default: Kubernetes' 50
      --out FILE      gets one line for each event; default: bench/results/node-faults.jsonl

Exit code: 0 all was measured, 1 an event failed, a row was lost or a deposed primary took one, 2 wrong usage,
3 this machine does not permit it, 130 interrupted.`

const OPTIONS = {
  rounds: { type: 'string', default: '5' },
  only: { type: 'string', default: 'power-loss,dead-kubelet,drain' },
  faults: { type: 'string' },
  seed: { type: 'string', default: '1' },
  harm: { type: 'boolean', default: false },
  takeover: { type: 'boolean', default: false },
  from: { type: 'string', default: PREVIOUS_RELEASE },
  mode: { type: 'string', default: 'synchronous' },
  grace: { type: 'string' },
  out: { type: 'string', default: 'bench/results/node-faults.jsonl' },
  help: { type: 'boolean', default: false },
} as const

interface Run {
  readonly plan: readonly PlannedFault[] | 'takeover' | 'harm'
  readonly rounds: number
  readonly release: string
  readonly mode: Mode
  readonly grace: number | undefined
  readonly out: string
}

type Recorder = (event: object) => void

async function main(): Promise<number> {
  let run: Run | null
  try {
    run = parseRun()
  } catch (error) {
    say(messageOf(error))
    return 2
  }
  if (run === null) {
    say(USAGE)
    return 0
  }
  const folder = await enclose(run.plan === 'takeover' ? run.release : undefined)
  const record = recorder(run)
  say(`starting the lab; its logs are in ${LOGS}`)
  const lab = await startLab(folder, run.grace)
  const outcomes = await measure(lab, folder, run, record)
  return outcomes.every((one) => one !== null && one.lost === 0 && one.byDeposedPrimary === 0) ? 0 : 1
}

function measure(lab: Lab, folder: string, run: Run, record: Recorder): Promise<readonly (Outcome | null)[]> {
  if (run.plan === 'takeover') return measureTakeover(lab, folder, run, record)
  if (run.plan === 'harm') return measureHarm(lab, run.mode, run.rounds, record)
  return measureFaults(lab, run.plan, run.mode, record)
}

/** Returns `null` if the user asks for help. */
function parseRun(): Run | null {
  const { values } = parseArgs({ options: OPTIONS })
  if (values.help) return null
  const whole = (option: string, text: string, least = 1): number => {
    const value = positive(option, text)
    if (!Number.isInteger(value) || value < least)
      throw new Error(`${option} is "${text}", expected a whole number of at least ${least}`)
    return value
  }
  const names = values.only.split(',').map((name) => oneOf('--only', name, FAULT_NAMES))
  const rounds = whole('--rounds', values.rounds)
  const faults =
    values.faults === undefined
      ? planRounds(values.seed, names, rounds)
      : planMix(values.seed, whole('--faults', values.faults))
  return {
    plan: (values.takeover && 'takeover') || (values.harm && 'harm') || faults,
    rounds,
    release: values.from,
    mode: oneOf('--mode', values.mode, MODES),
    // A kubelet renews its Lease every 10 s.
    grace: values.grace === undefined ? undefined : whole('--grace', values.grace, 20),
    out: values.out,
  }
}

function recorder({ out, mode, grace }: Run): Recorder {
  const series = {
    startedAt: new Date().toISOString(),
    version: checkoutVersion(),
    command: process.argv
      .slice(2)
      .join(' ')
      .replace(/ ?--out[= ]\S+/, ''),
    machine: `${cpus().length} CPUs (${cpus()[0]?.model}), ${Math.round(totalmem() / 2 ** 30)} GB`,
    mode,
    nodeGraceSeconds: grace ?? 'default',
  }
  mkdirSync(dirname(out), { recursive: true })
  return (event) => {
    const told = { ...event, loadAverage: Math.round((loadavg()[0] ?? 0) * 10) / 10 }
    appendFileSync(out, `${JSON.stringify({ ...told, series })}\n`)
    say(JSON.stringify(told))
  }
}

/** @returns `null` for a fault from which the cluster did not recover, which ends the run */
async function measureFaults(
  lab: Lab,
  plan: readonly PlannedFault[],
  mode: Mode,
  record: Recorder,
): Promise<readonly (Outcome | null)[]> {
  await installChart()
  const scene = new Scene(lab, mode)
  await scene.start(DEADLINE_MS)
  const events: (Outcome & { readonly fault: FaultName })[] = []
  for (const [i, planned] of plan.entries()) {
    const about = { number: i + 1, fault: planned.name }
    try {
      const event = { ...about, ...(await measureFault(scene, planned, `${i + 1}/${plan.length}`)) }
      events.push(event)
      record(event)
    } catch (error) {
      record({ ...about, failure: messageOf(error) })
      break
    }
  }
  say(summary(events, plan.length))
  return plan.map((_, i) => events[i] ?? null)
}

async function measureFault(
  scene: Scene,
  planned: PlannedFault,
  place: string,
): Promise<Outcome & { seconds: number }> {
  const target = await targetIn(scene, planned.hitsOtherReplica)
  await sleep(planned.delayMs)
  const where = `the primary is on ${target.primary.spec.nodeName}, the operator on ${scene.view.operator?.spec.nodeName}`
  say(`${new Date().toISOString()} ${place} ${planned.name}: ${where}`)
  const since = performance.now()
  await FAULTS[planned.name](scene, target)
  await scene.settle()
  await scene.writes()
  return { ...(await scene.outcome(since)), seconds: Math.round((performance.now() - since) / 1000) }
}

async function measureTakeover(
  lab: Lab,
  folder: string,
  { mode, release }: Run,
  record: Recorder,
): Promise<readonly Outcome[]> {
  const outcomes: Outcome[] = []
  for await (const step of takeOver(lab, folder, mode, release)) {
    const { service, pooler } = step
    record(step)
    say(`${step.step}: ${service.errors} client errors through the Service, ${pooler.errors} through the pooler`)
    outcomes.push(service, pooler)
  }
  return outcomes
}

function summary(events: readonly (Outcome & { readonly fault: FaultName })[], planned: number): string {
  const seconds = (ms = 0): string => (ms / 1000).toFixed(2)
  const total = (key: keyof Outcome): number => events.reduce((sum, event) => sum + event[key], 0)
  const lines = FAULT_NAMES.flatMap((name) => {
    const gaps = events.filter(({ fault }) => fault === name).map(({ gapMs }) => gapMs)
    const sorted = gaps.toSorted((a, b) => a - b)
    const median = ((sorted[(gaps.length - 1) >> 1] ?? 0) + (sorted[gaps.length >> 1] ?? 0)) / 2
    const values = gaps.map((ms) => seconds(ms)).join(', ')
    return gaps.length === 0 ? [] : [`  ${name}: ${values}; median ${seconds(median)}, worst ${seconds(sorted.at(-1))}`]
  })
  const falselyWritable = Math.max(0, ...events.map(({ falselyWritableMs }) => falselyWritableMs))
  return [
    `The cluster recovered from ${events.length} of ${planned} faults. Seconds without writes:`,
    ...lines,
    `${total('acknowledged')} rows acknowledged, ${total('lost')} lost, ${total('byDeposedPrimary')} by a deposed primary.`,
    `Writable was true without writes for at most ${seconds(falselyWritable)} s while the operator ran.`,
  ].join('\n')
}

main().then(exitAfterOutput, (error: unknown) => {
  process.stderr.write(`node-faults: ${messageOf(error)}\n`)
  exitAfterOutput(error instanceof Unsuitable ? 3 : 1)
})
