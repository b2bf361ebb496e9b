import { type FastFailoverState, parseFastFailoverState } from '../../../cluster/keys/peer-lease.ts'
import { type MemberProblem, parseProblems } from '../../../cluster/reports/member-problem.ts'
import { type ProgressVerdict, parseProgress } from '../../../cluster/reports/progress.ts'
import { parseLogins, type RehearsedLogin } from '../../../cluster/reports/rehearsal.ts'
import { parseVote } from '../../../cluster/reports/vote.ts'
import { parseWorkProgress, type RunningWork } from '../../../cluster/reports/work-progress.ts'
import { parseSilenceReport, type SilenceReport } from '../../../cluster/silences.ts'
import type { Json } from '../../../cluster/text/json.ts'
import { printServerVersion } from '../../../cluster/text/quantities.ts'
import { textForm } from '../../../cluster/text/values.ts'
import { type DivergedWal, parseDivergedWalList } from '../../../cluster/wal/diverged-wal.ts'
import { parseWindow, type RecoveryWindow } from '../../../cluster/wal/recovery-window.ts'
import type { UnreachedPort } from '../../../ports/insight.ts'
import type { OtherSiteReport } from '../../../ports/other-site.ts'
import type { StreamError } from '../../../ports/postgres-probes.ts'
import type { CommitSettings } from '../../../ports/postgres-sql.ts'
import type { Warmth } from '../../../ports/warming.ts'
import { readOtherSiteReport } from '../sites/other-site-report.ts'
import { archiveStateOf, type DatabaseState } from './database.ts'
import { Fields } from './fields.ts'
import { type ReportedWait, readWait } from './waits.ts'

/**
 * A member's own status, from `GET /patroni`. A Matriarch agent adds the part `dashboard` in `GET /dashboard/member`. Positions and sizes
 * are in bytes.
 */
export interface MemberReport {
  /** The version that its agent reports. */
  readonly version: string | null
  /** The agent serves the dashboard. */
  readonly hasPage: boolean
  readonly role: string
  readonly state: string
  /** `null` if PostgreSQL did not answer the agent. */
  readonly inRecovery: boolean | null
  /** Whether its lease is valid by its own clock. It is `null` if the agent does not report that. */
  readonly holdsLock: boolean | null
  /** The rest of its lease on the leader lock. */
  readonly leaseLeftMs: number | null
  /** The time since its agent last read the DCS. */
  readonly storeHeardMsAgo: number | null
  /** The agent's probe of the DCS gets no answer. The probe runs every second while a user is watching the cluster's status. */
  readonly isStoreSilent: boolean
  /** For how long no commit has completed, and what the commits wait for. */
  readonly stuck: { readonly forMs: number; readonly on: 'disk' | 'standby' } | null
  /** The stalls that its agent has detected. */
  readonly progress: ProgressVerdict
  /** The longest gaps between the leader's fast-failover heartbeats. */
  readonly silences?: SilenceReport | null
  /** The state of fast failover as the leader reports it. `state` is `null` if the setting is off. Releases up to 5.2 do not send this. */
  readonly fastFailover?: { readonly state: FastFailoverState | null; readonly configuredMs: number | null } | null
  /** A standby that can confirm commits is connected to it. */
  readonly hasSyncStandby: boolean
  /** `sync_state` of pg_stat_replication, by application name. */
  readonly standbys: readonly { readonly name: string; readonly syncState: string }[]
  /** `null` for Patroni, for an older release and in an asynchronous cluster, which do not report these settings. */
  readonly commitSettings: CommitSettings | null
  /** Long operations in progress, such as a backup or a copy. */
  readonly work: readonly RunningWork[]
  /** Its postmaster was stopped by a signal. */
  readonly isSuspended: boolean
  /** The cluster takes no clients, because the other cluster of a logical upgrade serves them. */
  readonly isClosed: boolean
  readonly timeline: number | null
  /** The end of a primary's WAL, or of the WAL that a standby has received. */
  readonly lsn: number | null
  /** The end of a standby's WAL, known once it has read or replayed all of it. After a start, replay and `lsn` may still be before it. */
  readonly provenLsn?: number | null
  readonly replayedLsn: number | null
  readonly replayPaused: boolean
  /** Replay waits for `recovery_min_apply_delay`. */
  readonly replayDelayed: boolean
  /** For how long it has had neither a stream nor new WAL. Only members of a standby cluster report this. */
  readonly withoutWalMs?: number | null
  /** Its `recovery_min_apply_delay`. Only members in a synchronous mode report this. */
  readonly applyDelayMs?: number | null
  /** The ports of other members that it cannot reach. */
  readonly unreached?: readonly UnreachedPort[]
  /** Its rehearsed replication logins. Patroni and releases up to 5.4 send none. */
  readonly logins?: readonly RehearsedLogin[] | null
  /** It has not checked its libraries and collation versions since its agent started. */
  readonly isCheckupPending: boolean
  /** Its agent was told to end, and still answers while the poolers pause their clients. */
  readonly isAgentStopping: boolean
  /** What its HA cycle is waiting for. */
  readonly wait: ReportedWait | null
  readonly isStreaming: boolean
  /** The address from which it gets WAL. */
  readonly upstream: string | null
  /** The agent's current long action, such as a copy. */
  readonly action: string | null
  readonly failsafeActive: boolean
  readonly watchdogFailed: boolean
  readonly problems: readonly MemberProblem[]
  /** `max_connections: 100 -> 200` */
  readonly pendingRestart: readonly string[]
  /** The names in `pendingRestart`: parameters, `server_version` and `libraries`. */
  readonly pendingNames: readonly string[]
  readonly scheduledRestart: string | null
  readonly slots: readonly SlotReport[]
  readonly disks: readonly DiskReport[]
  readonly divergedWal: readonly DivergedWal[]
  /** Only a leader that has checked the backup repository reports this. */
  readonly recoveryWindow: RecoveryWindow | null
  /** Only a leader that has read the backup repository reports this. `lastMsAgo` is `null` without a usable backup. */
  readonly backups: { readonly lastMsAgo: number | null } | null
  /** The routers that are connected to it, or `null` if it does not report them. */
  readonly routers: readonly string[] | null
  /** `null` if the member does not warm its cache. */
  readonly warmth: Warmth | null
  /** Only the leader of a cluster with `partner_site` reports this. */
  readonly otherSite?: OtherSiteReport | null
  /** The file that the logging collector of its PostgreSQL writes. Releases up to 5.4 do not send this. */
  readonly serverLog?: string | null
  /** What its log says about a missing stream. Only a standby that does not stream sends this, and none up to release 5.5. */
  readonly streamError?: StreamError | null
  /** Releases up to 5.5 send only the version. */
  readonly database?: DatabaseState
  /** Its round trips to the other members, in milliseconds. Releases up to 5.4 do not send them. */
  readonly roundTrips?: ReadonlyMap<string, number>
  /** Its clock, in milliseconds since 1970. */
  readonly wallMs: number | null
}

export interface SlotReport {
  readonly name: string
  readonly isActive: boolean
  /** The WAL that the server retains for the slot. */
  readonly heldBytes: number | null
  /** `reserved`, `extended`, `unreserved` or `lost`. It is `null` before PostgreSQL 13. */
  readonly walStatus: string | null
}

export interface DiskReport {
  /** What the disk holds. */
  readonly of: string
  readonly freeBytes: number
  readonly totalBytes: number
  /** The time until the disk is full at the current rate, or `null` if that is not soon. */
  readonly fullInMs: number | null
  /** The WAL that is filling the disk, and what retains that WAL. */
  readonly retained?: { readonly by: string; readonly bytes: number }
  /** The space that is used outside the data directory. It is measured only while the disk is nearly full. */
  readonly otherBytes?: number
}

/** @returns `null` where the document is not about a member */
export function readReport(document: Json | undefined): MemberReport | null {
  const root = new Fields(document)
  const state = root.text('state')
  if (state === null) return null
  const wal = root.in(root.has('wal') ? 'wal' : 'xlog')
  const dashboard = root.in('dashboard')
  // Only a primary reports `location`. A standby reports its received and replayed locations, and a server that does not answer has no such section.
  const location = wal.number('location')
  const progress = parseProgress(root.json('progress'))
  const clone = root.in('clone')
  const serverVersion = root.number('server_version')
  const backupAge = dashboard.in('backups').number('age_seconds')
  return {
    version: root.in('patroni').text('version'),
    hasPage: root.has('dashboard'),
    role: root.text('role') ?? 'unknown',
    state,
    inRecovery: root.has('wal') || root.has('xlog') ? location === null : null,
    holdsLock: dashboard.optionalFlag('holds_lock'),
    leaseLeftMs: dashboard.number('lease_left_ms'),
    storeHeardMsAgo: dashboard.number('store_heard_ms_ago'),
    isStoreSilent: dashboard.flag('store_silent'),
    stuck: stuckOf(dashboard, progress),
    progress,
    silences: parseSilenceReport(root.json('heartbeat_silences')),
    fastFailover: fastFailoverOf(dashboard),
    hasSyncStandby: root.list('replication', (sender) => sender.text('sync_state')).some((one) => one !== 'async'),
    standbys: root.list('replication', (sender) => {
      const [name, syncState] = [sender.text('application_name'), sender.text('sync_state')]
      return name === null || syncState === null || sender.text('state') === 'backup' ? null : { name, syncState }
    }),
    commitSettings: commitSettingsOf(dashboard.in('commit_settings')),
    work: dashboard.list('work', (work) => {
      const [operation, progress] = [work.text('operation'), parseWorkProgress(work.whole)]
      return operation === null || progress === null ? null : { operation, ...progress }
    }),
    isSuspended: dashboard.flag('suspended'),
    isClosed: dashboard.flag('closed'),
    timeline: root.number('timeline'),
    lsn: location ?? highest(wal.number('received_location'), wal.number('replayed_location')),
    provenLsn: parseVote(root.json('vote'))?.walEnd ?? null,
    replayedLsn: wal.number('replayed_location'),
    replayPaused: wal.flag('paused'),
    replayDelayed: dashboard.flag('replay_delayed'),
    withoutWalMs: dashboard.number('without_wal_ms'),
    applyDelayMs: dashboard.in('commit_settings').number('apply_delay_ms'),
    unreached: dashboard.list('unreached_ports', (one) => {
      const [member, port] = [one.text('member'), one.text('port')]
      return member !== null && (port === 'rest' || port === 'postgres') ? { member, port } : null
    }),
    logins: parseLogins(dashboard.json('replication_logins')),
    isCheckupPending: dashboard.flag('checkup_pending'),
    wait: readWait(dashboard.in('wait')),
    isAgentStopping: dashboard.flag('agent_stopping'),
    isStreaming: root.text('replication_state') === 'streaming',
    upstream: dashboard.text('upstream'),
    action: dashboard.text('action') ?? copyProgressText(clone.number('done_bytes'), clone.number('total_bytes')),
    failsafeActive: root.flag('failsafe_mode_is_active'),
    watchdogFailed: root.flag('watchdog_failed'),
    problems: [
      ...parseProblems(root.json('problems')),
      ...parseProblems([{ code: 'setting_ignored', text: root.text('ignored_settings') }]),
    ],
    pendingRestart: Object.entries(root.object('pending_restart_reason')).map(([name]) => {
      const change = root.in('pending_restart_reason').object(name)
      // An adopted server waits for a restart to read another configuration file, not to change one setting.
      if (name === 'config_file') return `config_file: until then it reads ${textForm(change['old_value'])}`
      return `${name}: ${textForm(change['old_value'])} -> ${textForm(change['new_value'])}`
    }),
    pendingNames: Object.keys(root.object('pending_restart_reason')),
    scheduledRestart: root.in('scheduled_restart').text('schedule'),
    slots: dashboard.list('slots', (slot) => {
      const name = slot.text('name')
      if (name === null) return null
      const [heldBytes, walStatus] = [slot.number('held_bytes'), slot.text('wal_status')]
      return { name, isActive: slot.flag('active'), heldBytes, walStatus }
    }),
    disks: dashboard.list('disks', (disk) => {
      const [of, freeBytes, totalBytes] = [disk.text('of'), disk.number('free_bytes'), disk.number('total_bytes')]
      if (of === null || freeBytes === null || totalBytes === null) return null
      const [by, bytes] = [disk.text('retained_by'), disk.number('retained_bytes')]
      const retained = by === null || bytes === null ? {} : { retained: { by, bytes } }
      const otherBytes = disk.number('other_bytes')
      const others = otherBytes === null ? {} : { otherBytes }
      return { of, freeBytes, totalBytes, fullInMs: disk.number('full_in_ms'), ...retained, ...others }
    }),
    divergedWal: parseDivergedWalList(dashboard.json('diverged_wal')),
    recoveryWindow: parseWindow(dashboard.json('recovery_window')),
    backups: dashboard.has('backups') ? { lastMsAgo: backupAge === null ? null : backupAge * 1000 } : null,
    routers: Array.isArray(dashboard.json('routers')) ? dashboard.texts('routers') : null,
    warmth: dashboard.has('warmth')
      ? { ratio: dashboard.in('warmth').number('ratio'), obstacle: dashboard.in('warmth').text('obstacle') }
      : null,
    otherSite: readOtherSiteReport(dashboard.in('other_site')),
    serverLog: dashboard.text('server_log'),
    streamError: streamErrorOf(dashboard.in('stream_error')),
    database: {
      version: serverVersion ? printServerVersion(serverVersion) : null,
      sizeBytes: dashboard.number('size_bytes'),
      archive: archiveStateOf(dashboard.text('archive')),
    },
    roundTrips: new Map(
      Object.entries(dashboard.object('round_trips_ms')).flatMap(([name, ms]) =>
        typeof ms === 'number' && ms >= 0 ? [[name, ms]] : [],
      ),
    ),
    wallMs: dashboard.number('now'),
  }
}

/**
 * For how long commits have waited. The stall that the HA cycle reports is preferred, because it counts from the fault. `stuck_ms` counts only from
 * the first status request that saw the wait, but may show it a cycle earlier.
 */
function stuckOf(dashboard: Fields, { stalls }: ProgressVerdict): MemberReport['stuck'] {
  const stall = stalls.find(({ cause }) => cause === 'commits_wait')
  if (stall) return { forMs: stall.forMs, on: 'standby' }
  const forMs = dashboard.number('stuck_ms')
  return forMs === null ? null : { forMs, on: dashboard.text('stuck_on') === 'standby' ? 'standby' : 'disk' }
}

function streamErrorOf(fields: Fields): StreamError | null {
  const [text, reason] = [fields.text('text'), fields.text('reason')]
  if (text !== null) return { kind: 'logged', text }
  if (reason !== null) return { kind: 'unreadable', reason }
  return fields.text('kind') === 'none' ? { kind: 'none' } : null
}

function fastFailoverOf(dashboard: Fields): NonNullable<MemberReport['fastFailover']> | null {
  const reported = dashboard.json('fast_failover')
  if (reported === undefined) return null
  return {
    state: parseFastFailoverState(reported),
    configuredMs: dashboard.in('fast_failover').number('configured_ms'),
  }
}

function commitSettingsOf(fields: Fields): CommitSettings | null {
  const fsync = fields.optionalFlag('fsync')
  if (fsync === null) return null
  const standbyNames = fields.text('synchronous_standby_names') ?? ''
  const [library, standbyNamesSource] = [fields.in('commit_wait'), fields.text('standby_names_source')]
  const [overriddenBy, olderSessions] = [library.texts('overridden_by'), library.number('older_sessions') ?? 0]
  return {
    fsync,
    standbyNames,
    ...(standbyNamesSource ? { standbyNamesSource } : {}),
    localCommitSources: fields.texts('local_commit_sources'),
    ...(fields.has('commit_wait')
      ? { commitWait: { isLoaded: library.flag('loaded'), overriddenBy, olderSessions } }
      : {}),
  }
}

function highest(a: number | null, b: number | null): number | null {
  return a === null ? b : Math.max(a, b ?? 0)
}

function copyProgressText(doneBytes: number | null, totalBytes: number | null): string | null {
  if (doneBytes === null) return null
  const share =
    totalBytes === null || totalBytes <= 0 ? '' : `, ${Math.min(99, Math.floor((doneBytes / totalBytes) * 100))} %`
  return `copying the data${share}`
}
