import { appendFileSync, existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { cpus, loadavg, totalmem } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { companionsBin } from '../../scripts/provision/companions.ts'
import { seaweedFs } from '../../scripts/provision/conda.ts'
import { exitAfterOutput } from '../../src/system/exit.ts'
import { tryMachine } from '../../test/chaos/machine.ts'
import { CURRENT_PATRONI, patroniFolder } from '../../test/harness/patroni.ts'
import { postgresBin } from '../../test/harness/programs.ts'
import { checkoutVersion } from '../bench.ts'
import { installPatroni, messageOf, oneOf, say, versionOf, whole } from '../command-line.ts'
import { RESULTS, readJsonLines } from '../results.ts'
import { seedOf } from './data.ts'
import { latest, page } from './page.ts'
import { PLAN, WITH_BARS } from './plan.ts'
import { type Outcome, perform, subjectOf } from './runner.ts'
import type { Measurement } from './task.ts'

const TASKS = [...new Set(PLAN.flatMap(({ tasks }) => tasks.map(({ name }) => name)))]
const AGENTS = ['matriarch', 'patroni'] as const

const USAGE = `usage: npm run bench -- large [OPTION]...

Measures the tasks whose cost could grow with the database, beside Patroni or the tool by hand. Needs root, and disk space of nine times the size.
Each run is added to large.jsonl at once, from which large.md is written. The runs of a task replace those of an earlier command.

  --size MB,...     default: 500,5000
  --tasks NAME,...  default: all. "bars" stands for those that the bars need
                    ${TASKS.join(', ')}
  --agent NAME,...  default: ${AGENTS.join(',')}
  --runs N          of each task (default: 3 for Matriarch's short tasks, otherwise 1)
  --resume          leave out the tasks whose last runs have succeeded
  --cache DIR       where the generated data are kept (default /var/tmp/matriarch-large)
  --results DIR     default: ${RESULTS}
  --logs            print what the members logged during each run
  --prepare-only    generate the data, and measure nothing
  --page-only       measure nothing, and write the page again`

const OPTIONS = {
  size: { type: 'string', default: '500,5000' },
  tasks: { type: 'string', default: TASKS.join() },
  agent: { type: 'string', default: AGENTS.join() },
  runs: { type: 'string' },
  resume: { type: 'boolean', default: false },
  cache: { type: 'string', default: '/var/tmp/matriarch-large' },
  results: { type: 'string', default: RESULTS },
  logs: { type: 'boolean', default: false },
  'prepare-only': { type: 'boolean', default: false },
  'page-only': { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const

async function main(): Promise<number> {
  const { values } = parseArgs({ options: OPTIONS })
  if (values.help) return (say(USAGE), 0)
  const sizes = values.size.split(',').map((one) => whole('--size', one))
  const wanted = values.tasks.split(',').flatMap((one) => (one === 'bars' ? WITH_BARS : oneOf('--tasks', one, TASKS)))
  const agents: readonly string[] = values.agent.split(',').map((one) => oneOf('--agent', one, AGENTS))
  const runs = values.runs === undefined ? null : whole('--runs', values.runs)
  const file = join(values.results, 'large.jsonl')
  const writePage = (): void => writeFileSync(join(values.results, 'large.md'), page(recorded(file)))
  if (values['page-only']) return (writePage(), 0)

  const machine = await tryMachine()
  if (machine.namespaces !== true) throw new Error(`this machine does not permit it: ${machine.namespaces}`)
  const seeds = []
  for (const size of sizes) seeds.push(await seedOf(values.cache, size))
  if (values['prepare-only']) return 0
  if (agents.includes('patroni') && patroniFolder() === null) installPatroni(CURRENT_PATRONI)
  process.env['WEED'] ??= seaweedFs()
  // Every machine gets the same pgBackRest.
  process.env['PATH'] = `${companionsBin('trixie')}:${process.env['PATH']}`
  mkdirSync(values.results, { recursive: true })

  const common = { batch: new Date().toISOString(), version: checkoutVersion(), machine: machineText() }
  let hasFailed = false
  // What does not use the seed is measured once.
  for (const act of PLAN.filter((one) => agents.includes(subjectOf(one))))
    for (const seed of act.stage.isEmpty ? seeds.slice(0, 1) : seeds) {
      const sizeMb = act.stage.isEmpty ? 0 : seed.sizeMb
      const isDone = (task: string): boolean => {
        const last = latest(recorded(file), { task, sizeMb, subject: subjectOf(act) })
        return last.length > 0 && last.every(({ failure }) => failure === undefined)
      }
      const keep = (outcome: Outcome): void => {
        const { task, subject, figures, failure } = outcome
        const loadAverage = Math.round((loadavg()[0] ?? 0) * 10) / 10
        const measurement: Measurement = { ...outcome, sizeMb, dataBytes: seed.bytes, ...common, loadAverage }
        hasFailed ||= failure !== undefined
        appendFileSync(file, `${JSON.stringify(measurement)}\n`)
        writePage()
        say(
          `${new Date().toISOString().slice(11, 19)} ${sizeMb} MB ${subject} ${task}: ${failure ?? JSON.stringify(figures)}`,
        )
      }
      const tasks = act.tasks.filter(({ name }) => wanted.includes(name) && !(values.resume && isDone(name)))
      await perform({ ...act, tasks }, { seed, machine, runs, showsLogs: values.logs, keep })
    }
  return hasFailed ? 1 : 0
}

function recorded(file: string): readonly Measurement[] {
  return existsSync(file) ? (readJsonLines(file) as readonly Measurement[]) : []
}

function machineText(): string {
  const programs = `PostgreSQL ${versionOf(join(postgresBin(), 'postgres'))}, pgBackRest ${versionOf('pgbackrest', 'version')}`
  return `${cpus().length} CPUs, ${Math.floor(totalmem() / 2 ** 30)} GB of memory, ${programs}, Patroni ${CURRENT_PATRONI}`
}

main().then(exitAfterOutput, (error: unknown) => {
  process.stderr.write(`large: ${messageOf(error)}\n`)
  exitAfterOutput(1)
})
