// Defines the Prometheus metrics of `GET /metrics`, and prints them.

import { INSTANCE_STATES } from '../../cluster/instance.ts'
import { failoverPriority } from '../../cluster/keys/tags.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { needsAction } from '../../cluster/reports/member-problem.ts'
import { writeStall } from '../../cluster/reports/progress.ts'
import { hasPassed, type RehearsedLogin } from '../../cluster/reports/rehearsal.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { isObject } from '../../cluster/text/json.ts'
import { epochMs, parseTimestamp } from '../../cluster/text/timestamp.ts'
import type { DivergedWal } from '../../cluster/wal/diverged-wal.ts'
import type { WindowInterval } from '../../cluster/wal/recovery-window.ts'
import type { MemberStatus } from '../../ports/control.ts'
import type { DiskSpace } from '../../ports/insight.ts'
import { type OtherSiteReport, SITE_FAULTS } from '../../ports/other-site.ts'
import { isRestartPending, type MemberSnapshot, receivedLocation, walHeldFor } from './snapshot.ts'

/** The input of the metrics. The agent has all of it already, so a scrape causes no additional query on the server. */
interface Facts extends MemberSnapshot, MetricsContext {}

/** The metrics need these facts besides the member's own state. */
export interface MetricsContext {
  readonly disks: readonly DiskSpace[]
  /** When each file's certificate expires, in milliseconds since 1970. */
  readonly certificates?: ReadonlyMap<string, number> | undefined
  /** The results of this member's trial replication logins to each possible leader. */
  readonly logins?: readonly RehearsedLogin[] | undefined
  /** How many members could take over from this one now. It is `null` if this member does not lead, is alone, or has not asked them yet. */
  readonly successors: number | null
  readonly isNoFailoverAccepted?: boolean
  /** For each other member, whether its agent has stopped answering. Only the leader reports this. */
  readonly silences?: ReadonlyMap<string, boolean> | undefined
  /** The time until the leader's lease ends, or `null` if this member does not lead. */
  readonly leaseLeftMs: number | null
  readonly warmRatio?: number | null | undefined
  /** What the leader has learnt of `partner_site`. A `lag` is exact only if its `bound` is `null`; otherwise it is a lower or upper bound. */
  readonly otherSite?: OtherSiteReport | null | undefined
}

type Value = number | string | boolean
/** A metric with several values tells them apart by one more label. */
interface Sample {
  readonly label: readonly [name: string, value: string]
  readonly value: Value
}

interface Metric {
  readonly name: string
  readonly type: 'gauge' | 'counter'
  readonly help: string
  /** With `null` or an empty list, the metric is left out. */
  readonly value: (facts: Facts) => Value | null | readonly Sample[]
}

/** The legend that is printed after the help of `patroni_postgres_state`. */
export const STATE_VALUES =
  '# Values: 0=initdb, 1=initdb_failed, 2=custom_bootstrap, 3=custom_bootstrap_failed, 4=creating_replica, 5=running, 6=starting, 7=bootstrap_starting, 8=start_failed, 9=restarting, 10=restart_failed, 11=stopping, 12=stopped, 13=stop_failed, 14=crashed'

export function gauge(name: string, help: string, value: Metric['value']): Metric {
  return { name, type: 'gauge', help, value }
}

/** The gauge has one sample for each report of diverged WAL that the member still keeps. */
function divergedGauge(name: string, help: string, value: (report: DivergedWal) => Value): Metric {
  return gauge(name, help, ({ status }) =>
    (status.divergedWal ?? []).map((one) => ({ label: ['directory', one.directory], value: value(one) })),
  )
}

/** The gauge has one sample for each interval of the recovery window, the newest first. `ms` picks the interval's start or end. */
function windowGauge(name: string, help: string, ms: (interval: WindowInterval) => number | null): Metric {
  return gauge(name, help, ({ status }) =>
    (status.backups?.window?.intervals ?? []).toReversed().flatMap((interval, i): Sample[] => {
      const at = ms(interval)
      return at === null ? [] : [{ label: ['interval', String(i)], value: at / 1000 }]
    }),
  )
}

function counter(name: string, help: string, value: Metric['value']): Metric {
  return { name, type: 'counter', help, value }
}

/**
 * Patroni's metrics come first, with the names, order and types that dashboards know (spec rest-api.md 8). Matriarch's own follow where they
 * have a value.
 */
export const METRICS: readonly Metric[] = [
  gauge(
    'patroni_version',
    'The version that this agent reports, with two digits for each part, so that 4.1.4 is 040104.',
    ({ status }) => paddedVersion(status.version),
  ),
  gauge(
    'patroni_postgres_running',
    '1 while the state of PostgreSQL on this member is running.',
    (facts) => facts.state === 'running',
  ),
  gauge(
    'patroni_postmaster_start_time',
    'When the postmaster started, in Unix time; 0 if PostgreSQL does not answer.',
    (facts) => epochSeconds(facts.observation?.postmasterStartTime),
  ),
  gauge(
    'patroni_primary',
    '1 while PostgreSQL on this member is a primary. It does not tell who holds the leader lock.',
    (facts) => facts.role === 'primary',
  ),
  counter('patroni_xlog_location', 'The WAL position of a primary, in bytes; 0 on a standby.', ({ observation }) =>
    observation && !observation.inRecovery ? observation.primaryLsn : 0,
  ),
  gauge(
    'patroni_standby_leader',
    '1 while this member leads a standby cluster.',
    (facts) => facts.role === 'standby_leader',
  ),
  gauge('patroni_replica', '1 while the role of this member is replica.', (facts) => facts.role === 'replica'),
  gauge(
    'patroni_sync_standby',
    '1 while the sync key names this replica as a synchronous standby.',
    (facts) => facts.syncRole === 'sync_standby',
  ),
  gauge(
    'patroni_quorum_standby',
    '1 while the sync key names this replica as a standby in quorum mode.',
    (facts) => facts.syncRole === 'quorum_standby',
  ),
  counter(
    'patroni_xlog_received_location',
    'The WAL position that a standby has received, in bytes; 0 on a primary.',
    ({ observation }) => (observation?.inRecovery ? receivedLocation(observation) : 0),
  ),
  counter(
    'patroni_xlog_replayed_location',
    'The WAL position that a standby has replayed, in bytes; 0 on a primary.',
    ({ observation }) => (observation?.inRecovery ? observation.replayedLsn : 0),
  ),
  gauge(
    'patroni_xlog_replayed_timestamp',
    'The commit time of the last transaction that a standby has replayed, in Unix time; 0 if there is none.',
    ({ observation }) => epochSeconds(observation?.inRecovery ? observation.replayedAt : null),
  ),
  gauge(
    'patroni_xlog_paused',
    '1 while WAL replay is paused on this standby.',
    ({ observation }) => observation?.inRecovery === true && observation.replayPaused,
  ),
  gauge('patroni_postgres_streaming', '1 while the WAL receiver of this standby streams.', (facts) =>
    facts.observation ? facts.replicationState === 'streaming' : null,
  ),
  gauge(
    'patroni_postgres_in_archive_recovery',
    '1 while this standby does not stream and has a restore_command.',
    (facts) => (facts.observation ? facts.replicationState === 'in archive recovery' : null),
  ),
  gauge(
    'patroni_postgres_server_version',
    'The server_version_num of PostgreSQL, such as 170004; 0 if it does not answer.',
    ({ observation, status }) => (observation ? status.serverVersion : 0),
  ),
  gauge(
    'patroni_cluster_unlocked',
    '1 while this member knows of no holder of the leader lock.',
    ({ status }) => !status.view || lockOwner(status.view) === null,
  ),
  gauge(
    'patroni_failsafe_mode_is_active',
    '1 while this member relies on failsafe mode instead of the DCS.',
    ({ status }) => status.failsafeActive,
  ),
  gauge(
    'patroni_failsafe_mode_enabled',
    '1 while failsafe_mode is on in the dynamic configuration.',
    ({ status }) => status.settings.failsafeMode,
  ),
  gauge('patroni_failsafe_member', '1 while the failsafe key names this member.', ({ status }) =>
    isFailsafeMember(status),
  ),
  gauge('patroni_postgres_timeline', 'The timeline that PostgreSQL is on; 0 if that is unknown.', (facts) =>
    facts.observation
      ? facts.observation.inRecovery
        ? (facts.status.localTimeline ?? 0)
        : facts.observation.timeline
      : 0,
  ),
  gauge(
    'patroni_dcs_last_seen',
    'When the DCS last answered this agent, in Unix time.',
    ({ status }) => status.dcsLastSeen,
  ),
  gauge('patroni_pending_restart', '1 while a change waits for a restart of PostgreSQL on this member.', ({ status }) =>
    isRestartPending(status),
  ),
  gauge(
    'patroni_is_paused',
    '1 while the cluster is paused, so that there is no automatic failover.',
    ({ status }) => status.settings.paused,
  ),
  gauge(
    'patroni_postgres_state',
    'The state of PostgreSQL as a number, such as 5 for running; -1 if it is unknown.',
    ({ state }) => (state === 'unknown' ? -1 : INSTANCE_STATES.indexOf(state)),
  ),
  gauge('patroni_failover_priority', 'The failover_priority tag of this member; 0 with nofailover.', ({ status }) =>
    failoverPriority(status.configuredTags),
  ),
  gauge('matriarch_archive_failing', '1 while WAL does not reach the archive.', ({ status }) =>
    status.archiving ? status.archiving.state !== 'working' : null,
  ),
  gauge(
    'matriarch_archive_waiting_files',
    'WAL files that wait to be archived.',
    ({ status }) => status.archiving?.waitingFiles ?? null,
  ),
  gauge(
    'matriarch_backup_age_seconds',
    'Seconds since the last backup was finished.',
    ({ status }) => status.backups?.ageSeconds ?? null,
  ),
  gauge(
    'matriarch_full_backup_age_seconds',
    'Seconds since the last full backup was finished.',
    ({ status }) => status.backups?.fullAgeSeconds ?? null,
  ),
  gauge(
    'matriarch_test_restore_age_seconds',
    'Seconds since a backup was last restored and found good.',
    ({ status }) => status.backups?.testAgeSeconds ?? null,
  ),
  windowGauge(
    'matriarch_recovery_window_start_timestamp_seconds',
    'Start of each interval that PITR can reach; interval 0 is the newest.',
    ({ fromMs }) => fromMs,
  ),
  windowGauge(
    'matriarch_recovery_window_end_timestamp_seconds',
    'End of each such interval. One that still grows has none.',
    ({ untilMs }) => untilMs,
  ),
  gauge(
    'matriarch_recovery_window_open',
    '1 while a backup and unbroken WAL lead to the present; 0 if they do not, or if that is unknown.',
    ({ status }) => (status.backups?.window ? status.backups.window.intervals.at(-1)?.isOpen === true : null),
  ),
  gauge('matriarch_recovery_window_gaps', 'Gaps in the WAL archive since the oldest backup.', ({ status }) =>
    // `unknown` is the reason why the window could not be determined.
    status.backups?.window?.unknown === null ? status.backups.window.gaps.length : null,
  ),
  counter(
    'matriarch_backup_failures_total',
    'Attempts to back up or to restore that failed since this agent started.',
    ({ status }) => status.backups?.failures ?? null,
  ),
  gauge('matriarch_stall_seconds', 'For how long this server has been stalled, for each cause.', ({ status }) =>
    (status.progress?.stalls ?? []).map(({ cause, forMs }) => ({ label: ['cause', cause], value: forMs / 1000 })),
  ),
  gauge('matriarch_writes_stalled', '1 while a stall keeps clients of this leader from committing.', ({ status }) =>
    status.holdsLock && status.progress ? writeStall(status.progress) !== null : null,
  ),
  gauge('matriarch_problem', '1 for each problem of this member that needs manual action.', ({ status }) =>
    (status.problems ?? []).filter(needsAction).map(({ code }) => ({ label: ['code', code], value: 1 })),
  ),
  gauge(
    'matriarch_synchronous_standbys',
    'Standbys that have every acknowledged commit, as the leader of a synchronous cluster sees it.',
    ({ status }) => synchronousStandbys(status),
  ),
  gauge('matriarch_disk_free_bytes', 'Free space on the disk of the data, the WAL or the Raft log.', ({ disks }) =>
    disks.map(({ of, freeBytes }) => ({ label: ['of', of], value: freeBytes })),
  ),
  gauge('matriarch_disk_size_bytes', 'Size of the disk of the data, the WAL or the Raft log.', ({ disks }) =>
    disks.map(({ of, totalBytes }) => ({ label: ['of', of], value: totalBytes })),
  ),
  gauge(
    'matriarch_successors',
    'Members that could take over if this leader were lost now, by the rules of the election, strict mode and the quorum of the built-in Raft or of etcd.',
    ({ successors }) => successors,
  ),
  gauge(
    'matriarch_no_failover_accepted',
    '1 if this leader has a fit replica, the cluster is too small for a failover, and expect_redundancy is false.',
    ({ successors, isNoFailoverAccepted }) => (successors === null ? null : Number(isNoFailoverAccepted ?? false)),
  ),
  gauge(
    'matriarch_member_silent',
    'On the leader, for each other member: 1 while its agent does not answer, and 0 while it does. An absent Raft voter without a name has its address.',
    ({ silences = new Map() }) => [...silences].map(([name, value]) => ({ label: ['peer', name], value })),
  ),
  gauge(
    'matriarch_replication_login',
    'The last rehearsed replication login of this member to each possible leader: 1 passed, 0 refused, -1 unknown.',
    ({ logins = [] }) =>
      logins.map((one) => ({
        label: ['peer', one.member],
        value: hasPassed(one) ? 1 : one.outcome === 'refused' ? 0 : -1,
      })),
  ),
  gauge('matriarch_replication_login_age_seconds', 'Seconds since that login was tried.', ({ logins = [] }) =>
    logins.flatMap(({ member, ageMs }) =>
      ageMs === null ? [] : [{ label: ['peer', member] as const, value: Math.round(ageMs) / 1000 }],
    ),
  ),
  gauge(
    'matriarch_lease_left_seconds',
    'For how long this leader may take writes without another renewal of the leader lock.',
    ({ leaseLeftMs }) => leaseLeftMs && leaseLeftMs / 1000,
  ),
  gauge(
    'matriarch_heartbeat_longest_silence_seconds',
    'The longest silence between the fast failover heartbeats of this leader in the last 24 hours.',
    ({ status }) => status.silences?.longest_seconds[0] ?? null,
  ),
  gauge(
    'matriarch_fast_failover_smallest_safe_timeout_seconds',
    'The smallest fast_failover_timeout that this silence would not have disturbed.',
    ({ status }) => status.silences?.smallest_safe_timeout ?? null,
  ),
  gauge(
    'matriarch_standby_wal_age_seconds',
    'Seconds since this standby leader last streamed or got new WAL; 0 while it streams. The source is stream, or archive if it has no other.',
    ({ role, observation, status }) => {
      const [source, ms] = [status.settings.standbyCluster, observation?.withoutWalMs]
      if (role !== 'standby_leader' || !source || ms === undefined) return null
      return [{ label: ['source', (source.host ?? source.port) === null ? 'archive' : 'stream'], value: ms / 1000 }]
    },
  ),
  gauge(
    'matriarch_other_site_problem',
    'On a leader with partner_site, 1 while status warns of this cause: silent, unasked, no_primary, no_wal, other_data or two_primaries.',
    ({ otherSite: site }) =>
      site
        ? SITE_FAULTS.map((cause) => ({
            label: ['cause', cause],
            value: site.fault?.cause === cause && site.fault.isLasting,
          }))
        : null,
  ),
  gauge(
    'matriarch_standby_site_lag_bytes',
    'On the leader of either site, the WAL that the standby site has not received. It is left out while the other site gives no position.',
    ({ otherSite }) => (otherSite?.lag?.bound === null ? otherSite.lag.bytes : null),
  ),
  gauge(
    'matriarch_standby_site_lag_seconds',
    'The age of the oldest of that WAL, to about 3 s; 0 beside an idle primary.',
    ({ otherSite }) => (otherSite?.lag?.bound === null && otherSite.lag.ms !== null ? otherSite.lag.ms / 1000 : null),
  ),
  gauge(
    'matriarch_warm_ratio',
    'Share of the hot blocks of the primary that this standby has read into its page cache, from 0 to 1.',
    ({ warmRatio }) => warmRatio ?? null,
  ),
  counter(
    'matriarch_cycles_total',
    'HA cycles of this agent since it started.',
    ({ status }) => status.cycles?.cycles ?? null,
  ),
  counter('matriarch_cycle_seconds_total', 'How long these cycles took together.', ({ status }) =>
    status.cycles ? status.cycles.tookMs / 1000 : null,
  ),
  divergedGauge(
    'matriarch_diverged_commits',
    'Commits of this member that are missing on the leader.',
    (one) => one.commits,
  ),
  divergedGauge('matriarch_diverged_wal_bytes', 'Diverged WAL that this member has saved.', (one) => one.saved_bytes),
  divergedGauge(
    'matriarch_diverged_wal_incomplete',
    '1 if diverged WAL could not be read or saved in full.',
    (one) => one.read_error !== null || one.save_error !== null,
  ),
  divergedGauge('matriarch_diverged_wal_timestamp_seconds', 'When the diverged WAL was found, in Unix time.', (one) =>
    Math.floor(one.found_at / 1000),
  ),
  gauge(
    'matriarch_certificate_expiry_timestamp_seconds',
    'When a certificate of this member, or a CA that it trusts, expires, in Unix time.',
    ({ certificates = [] }) => [...certificates].map(([file, ms]) => ({ label: ['file', file], value: ms / 1000 })),
  ),
  gauge('matriarch_slot_held_bytes', 'WAL that this server keeps for a replication slot.', ({ observation }) =>
    (observation?.slots ?? []).flatMap((slot) => {
      const held = observation && walHeldFor(observation, slot)
      return held === null ? [] : [{ label: ['slot', slot.name] as const, value: held }]
    }),
  ),
]

/** The metrics of an agent that waits for its Raft group. It has not inspected its server, so it reports no role, and only the problem `code`. */
export function waitingMetrics({ scope, name }: Pick<MemberStatus, 'scope' | 'name'>, code: string): string {
  const member = `scope="${escapeLabel(scope)}",name="${escapeLabel(name)}"`
  const samples: Readonly<Record<string, string>> = {
    patroni_primary: `{${member}} 0`,
    patroni_standby_leader: `{${member}} 0`,
    patroni_replica: `{${member}} 0`,
    matriarch_problem: `{${member},code="${code}"} 1`,
  }
  return METRICS.filter((one) => one.name in samples)
    .map((one) => `# HELP ${one.name} ${one.help}\n# TYPE ${one.name} ${one.type}\n${one.name}${samples[one.name]}\n`)
    .join('')
}

/** The body of `GET /metrics`, in the text format of Prometheus. */
export function metricsText(
  snapshot: MemberSnapshot,
  context: MetricsContext,
  metrics: readonly Metric[] = METRICS,
): string {
  const member = `scope="${escapeLabel(snapshot.status.scope)}",name="${escapeLabel(snapshot.status.name)}"`
  const facts = { ...snapshot, ...context }
  return metrics
    .map(({ name, type, help, value }) => {
      const found = value(facts)
      if (found === null) return ''
      const lines =
        typeof found === 'object'
          ? found.map(
              (one) => `${name}{${member},${one.label[0]}="${escapeLabel(one.label[1])}"} ${sampleValue(one.value)}\n`,
            )
          : [`${name}{${member}} ${sampleValue(found)}\n`]
      if (lines.length === 0) return ''
      const values = name === 'patroni_postgres_state' ? `${STATE_VALUES}\n` : ''
      return `# HELP ${name} ${help}\n${values}# TYPE ${name} ${type}\n${lines.join('')}`
    })
    .join('')
}

function sampleValue(value: Value): number | string {
  return typeof value === 'boolean' ? Number(value) : value
}

/** The number of standbys in the `sync` key, or `null` unless this member leads in a synchronous mode. */
function synchronousStandbys({ name, holdsLock, settings, view }: MemberStatus): number | null {
  if (!holdsLock || !view || syncMode(settings) === 'off') return null
  return view.sync.leader === null ? 0 : view.sync.voters.filter((voter) => voter !== name).length
}

function escapeLabel(value: string): string {
  return value.replace(/[\\"\n]/g, (c) => (c === '\n' ? '\\n' : `\\${c}`))
}

function paddedVersion(version: string): string {
  return version
    .split('.')
    .map((part) => part.padStart(2, '0'))
    .join('')
}

function epochSeconds(text: string | null | undefined): number {
  const at = text ? parseTimestamp(text) : null
  return ((at && epochMs(at)) ?? 0) / 1000
}

/** The value of the `failsafe` key, which maps members to their REST URLs. The value last read is preferred, because it outlasts a DCS outage. */
export function failsafeTopology(status: MemberStatus): MemberStatus['failsafeTopology'] {
  return status.failsafeTopology === undefined ? (status.view?.failsafe?.document ?? null) : status.failsafeTopology
}

function isFailsafeMember(status: MemberStatus): boolean {
  const topology = failsafeTopology(status)
  return isObject(topology) && Object.hasOwn(topology, status.name)
}
