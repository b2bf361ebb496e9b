// The table of all checks and tests: their tier, their suite and what they need. CONTRIBUTING.md explains the tiers.
import { MAJORS } from '../provision/postgres.ts'
import type { Need } from './needs.ts'
import type { Dcs } from './options.ts'

/** `./check` runs the tier `default`, `./check --servers` the tier `servers`, and `./check --all` both of them and `long`. */
export type Tier = 'default' | 'servers' | 'long'

export interface Row {
  readonly suite: string
  readonly tier: Tier
  /**
   * Test files, without `.test.ts`; `*` stays within a folder and `**` does not. Within a suite, a file belongs to the first
   * row that matches it. A file may run in several suites.
   */
  readonly files?: readonly string[]
  readonly except?: readonly string[]
  /** Commands by name. They pass with exit code 0. */
  readonly commands?: Readonly<Record<string, string>>
  readonly needs?: readonly Need[]
  /** The DCS of the clusters; `chosen` is that of `--dcs`, or else etcd. */
  readonly dcs?: Dcs | 'chosen'
}

const LIFE = 'test/acceptance/life'
const MACHINE: readonly Need[] = ['ports', 'PostgreSQL', 'etcd', 'tools']
const STACK: readonly Need[] = [...MACHINE, 'server versions']
const PODS: readonly Need[] = [...MACHINE, 'root', 'Kubernetes', 'tini']
const UPGRADE: readonly Need[] = [...MACHINE, 'newer PostgreSQL']
const HOSTS: readonly Need[] = [...MACHINE, 'root', 'Debian hosts', 'package contents']
const NEWER_HOSTS: readonly Need[] = [...MACHINE, 'root', 'Debian 13 hosts', 'package contents']

/** Most cases of these files need another program, so the files run only with `--servers`, where none of those cases skips. */
const ONLY_WITH_TOOLS = ['src/agent/init/init', 'src/ctl/completion']

/** These tests need no server, but each takes five or more seconds of CPU, which is too slow for the default tier. */
const SLOW_UNIT_TESTS = [
  'src/agent/init/standby',
  'src/agent/interrupted-data-changes',
  'src/api/openapi',
  'src/config/hostile-keys',
  'src/ctl/bad-input',
  'src/ctl/hosts/certificates',
  'src/ctl/hosts/member',
]

/** Some cases of these files need root or another program. Those cases skip in the default tier, and the files run again with `--servers`. */
export const WITH_TOOLS = [
  'src/agent/generate',
  'src/agent/locked-code',
  'src/agent/systemd',
  'src/backup/reflink',
  'src/config/yaml/yaml',
  'src/config/yaml/yaml-print',
  'src/fence/guard-binaries',
  'src/fence/guard-clock',
  'src/fence/guard-failures',
  'src/files/*',
  'src/log/strftime',
  'src/postgres/connection/password-file',
  'src/postgres/processes/killed-processes',
  'src/postgres/unfinished-work',
  'src/router/haproxy/haproxy',
  'src/system/priority',
  'test/harness/network',
  'test/harness/server-user',
  'test/repository/alerts',
  'test/repository/documents',
  'test/repository/install-wal-g',
  'test/repository/shell',
]

/** These take a few seconds each. Most other simulations run with `--servers`, which keeps ./check short. */
export const SHORT_SIMULATIONS = [
  'test/simulation/checks/checks',
  'test/simulation/engine/*',
  'test/simulation/pg/**',
  'test/simulation/raft/linearizable',
  'test/simulation/regressions/deadlines',
  'test/simulation/store/namesakes',
  'test/simulation/store/tree',
]

/** The mutants and the museum do not belong here: only they show that the simulator still finds faults, so CI must run them. */
const LONG_SIMULATIONS = ['test/simulation/long/**', 'test/simulation/**/long/**']

export const TABLE: readonly Row[] = [
  {
    suite: 'static',
    tier: 'default',
    files: ['test/repository/**', 'test/fuzz/**'],
    commands: {
      types: 'node_modules/.bin/tsc -p . --noEmit',
      'dashboard-types': 'node_modules/.bin/tsc -p src/dashboard',
      lint: 'node_modules/.bin/oxlint --type-aware --deny-warnings --quiet',
      format: 'node_modules/.bin/biome check --diagnostic-level=error',
      'unused-code': 'node_modules/.bin/knip --no-progress --no-config-hints',
      'package-contents': 'node_modules/.bin/publint --strict --level warning',
    },
  },
  {
    suite: 'unit',
    tier: 'default',
    files: [
      'src/**',
      'scripts/**',
      'bench/**',
      'test/harness/**',
      'test/support/**',
      'test/chaos/**',
      'test/nodes/*',
      'test/security/**',
    ],
    except: ['**.pg', '**.etcd', '**.consul', '**.kubernetes', '**.zookeeper', ...ONLY_WITH_TOOLS, ...SLOW_UNIT_TESTS],
  },
  { suite: 'sim', tier: 'long', files: LONG_SIMULATIONS, except: ['**.pg'] },
  { suite: 'sim', tier: 'default', files: SHORT_SIMULATIONS, except: ['**.pg'] },
  { suite: 'raft', tier: 'default', files: [LIFE], needs: ['ports', 'PostgreSQL'], dcs: 'raft' },

  {
    suite: 'sim',
    tier: 'servers',
    files: ['test/simulation/**'],
    except: ['**.pg'],
    commands: { 'sim-clusters': 'node .build/tools/sim.mjs', 'sim-raft': 'node .build/tools/sim-raft.mjs --seeds 100' },
  },
  { suite: 'model', tier: 'servers', files: ['test/model/*'], needs: ['tools'] },
  { suite: 'model', tier: 'long', files: ['test/model/long/**'], needs: ['tools'] },
  { suite: 'raft', tier: 'servers', files: ['test/acceptance/outages'], needs: MACHINE, dcs: 'raft' },
  { suite: 'slow-unit', tier: 'servers', files: SLOW_UNIT_TESTS },
  {
    suite: 'tools',
    tier: 'servers',
    files: [...WITH_TOOLS, ...ONLY_WITH_TOOLS],
    needs: ['root', 'PostgreSQL', 'tools', 'promtool'],
  },
  { suite: 'store', tier: 'servers', files: ['**.etcd'], needs: STACK },
  { suite: 'pg', tier: 'servers', files: ['src/backup/**.pg'], needs: [...STACK, 'SeaweedFS'] },
  { suite: 'pg', tier: 'servers', files: ['**.pg'], except: ['test/acceptance/**'], needs: STACK },
  { suite: 'catalogue', tier: 'long', files: ['test/catalogue/*'], needs: [...MACHINE, 'every PostgreSQL'] },
  ...MAJORS.map(
    (major): Row => ({
      suite: `postgres-${major}`,
      tier: 'long',
      files: ['test/versions/*'],
      needs: ['ports', 'PostgreSQL', `PostgreSQL ${Number(major)}`],
    }),
  ),
  {
    // These tests run on the machine's own programs, because they have not been tried on other versions.
    suite: 'acceptance',
    tier: 'servers',
    files: ['sites', 'watchdog', 'watched-store', 'why'].map((name) => `test/acceptance/${name}`),
    needs: MACHINE,
    dcs: 'chosen',
  },
  { suite: 'acceptance', tier: 'servers', files: ['test/acceptance/*'], needs: STACK, dcs: 'chosen' },
  {
    suite: 'acceptance',
    tier: 'long',
    files: ['test/acceptance/long/recovery-window*'],
    needs: [...STACK, 'SeaweedFS'],
    dcs: 'chosen',
  },
  { suite: 'acceptance', tier: 'long', files: ['test/acceptance/long/backup-setup'], needs: [...STACK, 'SeaweedFS'] },
  { suite: 'acceptance', tier: 'long', files: ['test/acceptance/long/**'], needs: STACK, dcs: 'chosen' },
  {
    // This suite runs one test file for each external program, on the oldest supported version of that program.
    suite: 'oldest',
    tier: 'servers',
    files: [
      'src/dcs/etcd3/contract.etcd',
      'src/backup/tools/pgbackrest.pg',
      'src/postgres/sessions/observation.pg',
      'src/router/pgbouncer/pooler.pg',
    ],
    needs: [...MACHINE, 'oldest versions'],
  },
  { suite: 'oldest', tier: 'long', files: [LIFE], needs: [...MACHINE, 'oldest versions'], dcs: 'etcd3' },
  {
    suite: 'oldest',
    tier: 'long',
    files: ['test/kubernetes/operator'],
    needs: [...MACHINE, 'root', 'oldest Kubernetes', 'tini'],
  },
  { suite: 'arm64', tier: 'long', files: ['test/arm64/*'], needs: ['root', 'tools', 'arm64 emulator'] },
  { suite: 'consul', tier: 'servers', files: ['**.consul', LIFE], needs: MACHINE, dcs: 'consul' },
  { suite: 'zookeeper', tier: 'servers', files: ['**.zookeeper', LIFE], needs: MACHINE, dcs: 'zookeeper' },
  { suite: 'kubernetes', tier: 'servers', files: ['**.kubernetes', LIFE], needs: MACHINE, dcs: 'kubernetes' },
  { suite: 'kubernetes', tier: 'servers', files: ['test/kubernetes/**'], needs: PODS },
  { suite: 'operator', tier: 'servers', files: ['test/operator/chart'], needs: ['Kubernetes'] },
  { suite: 'operator', tier: 'long', files: ['test/operator/**'], needs: [...PODS, 'sidecars'] },
  {
    suite: 'nodes',
    tier: 'long',
    files: ['test/nodes/long/*'],
    needs: ['root', 'etcd', 'tools', 'Kubernetes', 'tini', 'package contents', 'iptables', 'kubelets'],
  },
  { suite: 'patroni', tier: 'servers', files: ['test/patroni/migration'], needs: [...STACK, 'Patroni'], dcs: 'chosen' },
  {
    // The older Patroni releases predate PostgreSQL 18, so these tests run on the machine's own PostgreSQL.
    suite: 'patroni',
    tier: 'long',
    files: ['test/patroni/**'],
    needs: [...MACHINE, 'Patroni', 'older Patronis'],
    dcs: 'chosen',
  },
  { suite: 'runbooks', tier: 'servers', files: ['test/runbooks/*'], needs: STACK },
  { suite: 'runbooks', tier: 'long', files: ['test/runbooks/long/*'], needs: [...UPGRADE, 'Patroni'] },
  { suite: 'release', tier: 'servers', files: ['test/release/*'], needs: MACHINE },
  {
    suite: 'release',
    tier: 'long',
    files: ['test/release/long/mixed-modes', 'test/release/long/replaced-agents', 'test/release/long/checkpointer'],
    needs: [...MACHINE, 'Patroni'],
  },
  { suite: 'release', tier: 'long', files: ['test/release/long/**'], needs: MACHINE },
  {
    suite: 'packages',
    tier: 'long',
    files: ['packaging/long/*'],
    needs: ['root', 'tools', 'package contents', 'yum tools', 'Kubernetes'],
  },
  { suite: 'packages', tier: 'long', files: ['packaging/**'], needs: ['tools', 'package contents'] },
  { suite: 'upgrade', tier: 'servers', files: ['test/upgrade/*'], needs: UPGRADE, dcs: 'etcd3' },
  {
    // The machine's pgBackRest may not know the newer PostgreSQL.
    suite: 'upgrade',
    tier: 'long',
    files: ['test/upgrade/long/backups'],
    needs: [...UPGRADE, 'newest companions'],
    dcs: 'etcd3',
  },
  {
    suite: 'upgrade',
    tier: 'long',
    files: ['test/upgrade/long/extensions*'],
    needs: [...MACHINE, 'PostgreSQL with extensions'],
    dcs: 'etcd3',
  },
  { suite: 'upgrade', tier: 'long', files: ['test/upgrade/long/**'], needs: UPGRADE, dcs: 'etcd3' },
  {
    suite: 'newest-upgrade',
    tier: 'long',
    files: ['test/upgrade/*'],
    needs: [...MACHINE, 'the two newest PostgreSQLs'],
    dcs: 'etcd3',
  },
  {
    suite: 'installation',
    tier: 'servers',
    files: ['test/installation/quick-start'],
    needs: [...HOSTS, 'Debian updates'],
  },
  { suite: 'installation', tier: 'long', files: ['test/installation/image-backups'], needs: [...HOSTS, 'SeaweedFS'] },
  { suite: 'installation', tier: 'long', files: ['test/installation/image-volume'], needs: HOSTS },
  { suite: 'installation', tier: 'servers', files: ['test/installation/*'], needs: HOSTS },
  {
    suite: 'installation',
    tier: 'long',
    files: ['test/installation/long/aws'],
    needs: [...NEWER_HOSTS, 'SeaweedFS'],
  },
  {
    suite: 'installation',
    tier: 'long',
    files: ['test/installation/long/tls-examples'],
    needs: [...HOSTS, 'Debian updates', 'promtool'],
  },
  { suite: 'installation', tier: 'long', files: ['test/installation/long/kernel'], needs: [...HOSTS, 'emulated host'] },
  { suite: 'installation', tier: 'long', files: ['test/installation/long/observe'], needs: [...HOSTS, 'Patroni'] },
  {
    suite: 'installation',
    tier: 'long',
    files: ['test/installation/long/defaults/*'],
    needs: [...HOSTS, ...PODS, 'Patroni', 'iptables'],
  },
  {
    suite: 'installation',
    tier: 'long',
    files: ['test/installation/long/ansible-applications*'],
    needs: [...HOSTS, 'bare Debian 13 hosts', 'Ansible', 'Redmine and Django'],
  },
  {
    suite: 'installation',
    tier: 'long',
    files: ['test/installation/long/ansible*'],
    needs: [...HOSTS, 'bare Debian hosts', 'Ansible', 'Debian updates', 'SeaweedFS'],
  },
  { suite: 'installation', tier: 'long', files: ['test/installation/long/**'], needs: [...HOSTS, 'Debian updates'] },
  {
    suite: 'debian-13',
    tier: 'long',
    files: ['test/installation/image', 'test/installation/image-volume'],
    needs: NEWER_HOSTS,
  },
  { suite: 'site', tier: 'long', files: ['test/site/*'], needs: ['tools', 'site generator'] },
  { suite: 'ansible', tier: 'long', files: ['test/ansible/**'], needs: ['tools', 'Ansible'] },
  { suite: 'aws', tier: 'long', files: ['test/aws/**'], needs: ['tools', 'cfn-lint'] },
  {
    // The run takes forty seconds, in which each server and one agent are restarted.
    suite: 'siege',
    tier: 'servers',
    commands: { siege: 'node .build/tools/siege.cjs --minutes 0.7 --seed 1 --untimed' },
    needs: [...MACHINE, 'root'],
  },
  {
    suite: 'chaos',
    tier: 'servers',
    commands: { chaos: 'node .build/tools/chaos.cjs --minutes 1 --seed 1091 --mode quorum --quiet' },
    needs: [...MACHINE, 'root'],
  },
]

export const SUITES = [...new Set(TABLE.map(({ suite }) => suite))]
