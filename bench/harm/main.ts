import { readFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { exitAfterOutput } from '../../src/system/exit.ts'
import { type Machine, tryMachine } from '../../test/chaos/machine.ts'
import { ControlGroup } from '../../test/harness/control-group.ts'
import type { Member } from '../../test/harness/member.ts'
import { CURRENT_PATRONI, patroniFolder } from '../../test/harness/patroni.ts'
import { postgresBin } from '../../test/harness/programs.ts'
import { Bench, checkoutOf } from '../bench.ts'
import { installPatroni, messageOf, oneOf, say, versionOf, whole } from '../command-line.ts'
import { AGENT_TITLES, DEFAULTS } from '../conditions.ts'
import { destroyAllOnInterrupt } from '../interrupt.ts'
import { watchLogs } from '../logs.ts'
import { median } from '../rows.ts'
import { startHaproxy } from './haproxy.ts'
import { equip, type HostGroups } from './host.ts'
import { type Harm, measure } from './measure.ts'
import { HOST_STALLS, LOSSES, TROUBLES, type Trouble } from './troubles.ts'
import { copyKoffi, unitOf } from './unit.ts'

const USAGE = `usage: npm run bench -- harm [OPTION]... [ROW]...

Measures what load, and trouble of the agents alone, cost the clients of a healthy database on the quick start's cluster.
Each agent has its own defaults, and archives its WAL with pgBackRest.
Needs root and cgroup v1. Prints each run to stderr, and then a Markdown table to stdout.

  --agent NAME   may be repeated: ${Object.keys(AGENT_TITLES).join(', ')} or a commit (default: matriarch, patroni)
  --repeat N     runs of each row (default 1)
  --proxies      more clients commit through the router and through HAProxy; not with Patroni
  --logs         print what the members logged during each run

Rows (default: all): ${Object.keys(TROUBLES).join(', ')}
Further rows, which end in a failover: ${Object.keys(LOSSES).join(', ')}
Stalls of the primary's whole host, which host_stalls names together: ${Object.keys(HOST_STALLS).join(', ')}

Exit code: 1 if a run did not finish, lost a commit or left a member stuck, otherwise 0.`

const OPTIONS = {
  agent: { type: 'string', multiple: true },
  repeat: { type: 'string', default: '1' },
  proxies: { type: 'boolean', default: false },
  logs: { type: 'boolean', default: false },
  help: { type: 'boolean', default: false },
} as const

const CLUSTER = {
  conditions: DEFAULTS,
  members: 3,
  patroniVersion: CURRENT_PATRONI,
  restMs: 0,
  everyMs: 100,
  slowsSyncs: true,
} as const

/** The finished runs of one agent. */
interface Series {
  readonly title: string
  readonly note: string
  readonly runs: readonly (Harm & { readonly trouble: Trouble })[]
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({ options: OPTIONS, allowPositionals: true })
  if (values.help) return (say(USAGE), 0)
  const known = { ...TROUBLES, ...LOSSES, ...HOST_STALLS }
  const named = positionals.flatMap((name) => (name === 'host_stalls' ? Object.keys(HOST_STALLS) : name))
  const names = named.length > 0 ? named : Object.keys(TROUBLES)
  const rows = names.flatMap((name) => known[oneOf('the row', name, Object.keys(known))] ?? [])
  const turns = Array.from({ length: whole('--repeat', values.repeat) }, () => rows).flat()
  const agents = values.agent ?? ['matriarch', 'patroni']
  for (const agent of agents) await checkoutOf(agent)
  const machine = await tryMachine()
  if (machine.syncs !== true) throw new Error(`this machine does not permit it: ${machine.syncs}`)
  if (agents.includes('patroni') && patroniFolder() === null) installPatroni(CURRENT_PATRONI)
  const all: Series[] = []
  for (const agent of agents) all.push(await runSeries(agent, turns, machine, values))
  say(table(rows, all))
  return all.every(({ runs }) => runs.filter(({ lost, stuck }) => lost + stuck === 0).length === turns.length) ? 0 : 1
}

async function runSeries(
  agent: string,
  turns: readonly Trouble[],
  machine: Machine,
  { logs: showsLogs, proxies: withRouter }: Readonly<Record<'logs' | 'proxies', boolean>>,
): Promise<Series> {
  const packaged = unitOf(readFileSync(join(await checkoutOf(agent), 'examples/matriarch.service'), 'utf8'))
  const { launcher, restartMs, omitted } = agent === 'patroni' ? { ...packaged, launcher: [], omitted: [] } : packaged
  const bench = await Bench.create({ ...CLUSTER, agent, showsLogs, withRouter }, machine, 'A')
  const { members, folder } = bench.cluster
  const hosts = new Map<Member, HostGroups>()
  let haproxy: Awaited<ReturnType<typeof startHaproxy>> | null = null
  let closed: Promise<void> | null = null
  const close = (): Promise<void> =>
    (closed ??= bench.close().then(async () => {
      await haproxy?.end()
      for (const groups of hosts.values()) for (const group of Object.values(groups)) await group.remove()
    }))
  const over = new AbortController()
  destroyAllOnInterrupt(() => [folder], over.signal, close)
  const tell = (text: string): void =>
    void process.stderr.write(`${new Date().toISOString().slice(11, 19)} ${agent}: ${text}\n`)
  const runs: Series['runs'][number][] = []
  let logged = watchLogs(members)
  try {
    copyKoffi(folder)
    for (const member of members) {
      const { name } = member
      const groups = {
        cpu: new ControlGroup('cpu', name),
        memory: new ControlGroup('memory', name),
        blkio: new ControlGroup('blkio', name),
      }
      hosts.set(member, groups)
      await equip(member, groups, launcher)
    }
    await bench.start()
    haproxy = bench.router && (await startHaproxy(bench.cluster, await bench.healthy()))
    const proxies = bench.router && haproxy ? { router: bench.router, HAProxy: haproxy.address } : {}
    for (const trouble of turns) {
      await bench.ready()
      logged = watchLogs(members)
      try {
        const harm = await measure(bench, trouble, hosts, restartMs, proxies)
        runs.push({ ...harm, trouble })
        tell(`${trouble.title}: ${JSON.stringify(harm)}${showsLogs ? `\n${logged()}` : ''}`)
      } catch (error) {
        tell(`${trouble.title}: failed: ${messageOf(error)}\n${logged()}`)
      }
    }
  } catch (error) {
    tell(`the cluster is given up: ${messageOf(error)}\n${logged()}`)
  } finally {
    await close()
    over.abort()
  }
  const title = `${AGENT_TITLES[agent] ?? 'Matriarch'} ${bench.version}`
  const lacks = omitted.length > 0 ? ` These lines of its unit were not in effect: ${omitted.join(', ')}.` : ''
  const remarks = runs
    .filter(({ lost, stuck }) => lost + stuck > 0)
    .map(
      ({ trouble, lost, stuck }) =>
        ` A run of "${trouble.title}" lost ${lost} commits, and ${stuck} of its agents needed a restart.`,
    )
  return { title, runs, note: `${title} is restarted ${restartMs / 1000} s after a crash.${lacks}${remarks.join('')}` }
}

function spread(waitsMs: readonly number[]): string {
  return [median(waitsMs), Math.max(...waitsMs)].map((ms) => (Math.ceil(ms / 100) / 10).toFixed(1)).join(' / ')
}

function table(rows: readonly Trouble[], all: readonly Series[]): string {
  const lines = rows.flatMap((row) =>
    all.map(({ title, runs }) => {
      const own = runs.filter(({ trouble }) => trouble === row)
      const sums = (['failovers', 'suspensions', 'ended'] as const).map((key) =>
        own.reduce((sum, run) => sum + run[key], 0),
      )
      const behind = Object.keys(own[0]?.proxyWaitsMs ?? {}).map(
        (name) => `${name} ${spread(own.map(({ proxyWaitsMs }) => proxyWaitsMs[name] ?? Number.NaN))}`,
      )
      const wait = [spread(own.map(({ waitMs }) => waitMs)), ...behind].join('; ')
      const cells = [...sums, wait].map((cell) => (own.length > 0 ? cell : '-'))
      return `| ${[row.title, title, own.length, ...cells].join(' | ')} |`
    }),
  )
  return `| Trouble | Agent | Runs | Failovers | Suspensions | Ended connections | Longest wait, s |
|---|---|---|---|---|---|---|
${lines.join('\n')}

- Counts are sums over the runs. The wait is the longest time without a commit in a run, as median / worst, for two clients that commit every ${CLUSTER.everyMs} ms.
- The hosts share ${cpus().length} CPUs, and run PostgreSQL ${versionOf(join(postgresBin(), 'postgres'))}. Each has its own control groups and its own copy of Node.js ${process.versions.node}.
- Patroni's etcd has a host of its own, which no trouble reaches. Its hosts share one Python, so a memory limit may not page that out.
${all.map(({ note }) => `- ${note}`).join('\n')}`
}

main().then(exitAfterOutput, (error: unknown) => {
  process.stderr.write(`harm: ${messageOf(error)}\n`)
  exitAfterOutput(1)
})
