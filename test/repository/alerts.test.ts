import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const RULES = resolve('examples/monitoring/alerts.yml')
const GB = 1e9

/** The series of one member in promtool's notation, with one value every 15 s. */
type Series = Readonly<Record<string, string>>

const always = (value: number): string => `${value}x480`
/** A series that has the value `before` for five minutes, and then the value `after`. */
const then = (before: number, after: number): string => `${before}x19 ${after}x460`
const gone = (before: number): string => `${before}x19 stale`

const member = (isLeader: boolean): Series => ({
  patroni_version: always(40104),
  patroni_primary: always(isLeader ? 1 : 0),
  patroni_standby_leader: always(0),
  patroni_replica: always(isLeader ? 0 : 1),
  patroni_postgres_running: always(1),
  patroni_postgres_state: always(5),
  patroni_postgres_in_archive_recovery: always(0),
  patroni_postgres_streaming: always(isLeader ? 0 : 1),
  patroni_failover_priority: always(1),
  patroni_xlog_location: always(isLeader ? 7 * GB : 0),
  patroni_xlog_replayed_location: always(isLeader ? 0 : 7 * GB),
  patroni_postgres_timeline: always(4),
  patroni_is_paused: always(0),
  patroni_failsafe_mode_is_active: always(0),
  patroni_failsafe_mode_enabled: always(1),
  patroni_failsafe_member: always(1),
  patroni_pending_restart: always(0),
  patroni_xlog_paused: always(0),
  patroni_dcs_last_seen: '0+15x480',
  matriarch_cycles_total: '0+2x480',
  matriarch_cycle_seconds_total: '0+0.2x480',
  'matriarch_disk_free_bytes{of="data"}': always(60 * GB),
  'matriarch_disk_size_bytes{of="data"}': always(100 * GB),
  ...(isLeader
    ? {
        matriarch_successors: always(2),
        'matriarch_member_silent{peer="n2"}': always(0),
        'matriarch_member_silent{peer="n3"}': always(0),
        matriarch_lease_left_seconds: always(25),
        matriarch_synchronous_standbys: always(1),
        matriarch_archive_failing: always(0),
        matriarch_backup_age_seconds: always(3600),
        'matriarch_slot_held_bytes{slot="n2"}': always(0),
      }
    : {}),
})

const lost = Object.fromEntries(
  Object.entries(member(true)).map(([name, value]) => [name, gone(Number.parseInt(value))]),
)
const divergedAt = (seconds: number): Series => ({
  'matriarch_diverged_commits{directory="/d"}': '_x19 113x460',
  'matriarch_diverged_wal_timestamp_seconds{directory="/d"}': `_x19 ${seconds}x460`,
})
const siteProblem = (cause: string, values = then(0, 1)): Series => ({
  [`matriarch_other_site_problem{cause="${cause}"}`]: values,
})
const silent = (peer: string, values: string): Series => ({ [`matriarch_member_silent{peer="${peer}"}`]: values })
const TAKES_OVER: Series = {
  patroni_primary: then(0, 1),
  patroni_replica: then(1, 0),
  patroni_postgres_streaming: then(1, 0),
  patroni_xlog_location: then(0, 7 * GB),
  patroni_xlog_replayed_location: then(7 * GB, 0),
  patroni_postgres_timeline: then(4, 5),
}

/** In each case a healthy cluster of three changes after five minutes. `fire` lists all alerts that fire at minute `at` of the case. */
const CASES: readonly (readonly [
  name: string,
  changes: Readonly<Record<string, Series>>,
  at: number,
  fire: string[],
])[] = [
  ['the cluster is healthy', {}, 4, []],
  ['the cluster stays healthy for almost two hours', {}, 110, []],
  ['the host of the primary is lost, n2 takes over', { n1: lost, n2: TAKES_OVER }, 12, ['LeaderChanged']],
  ['the host of a standby is lost', { n1: silent('n3', then(0, 1)), n3: lost }, 11, ['MemberSilent']],
  ['a standby reboots for three minutes', { n1: silent('n3', '0x19 1x11 0x448') }, 11, []],
  ['a lost standby has been removed', { n1: silent('n3', '1x19 stale'), n3: lost }, 11, []],
  ['an added member is missing from the job', { n1: silent('n4', '_x19 0x460') }, 11, ['MemberNotScraped']],
  ['the primary is lost, and no member takes over', { n1: lost }, 7, ['NoPrimary']],
  [
    'the disk of the primary hangs',
    { n1: { matriarch_writes_stalled: then(0, 1), 'matriarch_stall_seconds{cause="disk_stalled"}': '_x19 0+15x460' } },
    9,
    ['WritesStalled'],
  ],
  [
    'replay is stuck',
    { n2: { 'matriarch_stall_seconds{cause="replay_stuck"}': '_x19 0+15x460' } },
    9,
    ['MemberStalled'],
  ],
  ['two members are primaries', { n2: { patroni_primary: then(0, 1) } }, 7, ['TwoPrimaries']],
  ['n3 has not heard from the DCS', { n3: { patroni_dcs_last_seen: '0+15x19 300x460' } }, 8, ['StoreUnreachable']],
  [
    'the replay of n3 is 1 GB behind',
    { n3: { patroni_xlog_replayed_location: then(7 * GB, 6 * GB) } },
    11,
    ['ReplicaBehind'],
  ],
  ['n3 stays on the old timeline', { n3: { patroni_postgres_timeline: then(4, 3) } }, 16, ['OldTimeline']],
  [
    'a standby cluster gets no WAL',
    { n1: { 'matriarch_standby_wal_age_seconds{source="stream"}': '0x19 0+15x460' } },
    12,
    ['StandbyClusterGetsNoWal'],
  ],
  [
    'a standby cluster that replays only from an archive gets no WAL for an hour',
    { n1: { 'matriarch_standby_wal_age_seconds{source="archive"}': '0+15x480' } },
    60,
    [],
  ],
  ['the standby site is silent', { n1: siteProblem('silent') }, 8, ['OtherSiteProblem']],
  ['the standby site gets no WAL', { n1: siteProblem('no_wal') }, 8, ['OtherSiteProblem']],
  [
    'the standby site gets no WAL for one minute, as in a slow failover',
    { n1: siteProblem('no_wal', '0x19 1x3 0x456') },
    8,
    [],
  ],
  [
    'the primary site is silent',
    { n1: { ...siteProblem('silent'), patroni_primary: always(0), patroni_standby_leader: always(1) } },
    8,
    ['PrimarySiteLost'],
  ],
  ['both sites have a primary', { n1: siteProblem('two_primaries') }, 8, ['TwoPrimarySites']],
  ['the cluster stays paused for an hour', { n1: { patroni_is_paused: then(0, 1) } }, 67, ['PausedForLong']],
  ['no member could take over', { n1: { matriarch_successors: then(2, 0) } }, 16, ['NobodyCouldTakeOver']],
  [
    "no member could take over, and only the metrics in Patroni's format show it",
    Object.fromEntries(
      ['n1', 'n2', 'n3'].map((name) => [
        name,
        { matriarch_successors: '_x480', patroni_postgres_streaming: then(1, 0) },
      ]),
    ),
    16,
    ['NobodyCouldTakeOver', 'ReplicaNotStreaming'],
  ],
  [
    'a cluster that is too small for a failover and has expect_redundancy false loses its replica',
    { n1: { matriarch_successors: always(0), matriarch_no_failover_accepted: then(1, 0) } },
    16,
    ['NobodyCouldTakeOver'],
  ],
  [
    'a cluster is too small for a failover, and has expect_redundancy false',
    { n1: { matriarch_successors: always(0), matriarch_no_failover_accepted: always(1) } },
    16,
    [],
  ],
  ['the lease is nearly lost', { n1: { matriarch_lease_left_seconds: '25x19 3x2 25x458' } }, 8, ['LeaseAlmostLost']],
  [
    'the cycles of an agent take more than 3 s on average',
    { n2: { matriarch_cycle_seconds_total: '0+8x480' } },
    20,
    ['AgentSlow'],
  ],
  ['the disk is full', { n1: { 'matriarch_problem{code="disk_full"}': '_x19 1x460' } }, 7, ['DiskFull']],
  [
    'a parameter is refused',
    { n2: { 'matriarch_problem{code="parameter_refused"}': '_x19 1x460' } },
    11,
    ['MemberProblem'],
  ],
  [
    'the disk fills up',
    { n1: { 'matriarch_disk_free_bytes{of="data"}': '39000000000-10000000x480' } },
    45,
    ['DiskFillsUp'],
  ],
  ['a failover has just lost commits', { n2: divergedAt(300) }, 7, ['CommitsLost']],
  ['a PgBouncer is dead', { n1: { 'matriarch_problem{code="router_fails"}': '_x19 1x460' } }, 6, ['RouterFails']],
  ['a logical slot has a gap', { n1: { 'matriarch_problem{code="slot_gap"}': '_x19 1x460' } }, 11, ['SlotGap']],
  [
    'a certificate expires',
    { n1: { 'matriarch_problem{code="certificate_expires"}': '_x19 1x460' } },
    11,
    ['CertificateProblem'],
  ],
  ['a failover lost commits a day ago', { n2: divergedAt(-86_400) }, 7, []],
  [
    'a slot that no consumer reads retains 61 GB of WAL',
    { n1: { 'matriarch_slot_held_bytes{slot="n2"}': then(0, 61 * GB) } },
    11,
    ['SlotFillsDisk'],
  ],
  [
    'there is no synchronous standby',
    { n1: { matriarch_synchronous_standbys: then(1, 0) } },
    11,
    ['NoSynchronousStandby'],
  ],
  ['WAL is not archived', { n1: { matriarch_archive_failing: then(0, 1) } }, 11, ['WalNotArchived']],
  [
    'the archive falls behind',
    { n1: { 'matriarch_problem{code="archive_behind"}': '_x19 1x460' } },
    11,
    ['ArchiveBehind'],
  ],
  ['the archive has a gap', { n1: { 'matriarch_problem{code="archive_gap"}': '_x19 1x460' } }, 11, ['ArchiveGap']],
  [
    'the recovery window does not reach the present',
    { n1: { matriarch_recovery_window_open: then(1, 0) } },
    70,
    ['NoRecoveryWindow'],
  ],
  [
    'the last backup is more than a day old',
    { n1: { matriarch_backup_age_seconds: then(3600, 99_999) } },
    16,
    ['BackupTooOld'],
  ],
]

const hasPromtool = spawnSync('promtool', ['--version']).status === 0

test('in each listed situation exactly the expected alerts of the example rules fire', {
  skip: hasPromtool ? false : 'promtool is not installed',
}, (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'matriarch-alerts-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const tests = CASES.map(([name, changes, minutes, fire]) => ({
    name,
    interval: '15s',
    input_series: ['n1', 'n2', 'n3'].flatMap((one) =>
      Object.entries({ ...member(one === 'n1'), ...changes[one] }).map(([metric, values]) => {
        const [, base = '', more = ''] = /^(\w+)(?:\{(.*)\})?$/.exec(metric) ?? []
        return { series: `${base}{job="pg",scope="orders",name="${one}"${more && `,${more}`}}`, values }
      }),
    ),
    promql_expr_test: [
      {
        expr: 'group by (alertname) (ALERTS{alertstate="firing"})',
        eval_time: `${minutes}m`,
        exp_samples: fire.map((alert) => ({ labels: `{alertname="Postgres${alert}"}`, value: 1 })),
      },
    ],
  }))
  const file = join(folder, 'alerts.test.yml')
  writeFileSync(file, JSON.stringify({ rule_files: [RULES], evaluation_interval: '30s', tests }))
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' })
  assert.equal(status, 0, stdout + stderr)
})
