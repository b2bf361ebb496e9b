import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../../src/system/exit.ts'
import { tryMachine } from '../../test/chaos/machine.ts'
import type { Kind } from '../../test/harness/patroni.ts'
import { outageText } from './clients.ts'
import { fastSoak } from './fast-soak.ts'
import { hasComeTrue } from './forecast.ts'
import { type Measurement, measure } from './measure.ts'
import { CASES, OUTCOME_HEAD, outcomeOf } from './outcome.ts'
import { SCENARIOS, type Scenario } from './scenarios.ts'
import type { Row, RunOptions } from './scene.ts'
import { soak } from './soak.ts'

const USAGE = `Measures gray failures: servers that are sick, not dead. Each scenario gets a new cluster, in network
namespaces and on loop-mounted ext4 with fsync on. Needs root. Several runs can share a machine.

  npm run bench -- gray-failures [OPTION]... [SCENARIO]...      default: all scenarios
      --agent NAME     matriarch (default) or patroni
      --needs          other scenarios: take away what a failover may need, and then lose the primary
      --strict         with --needs: in strict quorum mode, and for matriarch with fast_failover on
      --soak MINUTES   instead of scenarios: trouble that must not cause a failover
      --fast-failover  with --soak: DCS stalls, packet loss, replica restarts and package upgrades, with fast_failover on
      --only-loss      with --fast-failover: 2 % packet loss and nothing else, on the quick start's cluster
      --timeout S      with --fast-failover: this fast_failover_timeout, in quorum mode
      --no-loss        with --fast-failover: without packet loss, which rules a short timeout out
      --verbose        print what status, why and the other commands said
      --keep           keep the logs; --verbose says where

Scenarios: ${Object.keys(SCENARIOS).join(', ')}

With --needs: ${Object.keys(CASES).join(', ')}

Exit code: 0 all targets met, 1 a target missed or a run failed, 2 wrong usage, 3 this machine does not permit it.`

const HEAD = `| Scenario | Agent | s without writes: new connections | open sessions | Rows lost | Two writers | New primary after, s | Cause named after, s | Load | Forecast | Missed |
|---|---|---|---|---|---|---|---|---|---|---|`
const AGENTS: readonly Kind[] = ['matriarch', 'patroni']

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: {
      agent: { type: 'string', default: 'matriarch' },
      needs: { type: 'boolean', default: false },
      strict: { type: 'boolean', default: false },
      soak: { type: 'string' },
      'fast-failover': { type: 'boolean', default: false },
      timeout: { type: 'string' },
      'no-loss': { type: 'boolean', default: false },
      'only-loss': { type: 'boolean', default: false },
      verbose: { type: 'boolean', default: false },
      keep: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  })
  if (values.help) return exitWith(0, USAGE)
  const agent = AGENTS.find((name) => name === values.agent)
  if (!agent) return exitWith(2, `--agent ${values.agent}: expected ${AGENTS.join(' or ')}`)
  const unknown = positionals.find((name) => !Object.hasOwn(values.needs ? CASES : SCENARIOS, name))
  if (unknown !== undefined) return exitWith(2, `${unknown}: no such scenario, see --help`)
  if (values.strict && !values.needs) return exitWith(2, '--strict: expected with --needs')
  if (values.needs && values.soak !== undefined) return exitWith(2, '--needs: expected without --soak')
  if (!(Number(values.soak ?? 1) > 0)) return exitWith(2, `--soak ${values.soak}: expected minutes above 0`)
  if (values['fast-failover'] && (values.soak === undefined || agent !== 'matriarch'))
    return exitWith(2, '--fast-failover: expected with --soak, and without --agent patroni')
  const timeout = values.timeout === undefined ? undefined : Number(values.timeout)
  if (timeout !== undefined && !(values['fast-failover'] && timeout > 0))
    return exitWith(2, `--timeout ${values.timeout}: expected seconds above 0, with --fast-failover`)
  if (values['only-loss'] && (!values['fast-failover'] || values['no-loss']))
    return exitWith(2, '--only-loss: expected with --fast-failover, and without --no-loss')
  const machine = await tryMachine()
  const obstacle = [machine.namespaces, machine.filter, machine.disk].find((one) => one !== true)
  if (obstacle !== undefined) return exitWith(3, `this machine does not permit it: ${obstacle}`)
  const stop = new AbortController()
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, () => stop.abort())
  // A closed pipe must not leave a frozen file system behind.
  process.stdout.on('error', () => stop.abort())
  const trace = (text: string): void => {
    if (values.verbose) say(`${new Date().toISOString().slice(11, 21)} ${text}`)
  }
  const options = { agent, machine, keep: values.keep, signal: stop.signal, trace }
  const conditions = { timeout, losesPackets: !values['no-loss'], hasOnlyLoss: values['only-loss'] }
  if (values['fast-failover']) return (await fastSoak(Number(values.soak), options, say, conditions)) ? 0 : 1
  if (values.soak !== undefined) return (await soak(Number(values.soak), options, say)) ? 0 : 1
  say(values.needs ? OUTCOME_HEAD : HEAD)
  const isMet = values.needs
    ? await runAll(CASES, positionals, options, (one) => outcomeOf(one, values.strict, options))
    : await runAll(SCENARIOS, positionals, options, (one) => measuredRow(one, options))
  return isMet ? 0 : 1
}

async function measuredRow(scenario: Scenario, options: RunOptions): Promise<Row> {
  const result = await measure(scenario, options)
  const missed = options.agent === 'matriarch' ? missedTargets(scenario, result) : []
  return { cells: [...cells(result), missed.join(', ')], isMet: missed.length === 0 }
}

async function runAll<T>(
  table: Readonly<Record<string, T>>,
  names: readonly string[],
  options: RunOptions,
  run: (entry: T) => Promise<Row>,
): Promise<boolean> {
  let isMet = true
  for (const name of names.length > 0 ? names : Object.keys(table)) {
    const entry = table[name]
    if (!entry || options.signal.aborted) return false
    try {
      const row = await run(entry)
      say(`| ${[name, options.agent, ...row.cells].join(' | ')} |`)
      isMet &&= row.isMet
    } catch (error) {
      say(`| ${name} | ${options.agent} | failed: ${messageOf(error)} |`)
      isMet = false
    }
  }
  return isMet
}

function cells(result: Measurement): readonly string[] {
  return [
    outageText(result.newConnections),
    outageText(result.openSessions),
    String(result.lost),
    result.hadTwoWriters ? 'YES' : 'no',
    ...[result.newPrimaryAfterMs, result.namedAfterMs].map((ms) => (ms === null ? '-' : (ms / 1000).toFixed(1))),
    result.load.toFixed(1),
    result.forecast ?? '-',
  ]
}

function missedTargets(
  { target, settings, quickStart, isPlanned, atMost, mayEndUnseen, failsOverWithin, forecast }: Scenario,
  result: Measurement,
): readonly string[] {
  const gapMs = Math.max(result.newConnections.ms, result.openSessions.ms)
  const missed = {
    [`at most ${target} s`]: target !== undefined && gapMs > target * 1000,
    'no row lost': result.lost > 0 && Boolean(isPlanned ?? quickStart ?? settings?.['synchronous_mode']),
    'one writer': result.hadTwoWriters,
    'no failover': atMost !== undefined && result.newPrimaryAfterMs !== null,
    [`a failover within ${failsOverWithin} s`]:
      failsOverWithin !== undefined && (result.newPrimaryAfterMs ?? Infinity) > failsOverWithin * 1000,
    'a true forecast': forecast === 'checked' && !hasComeTrue(result.forecast ?? '', result.openSessions),
    'cause named': result.namedAfterMs === null && !mayEndUnseen,
  }
  return Object.keys(missed).filter((name) => missed[name])
}

function exitWith(code: number, text: string): number {
  say(text)
  return code
}

function say(text: string): void {
  process.stdout.write(`${text}\n`)
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

main().then(exitAfterOutput, (error: unknown) => {
  process.stderr.write(`gray-failures: ${messageOf(error)}\n`)
  exitAfterOutput(1)
})
