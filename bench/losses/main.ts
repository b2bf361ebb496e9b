import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { cpus, loadavg, totalmem } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../../src/system/exit.ts'
import { type Machine, tryMachine } from '../../test/chaos/machine.ts'
import { CURRENT_PATRONI, patroniFolder } from '../../test/harness/patroni.ts'
import { postgresBin } from '../../test/harness/programs.ts'
import { cancellable } from '../../test/harness/wait.ts'
import { checkoutVersion } from '../bench.ts'
import { messageOf, oneOf, positive, say, versionOf } from '../command-line.ts'
import { watchLogs } from '../logs.ts'
import { page } from './page.ts'
import { planLoss } from './plan.ts'
import { plot } from './plot.ts'
import { type LossRecord, type Series, SLOW_MS } from './record.ts'
import { type Notes, SHORTEST_TIMING, Stage } from './stage.ts'

const USAGE = `Measures the distribution of failover times: the primary's host goes silent, boots again and rejoins, many times over.
Needs root. Several runs can share a machine and a results folder.

  npm run bench -- host-losses [OPTION]...
      --events N       default: 100
      --seed TEXT      default: 1
      --timeout S      fast_failover_timeout; default: that of the product
      --no-mix         no write load, queries on standbys or packet loss
      --wait S         add this to the random delay before each loss; a timeout below 1 s is in force only after 5 s
      --haproxy        also write through HAProxy, whose TLS health checks cost the agents CPU and memory
      --agent NAME     matriarch (default) or patroni
      --ttl S          with patroni: 30 (default) or 20, its shortest
      --out FOLDER     of host-losses.jsonl, .md and .svg; default: bench/results
      --keep           keep all logs, not only those of slow and failed events
      --page-only      write the page and the plot from the recorded events

Exit code: 0 every event was measured, 1 an event failed or the run was cut, 2 wrong usage, 3 this machine does not permit it.`

const OPTIONS = {
  events: { type: 'string', default: '100' },
  seed: { type: 'string', default: '1' },
  timeout: { type: 'string' },
  'no-mix': { type: 'boolean', default: false },
  wait: { type: 'string' },
  haproxy: { type: 'boolean', default: false },
  agent: { type: 'string', default: 'matriarch' },
  ttl: { type: 'string', default: '30' },
  out: { type: 'string', default: 'bench/results' },
  keep: { type: 'boolean', default: false },
  'page-only': { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const
type Values = ReturnType<typeof parseArgs<{ options: typeof OPTIONS }>>['values']

interface Run {
  readonly series: Series
  readonly machine: Machine
  readonly out: string
  readonly keep: boolean
  readonly signal: AbortSignal
}

async function main(): Promise<number> {
  let values: Values
  let series: Series
  try {
    values = parseArgs({ options: OPTIONS }).values
    if (values.help) return exitWith(0, USAGE)
    series = seriesOf(values)
  } catch (error) {
    return exitWith(2, messageOf(error))
  }
  const { out, keep } = values
  if (values['page-only']) return exitWith(0, writePage(out))
  const machine = await tryMachine()
  const obstacle = [machine.namespaces, machine.filter, machine.disk].find((one) => one !== true)
  if (obstacle !== undefined) return exitWith(3, `this machine does not permit it: ${obstacle}`)
  const stop = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, () => stop.abort('interrupted'))
  process.stdout.on('error', () => stop.abort('interrupted'))
  mkdirSync(out, { recursive: true })
  const records: LossRecord[] = []
  // A cluster that does not recover from a failed event is replaced. One that does not start ends the run.
  while (records.length < series.planned && !stop.signal.aborted)
    await runCluster({ series, machine, out, keep, signal: stop.signal }, records)
  if (records.length > 0) say(writePage(out))
  return records.filter(({ failure }) => failure === undefined).length === series.planned ? 0 : 1
}

function seriesOf(values: Values): Series {
  const agent = oneOf('--agent', values.agent, ['matriarch', 'patroni'] as const)
  const planned = positive('--events', values.events)
  if (!Number.isInteger(planned)) throw new Error(`--events is "${values.events}", expected a whole number`)
  if (agent === 'patroni' && values.timeout !== undefined) throw new Error('--timeout: Patroni has no fast failover')
  if (agent === 'patroni' && patroniFolder() === null)
    throw new Error('Patroni is not there: node scripts/patroni.mjs installs it')
  const postgres = versionOf(join(postgresBin(), 'postgres'))
  const beside = agent === 'patroni' ? '' : `, PgBouncer ${versionOf('pgbouncer')}, Node.js ${process.versions.node}`
  return {
    startedAt: new Date().toISOString(),
    command: process.argv
      .slice(2)
      .join(' ')
      .replace(/ ?--(keep|out[= ]\S+)/g, '')
      .trim(),
    agent,
    version: agent === 'patroni' ? CURRENT_PATRONI : checkoutVersion(),
    machine: `${cpus().length} CPUs (${cpus()[0]?.model}), ${Math.round(totalmem() / 2 ** 30)} GB, PostgreSQL ${postgres}${beside}`,
    seed: values.seed,
    planned,
    ttl: Number(oneOf('--ttl', values.ttl, agent === 'patroni' ? ['30', String(SHORTEST_TIMING.ttl)] : ['30'])),
    timeout: values.timeout === undefined ? null : positive('--timeout', values.timeout),
    isMixed: !values['no-mix'],
    hasHaproxy: values.haproxy,
    wait: values.wait === undefined ? 0 : positive('--wait', values.wait),
  }
}

/** Adds to `records` for as long as one cluster lasts. */
async function runCluster(run: Run, records: LossRecord[]): Promise<void> {
  const { series, signal } = run
  const stage = await Stage.create(series, run.machine)
  let keep = true
  try {
    say(`the cluster is below ${stage.world.cluster.folder}`)
    await cancellable(signal, () => stage.start())
    keep = run.keep
    while (records.length < series.planned) {
      const record = await runEvent(stage, records.length + 1, run)
      if (record === null) return
      records.push(record)
      keep ||= record.failure !== undefined || isSlow(record)
      if (record.failure === undefined) continue
      const failure = await cancellable(signal, () => stage.recover()).then(() => null, messageOf)
      if (failure !== null) return say(`this cluster is given up: ${failure}`)
    }
  } finally {
    await stage.close(keep)
  }
}

/** Returns `null` if the event was interrupted, because that is no result. */
async function runEvent(stage: Stage, number: number, { series, out, keep, signal }: Run): Promise<LossRecord | null> {
  const { folder, members } = stage.world.cluster
  const plan = planLoss(series.seed, number, series.isMixed)
  const logs = watchLogs(members)
  const notes: Notes = {}
  const failure = await cancellable(signal, () => stage.lose(plan, notes)).then(() => null, messageOf)
  if (failure !== null && signal.aborted) return null
  const loadAverage = Math.round((loadavg()[0] ?? 0) * 10) / 10
  const told = { ...plan, ...notes, loadAverage, ...(failure !== null && { failure }) }
  const record = { ...told, series }
  appendFileSync(join(out, 'host-losses.jsonl'), `${JSON.stringify(record)}\n`)
  say(JSON.stringify(told))
  if (keep || failure !== null || isSlow(record))
    writeFileSync(join(folder, `event-${number}.log`), logs(), { flag: 'wx' })
  return record
}

function isSlow({ series, gapMs = {}, lostCommits = 0 }: LossRecord): boolean {
  return lostCommits > 0 || (series.agent === 'matriarch' && Math.max(...Object.values(gapMs)) > SLOW_MS)
}

function writePage(folder: string): string {
  const lines = readFileSync(join(folder, 'host-losses.jsonl'), 'utf8').split('\n')
  const records = lines.filter((line) => line !== '').map((line) => JSON.parse(line) as LossRecord)
  writeFileSync(join(folder, 'host-losses.md'), page(records))
  writeFileSync(join(folder, 'host-losses.svg'), plot(records))
  return `wrote ${join(folder, 'host-losses.md')}`
}

function exitWith(code: number, text: string): number {
  say(text)
  return code
}

main().then(exitAfterOutput, (error: unknown) => {
  process.stderr.write(`host-losses: ${messageOf(error)}\n`)
  exitAfterOutput(1)
})
