// The suites of ./check, in the order in which they run.
import { runLint } from '../lint.mjs'
import { pathWithPromtool } from '../promtool.mjs'
import {
  onCurrent,
  runAcceptance,
  runAllAcceptance,
  runDcs,
  runOldest,
  runOperator,
  runPatroni,
  runPg,
  runUpgrade,
} from './cluster-suites.ts'
import { type Counts, FAILED, PASSED, SKIPPED, sum } from './counts.ts'
import { runInstallation, runPackages } from './package-suites.ts'
import { MINUTE, run as runCommand } from './processes.ts'
import type { Run } from './run.ts'
import { named, tests, testsWith, unitTests } from './test-files.ts'

export interface Suite {
  readonly name: string
  readonly title: string
  /** It needs no server. */
  readonly quick?: true
  readonly run: (run: Run) => Promise<Counts>
}

export const SUITES: readonly Suite[] = [
  { name: 'static', title: 'types, lint, format, rooms, dependencies', quick: true, run: async () => runLint() },
  {
    name: 'unit',
    title: 'unit tests',
    quick: true,
    // Some wait for sockets and processes: others use the processors meanwhile.
    run: (run) =>
      run.tests(unitTests(), { minutes: 15, atOnce: 3, env: run.options.quick ? {} : { PATH: pathWithPromtool() } }),
  },
  {
    name: 'store',
    title: 'tests with etcd',
    run: (run) => onCurrent(run, testsWith('etcd'), { minutes: 8, atOnce: 2 }),
  },
  {
    name: 'pg',
    title: 'tests with PostgreSQL',
    run: runPg,
  },
  {
    name: 'sim',
    title: 'simulation',
    run: async (run) =>
      sum(
        await run.tests(tests('test/simulation'), { minutes: 6, atOnce: 2 }),
        await runTool(6, 'sim.mjs'),
        await runTool(6, 'sim-raft.mjs', '--seeds', '100'),
      ),
  },
  {
    name: 'acceptance',
    title: 'acceptance tests (real PostgreSQL, DCS and agents)',
    run: runAllAcceptance,
  },
  { name: 'oldest', title: 'a short set on the oldest supported versions', run: runOldest },
  {
    name: 'raft',
    title: 'acceptance tests on the embedded Raft, the essential ones',
    run: (run) => runAcceptance(run, 'raft', named('test/acceptance/life', 'test/acceptance/outages')),
  },
  { name: 'consul', title: 'tests with Consul, and acceptance tests on it', run: (run) => runDcs(run, 'consul') },
  {
    name: 'kubernetes',
    title: 'tests with an API server of Kubernetes, and acceptance tests on it',
    run: (run) => runDcs(run, 'kubernetes'),
  },
  { name: 'operator', title: 'the operator: Helm chart, backups, clones, standby clusters, plugin', run: runOperator },
  {
    name: 'zookeeper',
    title: 'tests with ZooKeeper, and acceptance tests on it',
    run: (run) => runDcs(run, 'zookeeper'),
  },
  { name: 'patroni', title: 'members of Patroni beside ours', run: runPatroni },
  {
    name: 'release',
    title: 'installation by npm, and a rolling upgrade from the last release',
    run: (run) => run.tests(tests('test/release'), { minutes: 15, atOnce: 2 }),
  },
  { name: 'packages', title: 'packages, unpacked', run: runPackages },
  { name: 'upgrade', title: 'a new major version of PostgreSQL, and back', run: runUpgrade },
  { name: 'installation', title: 'installation on fresh Debian hosts', run: runInstallation },
  {
    name: 'siege',
    title: 'siege (a hostile user of the host, a hostile client)',
    // Forty seconds, in which each server and one agent are restarted.
    run: () => runTool(6, 'siege.cjs', '--minutes', '0.7', '--seed', '1', '--untimed'),
  },
  {
    name: 'chaos',
    title: 'chaos (hosts of their own, faults, clients that keep account)',
    run: () => runTool(8, 'chaos.cjs', '--minutes', '1', '--seed', '1091', '--mode', 'quorum', '--quiet'),
  },
]

/** How chaos and the siege end where this machine does not permit it; it has printed why. */
const NOT_PERMITTED = 3

async function runTool(minutes: number, tool: string, ...args: readonly string[]): Promise<Counts> {
  const status = await runCommand(process.execPath, [`.build/tools/${tool}`, ...args], {}, minutes * MINUTE)
  return status === 0 ? PASSED : status === NOT_PERMITTED && !tool.startsWith('sim') ? SKIPPED : FAILED
}
