import { execFile } from 'node:child_process'
import { cpus, loadavg } from 'node:os'
import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../src/system/exit.ts'
import { type Machine, tryMachine } from '../test/chaos/machine.ts'
import { DrillClients } from '../test/harness/drill-clients.ts'
import type { Member } from '../test/harness/member.ts'
import { CURRENT_PATRONI } from '../test/harness/patroni.ts'
import { serverUser } from '../test/harness/server-user.ts'
import { Bench, HEAL_MS, slowly } from './bench.ts'
import { messageOf, positive, say, whole } from './command-line.ts'
import { USUAL } from './conditions.ts'
import { destroyAllOnInterrupt } from './interrupt.ts'
import { watchLogs } from './logs.ts'
import { probe } from './probe.ts'
import { median, seconds } from './rows.ts'

const ROUND_TRIPS = ['2', '30', '80', '200']

const USAGE = `usage: npm run bench -- distance [OPTION]... [ROUND_TRIP_MS]...

Compares what status says with what happens, on one cluster of the quick start for each round trip (default: ${ROUND_TRIPS.join(', ')}).
Needs root. Prints each run and each alarm to stderr, and a Markdown table to stdout.

  --calls N      calls of status under writes, on all hosts at once (default 100)
  --repeat N     times that the primary's host then goes silent (default 5)
  --agent NAME   matriarch (default) or a commit
  --logs         print what the members logged

Exit code: 1 if status raised an alarm, a run failed, or a forecast is off by more than 0.5 s and a fifth of the median.`

const OPTIONS = {
  calls: { type: 'string', default: '100' },
  repeat: { type: 'string', default: '5' },
  agent: { type: 'string', default: 'matriarch' },
  logs: { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const

const CLUSTER = { members: 3, patroniVersion: CURRENT_PATRONI, withRouter: false, restMs: 0, everyMs: 20 } as const

interface Plan {
  readonly agent: string
  readonly calls: number
  readonly repeat: number
  readonly showsLogs: boolean
}

interface Loss {
  readonly forecastMs: number
  readonly gapMs: number
}

const tell = (text: string): void => void process.stderr.write(`${new Date().toISOString().slice(11, 19)} ${text}\n`)

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({ options: OPTIONS, allowPositionals: true })
  if (values.help) return (say(USAGE), 0)
  const roundTrips = (positionals.length > 0 ? positionals : ROUND_TRIPS).map((ms) => positive('the round trip', ms))
  const [calls, repeat] = [whole('--calls', values.calls), whole('--repeat', values.repeat)]
  const machine = await tryMachine()
  if (machine.delay !== true) throw new Error(`this machine does not permit it: ${machine.delay}`)
  say(
    `| Round trip, ms | Forecast, s | Median of ${repeat}, s | Worst, s | Alarms in ${calls} calls | Load on ${cpus().length} CPUs |`,
  )
  say('|---|---|---|---|---|---|')
  const plan = { agent: values.agent, calls, repeat, showsLogs: values.logs }
  let code = 0
  for (const ms of roundTrips) if (!(await measureRow(ms, plan, machine))) code = 1
  return code
}

/** @returns whether `status` was right */
async function measureRow(
  roundTripMs: number,
  { calls, repeat, ...options }: Plan,
  machine: Machine,
): Promise<boolean> {
  const conditions = { ...USUAL, roundTripMs }
  const bench = await Bench.create({ ...CLUSTER, ...options, conditions }, machine, 'A')
  const over = new AbortController()
  destroyAllOnInterrupt(
    () => [bench.cluster.folder],
    over.signal,
    () => bench.close(),
  )
  const logged = watchLogs(bench.cluster.members)
  try {
    await bench.start()
    const alarms = await countAlarms(bench, calls)
    const losses: Loss[] = []
    while (losses.length < repeat) losses.push(await losePrimary(bench))
    const gaps = losses.map(({ gapMs }) => gapMs)
    const [forecast, typical] = [median(losses.map(({ forecastMs }) => forecastMs)), median(gaps)]
    const times = [forecast, typical, Math.max(...gaps)].map(seconds)
    if (options.showsLogs) tell(logged())
    say(`| ${[roundTripMs, ...times, alarms, loadavg()[0]?.toFixed(1)].join(' | ')} |`)
    return alarms === 0 && Math.abs(forecast - typical) <= Math.max(500, typical / 5)
  } catch (error) {
    tell(`${logged()}\nthe cluster at ${roundTripMs} ms is given up: ${messageOf(error)}`)
    return false
  } finally {
    await bench.close()
    over.abort()
  }
}

/** An alarm is an exit code other than 0, or any incident since the bootstrap. */
async function countAlarms(bench: Bench, calls: number): Promise<number> {
  await bench.ready()
  tell(`the cluster is ready:\n${(await forecast(bench, await bench.healthy())).screen}`)
  const clients = await DrillClients.start(bench.cluster, CLUSTER)
  let [begun, alarms] = [0, 0]
  await Promise.all(
    bench.cluster.members.map(async (member) => {
      while (begun++ < calls) {
        const { isWell, screen } = await status(bench, member)
        if (!isWell || /^LAST +(?! |New cluster)/m.test(screen))
          tell(`alarm ${++alarms}, on ${member.name}:\n${screen}`)
      }
    }),
  )
  await clients.stop()
  tell(`${alarms} alarms in ${calls} calls, during ${clients.commits.length} commits`)
  return alarms
}

async function losePrimary(bench: Bench): Promise<Loss> {
  await bench.ready()
  const { ms: forecastMs } = await forecast(bench, await bench.healthy())
  const figures = await probe(bench, {
    waitsForLease: true,
    act: async (old, { repair }) => repair(await bench.silence(old)),
  })
  tell(JSON.stringify({ forecastMs, ...figures }))
  const { gapMs = Number.NaN, lost, dualWriteMs } = figures
  if (lost !== 0 || dualWriteMs !== 0) throw new Error('commits were lost, or two members took writes')
  return { forecastMs, gapMs }
}

/** Waits until `status` names a time, which it does not for a cycle after a member has joined. */
function forecast(bench: Bench, member: Member): Promise<{ readonly ms: number; readonly screen: string }> {
  return slowly('status forecasts a fast failover', async () => {
    const { screen } = await status(bench, member)
    const time = /takes over, after about ([\d.]+) s/.exec(screen.replace(/\s+/g, ' '))?.[1]
    return time !== undefined && { ms: Math.round(Number(time) * 1000), screen }
  })
}

/** Runs on the member's host, because a client outside has no delay. */
function status(
  { cluster, world }: Bench,
  member: Member,
): Promise<{ readonly isWell: boolean; readonly screen: string }> {
  const user = serverUser()
  const enter = [
    `--net=/run/netns/${world.namespaceOf(member.name)}`,
    ...(user ? [`-S${user.uid}`, `-G${user.gid}`] : []),
  ]
  const env = { PATH: process.env['PATH'], MATRIARCH_NODE: cluster.programs.node, HOME: member.folder }
  const words = [...enter, cluster.programs.ctl, '-c', member.configFile, 'status']
  return new Promise((resolve) => {
    execFile('nsenter', words, { env, cwd: member.folder, timeout: HEAL_MS }, (error, stdout, stderr) =>
      resolve({ isWell: error === null, screen: stdout + stderr }),
    )
  })
}

main().then(exitAfterOutput, (error: unknown) => {
  process.stderr.write(`distance: ${messageOf(error)}\n`)
  exitAfterOutput(1)
})
