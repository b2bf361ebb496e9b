import { type ChildProcess, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { copyKoffi, unitOf } from '../../bench/harm/unit.ts'
import { pgbench } from '../../bench/load.ts'
import { armedPrimary, isArmed } from '../harness/fast-failover.ts'
import type { Timing } from '../harness/member.ts'
import { sleep } from '../harness/wait.ts'
import { Rng } from '../simulation/engine/random.ts'
import { setUpBackups } from './backups.ts'
import type { Mode } from './checker.ts'
import { Clients } from './clients.ts'
import { repeat } from './gray-faults.ts'
import { acknowledgedWrites, type Moment } from './history.ts'
import { delayAnswers } from './late-answers.ts'
import type { Machine } from './machine.ts'
import { reignsOf } from './reigns.ts'
import { createTables } from './tables.ts'
import { World } from './world.ts'

export interface StressOptions {
  readonly lengthMs: number
  readonly mode: Mode
  readonly timing: Timing
  readonly machine: Machine
  /** The number of members of the quick start's cluster, or `null` for three members and etcd. */
  readonly quickStart: number | null
  readonly say: (text: string) => void
  readonly signal: AbortSignal
}

interface StressResult {
  /** The members that took writes, in order. There is one entry if nothing failed over. */
  readonly reigns: readonly { readonly node: string; readonly timeline: number; readonly from: Moment }[]
  readonly writes: number
  /** The longest time without an acknowledged write. */
  readonly gapMs: number
}

export interface StressOutcome extends StressResult {
  /** What pgbench did on the quick start's cluster. */
  readonly load: { readonly text: string; readonly hasFailed: boolean } | null
}

const START_LIMIT_MS = 120_000
const TELL_EVERY_MS = 60_000
/** Every answer of a DCS server is delayed by this much. */
const STORE_DELAY_MS = 200
/** One busy process for each core, and one more. */
const BURNERS = 3
/** The memory that is left for other processes of this machine. */
const LEFT_MB = 3000
const PGBENCH = { scale: '10', clients: '16' }
const LOOK_MS = 250

/**
 * Runs the cluster on a busy machine instead of under faults: both cores are saturated, little memory is free, the disk
 * writes all the time, and etcd answers late or pgbench runs at full speed. None of that is a reason to fail over.
 */
export async function runStress(options: StressOptions): Promise<StressOutcome> {
  const isQuickStart = options.quickStart !== null
  // The data go on the real disk, because that is the one under load.
  const machine = { ...options.machine, disk: 'slow on purpose', ...(isQuickStart && { syncs: 'they are real here' }) }
  const world = await World.create({ ...options, machine, hasVolumes: isQuickStart, hasDefaults: true })
  const load: ChildProcess[] = []
  try {
    for (const server of world.stores) load.push(await delayAnswers(server, STORE_DELAY_MS))
    await (isQuickStart ? startAsPackaged(world, options) : world.cluster.bootstrap(START_LIMIT_MS))
    await createTables(await world.cluster.writable(START_LIMIT_MS))
    const endPgbench = isQuickStart ? await startPgbench(world, options) : null
    load.push(...startLoad(world.cluster.folder))
    const clients = Clients.start(
      world.cluster.members,
      options.mode,
      new Rng('stress'),
      isQuickStart ? 'heavy' : 'light',
    )
    while (clients.now() < options.lengthMs && !options.signal.aborted) {
      await sleep(Math.min(TELL_EVERY_MS, options.lengthMs))
      const { reigns, writes, gapMs } = resultOf(clients)
      const minutes = Math.round(clients.now() / 60_000)
      options.say(
        `${minutes} min: ${writes} writes, longest pause ${(gapMs / 1000).toFixed(1)} s, ${reigns.length - 1} failovers`,
      )
    }
    const result = resultOf(clients)
    await clients.stop()
    return { ...result, load: (await endPgbench?.()) ?? null }
  } finally {
    for (const { pid } of load) if (pid !== undefined) process.kill(-pid, 'SIGKILL')
    await world.close({ keep: options.signal.aborted })
  }
}

/** The agents get the priority and the locked memory that the packaged unit allows. */
async function startAsPackaged(world: World, { say }: StressOptions): Promise<void> {
  const { launcher, omitted } = unitOf(readFileSync('examples/matriarch.service', 'utf8'))
  if (omitted.length > 0) say(`These lines of the unit are not in effect: ${omitted.join(', ')}.`)
  copyKoffi(world.cluster.folder)
  for (const member of world.cluster.members) {
    member.launcher = launcher
    await member.start()
  }
  await world.healthy(2 * START_LIMIT_MS)
  await setUpBackups(world)
}

/** Also counts the time without fast failover, in which the lack of a failover proves less. @returns a function that waits for the end */
async function startPgbench(
  { cluster }: World,
  { lengthMs, signal }: StressOptions,
): Promise<() => Promise<StressOutcome['load']>> {
  const primary = await armedPrimary(cluster, START_LIMIT_MS)
  await pgbench(primary, ['-i', '-q', '-s', PGBENCH.scale])
  const words = ['-n', '-c', PGBENCH.clients, '-T', String(Math.ceil(lengthMs / 1000))]
  const running = pgbench(primary, words, lengthMs + START_LIMIT_MS)
  signal.addEventListener('abort', () => running.child.kill())
  const ended = running.then(
    ({ stdout }) => ({ text: /^tps = \d+/m.exec(stdout)?.[0] ?? stdout, hasFailed: false }),
    (error: Error) => ({ text: error.message, hasFailed: true }),
  )
  const looks: boolean[] = []
  const endLooks = repeat(LOOK_MS, async () => looks.push(isArmed(primary)))
  return async () => {
    await endLooks()
    const { text, hasFailed } = await ended
    const [archiver] = await primary.sql('SELECT archived_count, failed_count FROM pg_stat_archiver').catch(() => [])
    const armed = `fast failover was active at ${looks.filter(Boolean).length} of ${looks.length} looks`
    return { text: `pgbench: ${text}; ${armed}; archiver: ${JSON.stringify(archiver)}`, hasFailed }
  }
}

function resultOf(clients: Clients): StressResult {
  const writes = acknowledgedWrites(clients)
  const gaps = writes.map(({ at }, i) => at - (writes[i - 1]?.at ?? 0))
  const reigns = [...reignsOf(writes)].sort((a, b) => a.from - b.from)
  return {
    reigns: reigns.map(({ node, timeline, from }) => ({ node, timeline, from })),
    writes: writes.length,
    gapMs: gaps.reduce((longest, gap) => Math.max(longest, gap), 0),
  }
}

function startLoad(folder: string): readonly ChildProcess[] {
  // Each runs in its own process group, so that its children are killed with it.
  const run = (program: string, ...args: string[]): ChildProcess =>
    spawn(program, args, { stdio: 'ignore', detached: true })
  const file = join(folder, 'ballast')
  const write = `while :; do dd if=/dev/zero of='${file}' bs=64k count=2000 oflag=dsync status=none; done`
  return [
    ...Array.from({ length: BURNERS }, () => run(process.execPath, '-e', 'for (;;);')),
    run(process.execPath, '-e', holdMemory(Math.max(0, availableMb() - LEFT_MB))),
    run('sh', '-c', write),
  ]
}

/** Fills memory with pages that are really there, and uses them from time to time. */
function holdMemory(mb: number): string {
  return `const held = Array.from({ length: ${Math.floor(mb / 64)} }, () => Buffer.alloc(64 * 2 ** 20, 1));
setInterval(() => held.forEach((page) => page.fill(Date.now() & 255, 0, 2 ** 20)), 5000)`
}

function availableMb(): number {
  return Number(/MemAvailable:\s+(\d+)/.exec(readFileSync('/proc/meminfo', 'utf8'))?.[1] ?? 0) / 1024
}
