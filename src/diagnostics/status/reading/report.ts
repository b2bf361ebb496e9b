import { type FastFailoverState, parseFastFailoverState } from '../../../cluster/keys/peer-lease.ts'
import { type MemberProblem, parseProblems } from '../../../cluster/reports/member-problem.ts'
import { type ProgressVerdict, parseProgress } from '../../../cluster/reports/progress.ts'
import type { SilenceReport } from '../../../cluster/silences.ts'
import type { Json, JsonObject } from '../../../cluster/text/json.ts'
import { printServerVersion } from '../../../cluster/text/quantities.ts'
import * as s from '../../../cluster/text/schema.ts'
import { textForm } from '../../../cluster/text/values.ts'
import type { CommitSettings } from '../../../ports/postgres-sql.ts'
import type { DatabaseState } from './database.ts'
import { DashboardPart, MemberDocument } from './member-document.ts'

type Converted = 'stuckMs' | 'stuckOn' | 'fastFailover' | 'commitSettings' | 'backups' | 'sizeBytes' | 'archive'

/** What `status` knows from one member's own answer. For Patroni, the fields of `DashboardPart` have their fallbacks. */
export interface MemberReport extends Omit<DashboardPart, Converted> {
  /** The version that its agent reports. */
  readonly version: string | null
  /** The agent serves the dashboard. */
  readonly hasPage: boolean
  readonly role: string
  readonly state: string
  /** `null` if PostgreSQL did not answer the agent. */
  readonly inRecovery: boolean | null
  /** For how long no commit has completed, and what the commits wait for. */
  readonly stuck: { readonly forMs: number; readonly on: 'disk' | 'standby' } | null
  /** The stalls that its agent has detected. */
  readonly progress: ProgressVerdict
  /** The longest gaps between the leader's fast-failover heartbeats. */
  readonly silences: SilenceReport | null
  /** The state of fast failover as the leader reports it. `state` is `null` if the setting is off. */
  readonly fastFailover: { readonly state: FastFailoverState | null; readonly configuredMs: number | null } | null
  /** A standby that can confirm commits is connected to it. */
  readonly hasSyncStandby: boolean
  /** `sync_state` of pg_stat_replication, by application name. */
  readonly standbys: readonly { readonly name: string; readonly syncState: string }[]
  /** `null` for Patroni and in an asynchronous cluster. */
  readonly commitSettings: CommitSettings | null
  /** Its `recovery_min_apply_delay`. Only members in a synchronous mode report this. */
  readonly applyDelayMs: number | null
  readonly timeline: number | null
  /** The end of a primary's WAL, or of the WAL that a standby has received. */
  readonly lsn: number | null
  /** The end of a standby's WAL, known once it has read or replayed all of it. After a start, replay and `lsn` may still be before it. */
  readonly walEnd: number | null
  readonly replayedLsn: number | null
  readonly replayPaused: boolean
  readonly isStreaming: boolean
  readonly failsafeActive: boolean
  readonly watchdogFailed: boolean
  readonly problems: readonly MemberProblem[]
  /** `max_connections: 100 -> 200` */
  readonly pendingRestart: readonly string[]
  /** The names in `pendingRestart`: parameters, `server_version` and `libraries`. */
  readonly pendingNames: readonly string[]
  readonly scheduledRestart: string | null
  /** Only a leader that has read the backup repository reports this. `lastMsAgo` is `null` without a usable backup. */
  readonly backups: { readonly lastMsAgo: number | null } | null
  readonly database: DatabaseState
}

/** @returns `null` where the document is not about a member */
export function readReport(json: Json | undefined): MemberReport | null {
  const status = s.read(MemberDocument, json)
  if (!status) return null
  const dashboard = s.readFields(DashboardPart, status.dashboard)
  const { stuckMs, stuckOn, fastFailover, commitSettings, backups, sizeBytes, archive, ...unconverted } = dashboard
  const wal = status.wal ?? status.xlog
  const progress = parseProgress(status.progress)
  // The stall that the HA cycle reports is preferred to `stuckMs`, because it counts from the fault.
  const commitStall = progress.stalls.find(({ cause }) => cause === 'commits_wait')
  const stuckForMs = commitStall?.forMs ?? stuckMs
  return {
    ...unconverted,
    version: status.patroni?.version ?? null,
    hasPage: status.dashboard !== null,
    role: status.role,
    state: status.state,
    inRecovery: wal && wal.location === null,
    stuck: stuckForMs === null ? null : { forMs: stuckForMs, on: commitStall ? 'standby' : stuckOn },
    progress,
    silences: status.heartbeatSilences,
    fastFailover: fastFailover === undefined ? null : fastFailoverOf(fastFailover),
    hasSyncStandby: status.replication.some(({ syncState }) => syncState !== 'async'),
    standbys: status.replication.flatMap(({ applicationName: name, state, syncState }) =>
      name === null || state === 'backup' ? [] : { name, syncState },
    ),
    commitSettings: commitSettings?.fsync == null ? null : { ...commitSettings, fsync: commitSettings.fsync },
    applyDelayMs: commitSettings?.applyDelayMs ?? null,
    timeline: status.timeline,
    lsn: wal && (wal.location ?? highest(wal.receivedLocation, wal.replayedLocation)),
    walEnd: status.vote?.walEnd ?? null,
    replayedLsn: wal?.replayedLocation ?? null,
    replayPaused: wal?.paused ?? false,
    isStreaming: status.replicationState === 'streaming',
    action: dashboard.action ?? (status.clone && copyProgressText(status.clone.doneBytes, status.clone.totalBytes)),
    failsafeActive: status.failsafeModeIsActive,
    watchdogFailed: status.watchdogFailed,
    problems: [
      ...parseProblems(status.problems),
      ...parseProblems([{ code: 'setting_ignored', text: status.ignoredSettings }]),
    ],
    pendingRestart: Object.entries(status.pendingRestartReason).map(([name, change]) => changeText(name, change)),
    pendingNames: Object.keys(status.pendingRestartReason),
    scheduledRestart: status.scheduledRestart?.schedule ?? null,
    backups: backups && { lastMsAgo: backups.ageSeconds === null ? null : backups.ageSeconds * 1000 },
    database: { version: status.serverVersion ? printServerVersion(status.serverVersion) : null, sizeBytes, archive },
  }
}

const ConfiguredTimeout = s.lazy(() => s.snakeCase({ configuredMs: s.orNull(s.finite) }))

function fastFailoverOf(reported: Json): MemberReport['fastFailover'] {
  return { state: parseFastFailoverState(reported), ...s.readFields(ConfiguredTimeout, reported) }
}

function changeText(name: string, { old_value: before, new_value: after }: JsonObject): string {
  // An adopted server waits for a restart to read another configuration file, not to change one setting.
  if (name === 'config_file') return `config_file: until then it reads ${textForm(before)}`
  return `${name}: ${textForm(before)} -> ${textForm(after)}`
}

function highest(a: number | null, b: number | null): number | null {
  return a === null ? b : Math.max(a, b ?? 0)
}

function copyProgressText(doneBytes: number, totalBytes: number | null): string {
  const share =
    totalBytes === null || totalBytes <= 0 ? '' : `, ${Math.min(99, Math.floor((doneBytes / totalBytes) * 100))} %`
  return `copying the data${share}`
}
