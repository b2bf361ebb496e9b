import { execFileSync } from 'node:child_process'
import { appendFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { cpus, loadavg } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../../src/system/exit.ts'
import { postgresBin } from '../../test/harness/programs.ts'
import { installPatroni, oneOf, positive, versionOf } from '../command-line.ts'
import { destroyAllOnInterrupt } from '../interrupt.ts'
import { EVENTS, page, plot, type Run, table } from './page.ts'
import { type Setup, Stage } from './stage.ts'

const USAGE = `usage: npm run bench -- warm-standbys [options]

Measures the throughput after a change of primary to a standby that began cold. Needs root, loop devices and cgroup v1.

  --agent NAME          matriarch or patroni; may be repeated (default: both, one after the other)
  --event NAME          switchover, failover or cost; may be repeated (default: the first two)
  --scale N             of pgbench, 15 MB each (default 50); the machine needs three times the data in memory
  --shared-buffers MB   default: 20.48 times the scale. For cost choose less than the data, or the primary scans only once
  --repeat N            default 5
  --patroni VERSION     default: the latest on PyPI
  --results DIR         default: bench/results
`

const OPTIONS = {
  agent: { type: 'string', multiple: true },
  event: { type: 'string', multiple: true },
  scale: { type: 'string', default: '50' },
  'shared-buffers': { type: 'string' },
  repeat: { type: 'string', default: '5' },
  patroni: { type: 'string' },
  results: { type: 'string', default: 'bench/results' },
  help: { type: 'boolean', default: false },
} as const
const AGENTS = ['matriarch', 'patroni'] as const

async function main(): Promise<void> {
  const { values: options } = parseArgs({ options: OPTIONS })
  if (options.help) return void process.stdout.write(USAGE)
  if (process.getuid?.() !== 0) throw new Error('loop devices and control groups need root')
  const agents = (options.agent ?? AGENTS).map((name) => oneOf('--agent', name, AGENTS))
  const events = (options.event ?? ['switchover', 'failover']).map((name) => oneOf('--event', name, EVENTS))
  const [scale, repeat] = [positive('--scale', options.scale), positive('--repeat', options.repeat)]
  const sharedBuffersMb = Math.round(positive('--shared-buffers', options['shared-buffers'] ?? `${scale * 20.48}`))
  const patroniVersion = agents.includes('patroni') ? installPatroni(options.patroni) : ''
  const runs: Run[] = []
  for (const agent of agents) {
    const own = events.filter((event) => event !== 'cost' || agent === 'matriarch')
    const planned = own.flatMap((event) => Array.from({ length: repeat }, () => event))
    if (planned.length === 0) continue
    await measure({ agent, patroniVersion, scale, sharedBuffersMb }, planned, (run) => {
      runs.push(run)
      process.stdout.write(
        `${agent} ${run.event} (${run.evictedMb} MB evicted): ${run.before.join(' ')} | ${run.after.join(' ')}\n`,
      )
      record(options.results, run)
    })
  }
  process.stdout.write(`\n${table(runs)}`)
}

async function measure(setup: Setup, events: readonly Run['event'][], keep: (run: Run) => void): Promise<void> {
  const { patroniVersion, ...shown } = setup
  const commit = execFileSync('git', ['log', '-1', '--format=%h', 'src', 'fence'], { encoding: 'utf8' }).trim()
  const machine = `${cpus().length} CPUs, PostgreSQL ${versionOf(join(postgresBin(), 'postgres'))}`
  const version = setup.agent === 'patroni' ? patroniVersion : commit
  const stage = new Stage(setup)
  const over = new AbortController()
  let closed: Promise<void> | null = null
  const close = (): Promise<void> => (closed ??= stage.close())
  destroyAllOnInterrupt(() => stage.folders, over.signal, close)
  try {
    await stage.open()
    for (const event of events) {
      const evictedBefore = evictedMb()
      const measured = await (event === 'cost' ? stage.cost() : stage.changePrimary(event))
      const loadAverage = Math.round((loadavg()[0] ?? 0) * 10) / 10
      keep({
        event,
        ...shown,
        version,
        date: new Date().toISOString(),
        machine,
        loadAverage,
        evictedMb: evictedMb() - evictedBefore,
        ...measured,
      })
    }
  } finally {
    over.abort()
    await close()
  }
}

function evictedMb(): number {
  return Math.round(Number(/^pgsteal_file (\d+)$/m.exec(readFileSync('/proc/vmstat', 'utf8'))?.[1] ?? 0) / 256)
}

function record(folder: string, run: Run): void {
  const file = (ending: string): string => join(folder, `warm-standbys.${ending}`)
  mkdirSync(folder, { recursive: true })
  appendFileSync(file('jsonl'), `${JSON.stringify(run)}\n`)
  const lines = readFileSync(file('jsonl'), 'utf8').trim().split('\n')
  const runs = lines.map((line) => JSON.parse(line) as Run)
  writeFileSync(file('md'), page(runs))
  writeFileSync(file('svg'), plot(runs))
}

main().then(
  () => exitAfterOutput(0),
  (error: unknown) => {
    process.stderr.write(`warm-standbys: ${error instanceof Error ? error.message : String(error)}\n`)
    exitAfterOutput(1)
  },
)
