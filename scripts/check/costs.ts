// What the scheduler expects of each job. The figures only order and pace the jobs; no test passes or fails by them.
import { matches } from './test-files.ts'
import { SHORT_SIMULATIONS } from './tiers.ts'

export interface Cost {
  /** The rough duration on a quiet machine. ./check prints the slowest files at its end. */
  readonly seconds: number
  /** How many CPUs the job keeps busy on average, with a margin for its bursts. */
  readonly cpus: number
  /** Jobs with the same `lane` never run at the same time. */
  readonly lane?: string
}

const ALONE = Number.POSITIVE_INFINITY
/** The `cpus` of a job that only computes, and so needs no margin. On two CPUs, two such jobs fit beside a test that runs a cluster. */
export const COMPUTING = 0.75

/** The patterns match `SUITE:FILE` or `SUITE:COMMAND`. Each field of a job's cost comes from the first matching row that has that field. */
const COSTS: readonly (readonly [patterns: readonly string[], Partial<Cost>])[] = [
  // Chaos and siege load the machine on purpose. Under npm 10, `package-contents` runs publint, which rebuilds dist/ while other jobs copy it.
  [['chaos:*', 'siege:*', 'static:package-contents'], { cpus: ALONE }],
  [['nodes:**'], { cpus: ALONE }],
  // Beside other jobs the emulated host misses heartbeats, and fast failover disarms itself.
  [['installation:**/kernel'], { cpus: ALONE }],
  // On a busy machine the members answer each other late, and rightly warn of that.
  [['acceptance:**/long/quiet'], { cpus: ALONE, seconds: 120 }],
  // The operator's pods and the Debian hosts share no network and no mount. On two CPUs, one test of each fits beside two tests that run a cluster.
  [['operator:**'], { lane: 'pods', cpus: 0.5 }],
  [['installation:**/long/**'], { cpus: 0.6 }],
  [['release:**/meanings'], { cpus: 1 }],
  [['acceptance:**/long/**', 'release:**/long/**', 'runbooks:**/long/**'], { cpus: 0.4 }],
  // With more than two of these on two CPUs, each takes several times as long.
  [['upgrade:**/long/**'], { cpus: 0.9 }],
  // These tests make network namespaces or mounts, or boot whole hosts.
  [
    [
      'installation:**',
      'debian-13:**',
      '*:test/kubernetes/**',
      '**/broken-links',
      '**/hung-disk',
      '**/full-disk*',
      '**/lab-power-loss',
      '**/stalled-leader.etcd',
    ],
    { lane: 'machine', cpus: 0.8 },
  ],
  // These tests take about ten seconds. With the usual estimate for unit tests, one of them would start late and delay the end of the run.
  [['unit:**/lease-guard', 'unit:**/restore-command/wrapper'], { seconds: 10 }],
  // These tests are short, but their names or folders match the rows of long ones below.
  [
    [
      'unit:**/router',
      'unit:**/outages',
      'acceptance:**/image-lock',
      'acceptance:**/new-cluster',
      '**/debian-layout.pg',
    ],
    { seconds: 2 },
  ],
  [
    [
      'acceptance:**/hung-disk',
      '**/integrity-check',
      '**/lab-power-loss',
      '**/latent-faults',
      '**/long/reconnect',
      '**/router-refused',
      '**/long/short-timeout',
      '**/package-scripts',
      '**/long/failover-message',
      '**/long/failback',
      '**/long/cdc-new-slot',
      '**/long/full-temporary-directory',
      'postgres-*:**',
      'arm64:**',
    ],
    { seconds: 40 },
  ],
  [['nodes:**', 'installation:**/ansible*', 'installation:**/defaults/safe'], { seconds: 600 }],
  [
    [
      '**/long/backup-setup',
      '**/long/broken-archive',
      '**/long/full-disks',
      '**/long/lost-site',
      '**/long/recover-from-backup',
      '**/long/rehearsal',
      '**/long/site-promotion',
      'model:**/long/**',
      'release:**/checkpointer',
      'installation:**/aws',
      'installation:**/kernel',
      'installation:**/life',
    ],
    { seconds: 350 },
  ],
  [
    [
      'sim:**/election-mutants',
      'sim:**/checkpointer-mutants',
      'sim:**/plants',
      'sim:**/museum',
      'site:**',
      'packages:packaging/packages',
    ],
    { seconds: 150 },
  ],
  [['sim:**/fast-failover', 'sim:**/run', 'sim:**/drill'], { seconds: 100 }],
  [['acceptance:**/backups', 'release:**/rolling-upgrade'], { seconds: 240 }],
  [['runbooks:**/lost-data'], { seconds: 50 }],
  [['operator:**/chart'], { seconds: 1 }],
  [['*:test/kubernetes/**', '**/outages', '**/rejoin', '**/hostile-store'], { seconds: 240 }],
  [['operator:**'], { seconds: 170 }],
  [['**/long/**'], { seconds: 110 }],
  [
    ['**/life', '**/router', '**/pgbackrest-remote.pg', 'installation:**', 'patroni:**', 'release:**', '*upgrade:**'],
    { seconds: 150 },
  ],
  [['**/moving', 'acceptance:**/raft', '**/demo', '**/cdc'], { seconds: 120 }],
  [
    ['packages:**', '**/rewind.pg', '**/configuration.pg', '**/stop.pg', '**/following.pg', '**/pooler.pg'],
    { seconds: 60 },
  ],
  [
    [
      'sim:sim-*',
      'sim:**mutants',
      'sim:**/claims',
      'sim:**/forecast',
      'sim:**/needs/**',
      'sim:**/preview',
      'sim:**/short-timeout',
      'slow-unit:**/interrupted-data-changes',
      'slow-unit:**/certificates',
      'tools:**/init',
      '**/real.pg',
      'catalogue:**',
    ],
    { seconds: 45 },
  ],
  // These tests mostly wait for elections and leases.
  [
    ['unit:src/dcs/raft/contract', 'unit:src/raft/node/node', 'unit:src/raft/node/succession'],
    { seconds: 14, cpus: 0.25 },
  ],
  // These tests mostly wait for timeouts, and use a tenth of a CPU.
  [
    [
      'unit:src/dcs/etcd3/mirror',
      'unit:src/dcs/etcd3/lock',
      'unit:src/dcs/kubernetes/faults',
      'unit:src/api/server/rest-server',
    ],
    { seconds: 13, cpus: 0.25 },
  ],
  [['static:test/**', 'unit:**', ...SHORT_SIMULATIONS.map((file) => `sim:${file}`)], { seconds: 2, cpus: 0.5 }],
  [['tools:**'], { seconds: 2, cpus: 0.65 }],
  [['static:*', 'sim:**', 'model:**', 'slow-unit:**'], { seconds: 20, cpus: COMPUTING }],
  [['site:**', 'packages:**', 'aws:**'], { seconds: 10, cpus: 1 }],
  [['**.pg', '**.etcd'], { seconds: 20, cpus: 0.65 }],
  // These tests build the project, or run three servers of a heavy DCS beside the cluster.
  [['release:**', 'kubernetes:**', 'zookeeper:**', 'consul:**'], { cpus: 0.7 }],
]

export function costOf(suite: string, key: string): Cost {
  const rows = COSTS.filter(([patterns]) => matches(`${suite}:${key}`, patterns))
  return Object.assign({ seconds: 80, cpus: 0.5 }, ...rows.toReversed().map(([, cost]) => cost)) as Cost
}
