import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import type { Archiving } from '../../cluster/wal/archiving.ts'
import { parseDivergedWal } from '../../cluster/wal/diverged-wal.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { MemberStatus } from '../../ports/control.ts'
import type { OtherSiteReport } from '../../ports/other-site.ts'
import {
  HEALTHY_KEYS,
  primarySeen,
  replicaSeen,
  replicaStatus,
  settingsFrom,
  statusOf,
  viewOf,
} from '../testing/fake-agent.ts'
import { METRICS, type MetricsContext, metricsText } from './metrics.ts'
import { FAILED, NOT_ASKED, type ServerQueryResult, takeMemberSnapshot } from './snapshot.ts'

const OTHER_SITE: OtherSiteReport = {
  name: 'west',
  role: 'standby',
  leader: null,
  lag: { bytes: 5, ms: 61_500, bound: null },
  fault: { cause: 'no_wal', forMs: 61_500, isLasting: true, detail: null, major: null },
  archives: true,
}

/** The names and types of the metrics in spec rest-api.md 8, in order. */
const EXPECTED = `patroni_version gauge
patroni_postgres_running gauge
patroni_postmaster_start_time gauge
patroni_primary gauge
patroni_xlog_location counter
patroni_standby_leader gauge
patroni_replica gauge
patroni_sync_standby gauge
patroni_quorum_standby gauge
patroni_xlog_received_location counter
patroni_xlog_replayed_location counter
patroni_xlog_replayed_timestamp gauge
patroni_xlog_paused gauge
patroni_postgres_streaming gauge
patroni_postgres_in_archive_recovery gauge
patroni_postgres_server_version gauge
patroni_cluster_unlocked gauge
patroni_failsafe_mode_is_active gauge
patroni_failsafe_mode_enabled gauge
patroni_failsafe_member gauge
patroni_postgres_timeline gauge
patroni_dcs_last_seen gauge
patroni_pending_restart gauge
patroni_is_paused gauge
patroni_postgres_state gauge
patroni_failover_priority gauge`.split('\n')

const VALUES =
  '# Values: 0=initdb, 1=initdb_failed, 2=custom_bootstrap, 3=custom_bootstrap_failed, 4=creating_replica, 5=running, 6=starting, 7=bootstrap_starting, 8=start_failed, 9=restarting, 10=restart_failed, 11=stopping, 12=stopped, 13=stop_failed, 14=crashed'

const seenPrimary: ServerQueryResult = { kind: 'observed', observation: primarySeen() }
const text = (status: MemberStatus, look: ServerQueryResult, more: Partial<MetricsContext> = {}) =>
  metricsText(takeMemberSnapshot(status, look), { disks: [], successors: null, leaseLeftMs: null, ...more })

/** Maps metric names without the prefix to their values, and leaves out those that are 0. */
function samples(status: MemberStatus, look: ServerQueryResult): Record<string, string> {
  const found = [...text(status, look).matchAll(/^patroni_(\w+)\{[^}]*\} (.*)$/gm)].map((m) => [m[1], m[2]] as const)
  return Object.fromEntries(found.filter(([, value]) => value !== '0'))
}

test("8 the metrics have the names, order and types of Patroni's, which existing dashboards expect, and each has a help text", () => {
  const lines = text(statusOf(), seenPrimary).split('\n')
  assert.equal(lines.pop(), '')
  const shown = lines.filter((line) => line.startsWith('# HELP') || line.startsWith('# TYPE'))
  const wanted = EXPECTED.flatMap((line) => {
    const [name, type] = line.split(' ')
    const help = METRICS.find((one) => one.name === name)?.help ?? ''
    assert.match(help, /^\w.* .*\.$/)
    return [`# HELP ${name} ${help}`, `# TYPE ${name} ${type}`]
  })
  assert.deepEqual(shown, wanted)
  assert.equal(lines.length, 26 * 3 + 1)
  const values = lines.indexOf(VALUES)
  assert.match(lines[values - 1] ?? '', /^# HELP patroni_postgres_state /)
  assert.equal(lines[values + 1], '# TYPE patroni_postgres_state gauge')
  assert.equal(lines[2], 'patroni_version{scope="demo",name="n1"} 040104')
})

test('a member that archives WAL reports whether archiving fails and how many files wait', () => {
  const archiving = { sinceMs: 0, file: null, lastArchivedMs: null, waitingBytes: null } as const
  const shown = (more: Pick<Archiving, 'state' | 'waitingFiles'>): readonly string[] =>
    text(statusOf({ archiving: { ...archiving, ...more } }), seenPrimary)
      .split('\n')
      .filter((line) => line.startsWith('matriarch_archive_'))
      .map((line) => line.replace(/^matriarch_archive_|\{.*\}/g, ''))
  assert.deepEqual(shown({ state: 'failing', waitingFiles: 7 }), ['failing 1', 'waiting_files 7'])
  assert.deepEqual(shown({ state: 'working', waitingFiles: null }), ['failing 0'])
})

/** Returns the metrics of a member that has a value for every metric. */
function tellingAll(): string {
  const status = statusOf({
    settings: settingsFrom({ synchronous_mode: true }),
    view: viewOf({ ...HEALTHY_KEYS, sync: { leader: 'n1', sync_standby: 'n2,n3' } }),
    problems: [
      { code: 'parameter_refused', text: 'x' },
      { code: 'no_lease_guard', text: 'y' },
      { code: 'backend_crashed', text: 'z' },
    ],
    archiving: { state: 'failing', sinceMs: 0, file: null, lastArchivedMs: null, waitingBytes: null, waitingFiles: 7 },
    cycles: { cycles: 4, tookMs: 500 },
    divergedWal: [
      parseDivergedWal({ found_at: 9500, commits: 3, directory: '/d', save_error: 'ENOSPC' }) ?? assert.fail(),
    ],
    progress: { stalls: [{ cause: 'disk_stalled', forMs: 4500, confirmed: true, detail: '' }], failover: null },
    backups: {
      ageSeconds: 1,
      fullAgeSeconds: 2,
      testAgeSeconds: 3,
      failures: 4,
      window: {
        intervals: [
          { fromMs: 1000, untilMs: 2000, isOpen: false },
          { fromMs: 5000, untilMs: null, isOpen: true },
        ],
        gaps: [{ fromMs: 2000, untilMs: 5000, missing: '000000010000000000000007' }],
        unknown: null,
      },
    },
  })
  const positions = { confirmedFlushLsn: null, xmin: null, catalogXmin: null }
  const slot = {
    type: 'physical',
    database: null,
    plugin: null,
    active: false,
    failover: false,
    synced: false,
  } as const
  const slots = [
    { ...slot, ...positions, name: 'n2', restartLsn: lsn(91750176) },
    { ...slot, ...positions, name: 'unused', restartLsn: null },
  ]
  const disks = [
    { of: 'data', freeBytes: 5, totalBytes: 10, fullInMs: null },
    { of: 'wal', freeBytes: 6, totalBytes: 20, fullInMs: null },
  ] as const
  const logins = [
    { member: 'n2', outcome: 'passed', error: '', ageMs: 1500, isStreaming: false },
    { member: 'n3', outcome: 'refused', error: 'no entry', ageMs: 2000, isStreaming: false },
    { member: 'n4', outcome: 'untried', error: 'not yet', ageMs: null, isStreaming: false },
  ] as const
  return text(
    status,
    { kind: 'observed', observation: primarySeen({ slots }) },
    { disks, logins, silences: new Map([['n2', true]]), successors: 2, leaseLeftMs: 18_500, otherSite: OTHER_SITE },
  )
}

test('the metrics show each rehearsed login with its age, and one without a result as unknown', () => {
  const lines = tellingAll().matchAll(/^matriarch_replication_(\w+)\{.*peer="(.*)"\} (.*)$/gm)
  assert.deepEqual(
    Array.from(lines, ([, ...parts]) => parts.join(' ')),
    ['login n2 1', 'login n3 0', 'login n4 -1', 'login_age_seconds n2 1.5', 'login_age_seconds n3 2'],
  )
})

test('the metrics show disk use, slots, synchronous standbys and the problems that need a person', () => {
  const own = /^matriarch_(problem|sync|disk|slot|successors|lease|cycle).*$/gm
  assert.deepEqual(
    [...tellingAll().matchAll(own)].map(([line]) => line.replace('scope="demo",name="n1"', '')),
    [
      'matriarch_problem{,code="parameter_refused"} 1',
      'matriarch_problem{,code="no_lease_guard"} 1',
      'matriarch_synchronous_standbys{} 2',
      'matriarch_disk_free_bytes{,of="data"} 5',
      'matriarch_disk_free_bytes{,of="wal"} 6',
      'matriarch_disk_size_bytes{,of="data"} 10',
      'matriarch_disk_size_bytes{,of="wal"} 20',
      'matriarch_successors{} 2',
      'matriarch_lease_left_seconds{} 18.5',
      'matriarch_cycles_total{} 4',
      'matriarch_cycle_seconds_total{} 0.5',
      'matriarch_slot_held_bytes{,slot="n2"} 656',
    ],
  )
})

test('the metrics of diverged WAL show the number of commits, a timestamp, the size, and whether the saved WAL is incomplete', () => {
  const lines = tellingAll().matchAll(/^matriarch_diverged_(\w+)\{.*directory="\/d"\} (.*)$/gm)
  assert.deepEqual(
    Array.from(lines, ([, name, value]) => `${name} ${value}`),
    ['commits 3', 'wal_bytes 0', 'wal_incomplete 1', 'wal_timestamp_seconds 9'],
  )
})

test('the metrics of the recovery window show its intervals, the newest first, and the number of its gaps', () => {
  const lines = tellingAll().matchAll(/^matriarch_recovery_window_([a-z]+)\w*\{.*?(?:interval="(\d)")?\} (.*)$/gm)
  assert.deepEqual(
    Array.from(lines, ([, name, interval = '', value]) => `${name}${interval} ${value}`),
    ['start0 5', 'start1 1', 'end1 2', 'open 1', 'gaps 1'],
  )
})

test('the metrics of the other site show a problem only if it lasts, and a lag only if it is measured and not just an upper bound', () => {
  const own = (otherSite: OtherSiteReport): readonly string[] =>
    text(statusOf(), seenPrimary, { disks: [], successors: null, leaseLeftMs: null, otherSite })
      .replaceAll('scope="demo",name="n1"', '')
      .match(/^matriarch_\w+_site_.* [^0].*$/gm) ?? []
  assert.deepEqual(own(OTHER_SITE), [
    'matriarch_other_site_problem{,cause="no_wal"} 1',
    'matriarch_standby_site_lag_bytes{} 5',
    'matriarch_standby_site_lag_seconds{} 61.5',
  ])
  const fault = { cause: 'silent', forMs: 3000, isLasting: false, detail: null, major: null } as const
  assert.deepEqual(own({ ...OTHER_SITE, fault, lag: { bytes: 5, ms: 3000, bound: 'at_most' } }), [])
})

test('the metrics of a stalled primary show the cause and the duration of the stall', () => {
  assert.match(tellingAll(), /^matriarch_stall_seconds\{.*cause="disk_stalled"\} 4.5$/m)
  assert.match(tellingAll(), /^matriarch_writes_stalled\{.*\} 1$/m)
})

function standbyLeaderText(
  source: Readonly<Record<string, string>>,
  role: MemberStatus['role'] = 'standby_leader',
): string {
  const status = replicaStatus({ role, settings: settingsFrom({ standby_cluster: source }) })
  return text(status, { kind: 'observed', observation: replicaSeen({ withoutWalMs: 90_500 }) })
}

test('a standby leader reports the age of the last WAL that it got, labelled with whether its configured source is a stream or the archive', () => {
  assert.match(standbyLeaderText({ host: 'east' }), /^matriarch_standby_wal_age_seconds\{.*source="stream"\} 90.5$/m)
  assert.match(
    standbyLeaderText({ restore_command: 'x' }),
    /^matriarch_standby_wal_age_seconds\{.*source="archive"\} 90.5$/m,
  )
  assert.doesNotMatch(standbyLeaderText({ host: 'east' }, 'replica'), /standby_wal_age/)
})

test('every metric that the example alerts, the example dashboard and the manual name is served', () => {
  const served = new Set(
    [...(tellingAll() + standbyLeaderText({ host: 'east' })).matchAll(/^# TYPE (\w+)/gm)].map(([, name]) => name),
  )
  for (const file of ['examples/monitoring/alerts.yml', 'examples/monitoring/grafana.json', 'docs/monitoring.md']) {
    const content = readFileSync(file, 'utf8')
    const named = [...content.matchAll(/\b(?:patroni|matriarch)_\w+/g)].map(([name]) => name)
    assert.ok(named.length > 5, file)
    assert.deepEqual(
      named.filter((name) => !served.has(name)),
      [],
      file,
    )
  }
})

test('8 a primary reports its role, position and timeline', () => {
  assert.deepEqual(samples(statusOf(), seenPrimary), {
    version: '040104',
    postgres_running: '1',
    postmaster_start_time: '1902121961.804117',
    primary: '1',
    xlog_location: '91750832',
    postgres_server_version: '160004',
    postgres_timeline: '1',
    dcs_last_seen: '1902122003',
    postgres_state: '5',
    failover_priority: '1',
  })
})

test('8 a synchronous standby in a paused failsafe cluster reports each of these states', () => {
  const status = replicaStatus({
    settings: settingsFrom({ synchronous_mode: true, pause: true, failsafe_mode: true }),
    view: viewOf({ ...HEALTHY_KEYS, leader: '', sync: { leader: 'n1', sync_standby: 'n2' }, failsafe: { n2: 'u' } }),
    failsafeActive: true,
    pendingRestart: { a: { old_value: '1', new_value: '2' } },
    configuredTags: { failover_priority: 5 },
    localTimeline: timeline(3),
  })
  const look: ServerQueryResult = {
    kind: 'observed',
    observation: replicaSeen({ replayPaused: true, replayedLsn: lsn(1) }),
  }
  assert.deepEqual(samples(status, look), {
    version: '040104',
    postgres_running: '1',
    postmaster_start_time: '1902121961.804117',
    replica: '1',
    sync_standby: '1',
    xlog_received_location: '91750832',
    xlog_replayed_location: '1',
    xlog_replayed_timestamp: '1902121995',
    xlog_paused: '1',
    postgres_streaming: '1',
    postgres_server_version: '160004',
    cluster_unlocked: '1',
    failsafe_mode_is_active: '1',
    failsafe_mode_enabled: '1',
    failsafe_member: '1',
    postgres_timeline: '3',
    dcs_last_seen: '1902122003',
    pending_restart: '1',
    is_paused: '1',
    postgres_state: '5',
    failover_priority: '5',
  })
})

test('8 on a standby leader the metric patroni_standby_leader is 1, and patroni_primary and patroni_replica are 0', () => {
  const status = statusOf({ role: 'standby_leader', settings: settingsFrom({ standby_cluster: { host: 'x' } }) })
  const found = samples(status, {
    kind: 'observed',
    observation: replicaSeen({ walReceiver: null, hasRestoreCommand: true }),
  })
  const { standby_leader, primary, replica, postgres_in_archive_recovery } = found
  assert.deepEqual([standby_leader, primary, replica, postgres_in_archive_recovery], ['1', undefined, undefined, '1'])
})

test('8 patroni_postgres_streaming and patroni_postgres_in_archive_recovery are left out while PostgreSQL is stopped or does not answer', () => {
  for (const shown of [text(statusOf(), FAILED), text(statusOf({ state: 'stopped' }), NOT_ASKED)]) {
    assert.equal(shown.includes('patroni_postgres_streaming'), false)
    assert.equal(shown.includes('patroni_postgres_in_archive_recovery'), false)
  }
})

test('8 if PostgreSQL does not answer, patroni_postgres_state is -1 and patroni_postgres_running is 0', () => {
  const found = samples(statusOf(), FAILED)
  assert.equal(found['postgres_state'], '-1')
  assert.equal(found['postgres_running'], undefined)
  assert.equal(found['primary'], '1')
  assert.equal(found['postgres_server_version'], undefined)
})

test('8 nofailover gives failover priority 0, and membership in the failsafe record is reported even without a view of the DCS', () => {
  const found = samples(statusOf({ configuredTags: { nofailover: true, failover_priority: 4 } }), NOT_ASKED)
  assert.equal(found['failover_priority'], undefined)
  const away = statusOf({ view: null, failsafeTopology: { n1: 'u' } })
  assert.equal(samples(away, NOT_ASKED)['failsafe_member'], '1')
})

test("21.21 quotes, backslashes and line breaks in a label's value are escaped", () => {
  const shown = text(statusOf({ name: 'a"b\\c\nd' }), NOT_ASKED)
  assert.match(shown, /^patroni_primary\{scope="demo",name="a\\"b\\\\c\\nd"\} 1$/m)
})
