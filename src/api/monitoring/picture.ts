/** Builds the JSON document that `GET /patroni` and the health checks return, from the agent's state and the last query of PostgreSQL. */
import { parseStandbyNames } from '../../cluster/connections/standby-names.ts'
import type { InstanceState, Role } from '../../cluster/instance.ts'
import { isVoter } from '../../cluster/keys/sync-state.ts'
import { publishedTags } from '../../cluster/keys/tags.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { problemsJson } from '../../cluster/reports/member-problem.ts'
import { printPartnerRecord } from '../../cluster/reports/partner-record.ts'
import { PROGRESSING, progressJson } from '../../cluster/reports/progress.ts'
import { printVote, voteOf } from '../../cluster/reports/vote.ts'
import { isSyncBarred, syncMode } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { parseTimestamp, printTimestamp } from '../../cluster/text/timestamp.ts'
import type { MemberStatus } from '../../ports/control.ts'
import type { Observation, SlotFact } from '../../ports/postgres-sql.ts'

/** The result of querying PostgreSQL for one answer. `not-asked` means that the member is in a state in which no server runs. */
export type ServerQueryResult =
  | { readonly kind: 'not-asked' }
  | { readonly kind: 'failed' }
  | { readonly kind: 'observed'; readonly observation: Observation }

export const NOT_ASKED: ServerQueryResult = { kind: 'not-asked' }
export const FAILED: ServerQueryResult = { kind: 'failed' }

/** A snapshot of this member, from which every answer about it is built (spec rest-api.md 5). */
export interface MemberSnapshot {
  readonly status: MemberStatus
  readonly state: InstanceState | 'unknown'
  readonly role: Role
  /** It is `null` if the server itself gave no data. */
  readonly observation: Observation | null
  readonly replicationState: 'streaming' | 'in archive recovery' | null
  /** The role that the `sync` key gives this standby, or `null` if it gives none. */
  readonly standby: 'sync_standby' | 'quorum_standby' | null
}

/** Tells whether a server in this state can answer at all (spec rest-api.md 1.3). */
export function isWorthAsking(state: InstanceState): boolean {
  return state === 'running' || state === 'restarting' || state === 'starting'
}

export function takeMemberSnapshot(status: MemberStatus, query: ServerQueryResult): MemberSnapshot {
  if (query.kind !== 'observed') {
    const state = query.kind === 'failed' && status.state === 'running' ? 'unknown' : status.state
    return { status, state, role: status.role, observation: null, replicationState: null, standby: null }
  }
  const { observation } = query
  const seen: Role = observation.inRecovery ? 'replica' : 'primary'
  // In a standby cluster the leader is in recovery too, so only the agent knows whether this member is the standby leader.
  const role = seen === 'replica' && status.settings.standbyCluster ? status.role : seen
  return {
    status,
    state: status.state,
    role,
    observation,
    replicationState: replicationState(observation),
    standby: role === 'replica' ? standbyKind(status) : null,
  }
}

function replicationState({ inRecovery, walReceiver, hasRestoreCommand }: Observation) {
  if (!inRecovery) return null
  if (walReceiver?.status === 'streaming') return 'streaming'
  return hasRestoreCommand ? 'in archive recovery' : null
}

/** The kind of synchronous standby that this member is; `null`: the `sync` key does not list it, or synchronous mode is off. */
function standbyKind({ name, settings, view }: MemberStatus): MemberSnapshot['standby'] {
  const mode = syncMode(settings)
  if (mode === 'off' || !view || !isVoter(view.sync, name)) return null
  return mode === 'quorum' ? 'quorum_standby' : 'sync_standby'
}

/** Builds the document of `GET /patroni` and of health checks, with the keys and their order as in spec rest-api.md 5. */
export function statusDocument(snapshot: MemberSnapshot): JsonObject {
  const { status, observation } = snapshot
  const tags = publishedTags(status.effectiveTags)
  return {
    state: snapshot.state,
    ...(observation ? serverPart(snapshot, observation) : { role: snapshot.role }),
    ...flag('pause', status.settings.paused),
    ...flag('cluster_unlocked', !status.view || lockOwner(status.view) === null),
    ...flag('failsafe_mode_is_active', status.failsafeActive),
    dcs_last_seen: status.dcsLastSeen,
    ...(Object.keys(tags).length > 0 ? { tags } : {}),
    ...(status.systemIdentifier === null ? {} : { database_system_identifier: status.systemIdentifier }),
    ...(isRestartPending(status)
      ? { pending_restart: true, pending_restart_reason: { ...status.pendingRestart } }
      : {}),
    ...problemsJson(status.problems ?? [], { withFacts: true }),
    ...(status.ignoredSettings ? { ignored_settings: status.ignoredSettings } : {}),
    ...progressJson(status.progress ?? PROGRESSING),
    ...(status.silences ? { heartbeat_silences: status.silences } : {}),
    patroni: { version: status.version, scope: status.scope, name: status.name },
    ...(status.site === undefined ? {} : { site: status.site }),
    ...(status.scheduledRestart ? { scheduled_restart: withoutStartTime(status.scheduledRestart) } : {}),
    ...flag('watchdog_failed', status.watchdogFailed),
    ...flag('lacks_standby', observation !== null && lacksStandby(status, observation)),
    ...(observation ? votePart(status, observation) : walOnDiskPart(status)),
    ...(!observation && status.heardTimeline ? { heard_timeline: status.heardTimeline } : {}),
    ...(status.partnerRecord ? { partner_record: printPartnerRecord(status.partnerRecord) } : {}),
    ...clonePart(status),
    ...logPart(status),
  }
}

/** Whether commits on this leader wait, or will after its promotion, until another standby streams from it. */
function lacksStandby({ name, view, settings }: MemberStatus, seen: Observation): boolean {
  if (!view || lockOwner(view) !== name || syncMode(settings) === 'off' || settings.standbyCluster) return false
  const needed = parseStandbyNames(seen.synchronousStandbyNames)?.count ?? 0
  // `sync_state` is not used, because before the promotion PostgreSQL calls every standby asynchronous. A standby that is still catching up
  // counts too, because it will stream without any intervention.
  const usable = seen.walSenders.filter(({ applicationName, state }) => {
    const member = view.members.find((one) => one.name.toLowerCase() === applicationName.toLowerCase())
    return member !== undefined && !isSyncBarred(settings, member.data.tags) && state !== 'backup'
  })
  // A leader that is still in recovery is taken to need at least one standby, whatever its `synchronous_standby_names` says now.
  return usable.length < (seen.inRecovery ? Math.max(needed, 1) : needed)
}

/** A standby's `vote` gives a candidate in an election what it needs to compare itself with this member, above all where this member's WAL ends. */
function votePart(
  { view, walProof = null, isIncomplete, heardTimeline, promotionFailed, seesPrimary }: MemberStatus,
  seen: Observation,
): JsonObject {
  if (!seen.inRecovery || isIncomplete === undefined) return {}
  return {
    vote: printVote(voteOf(seen, { view, proof: walProof, isIncomplete, heardTimeline, promotionFailed, seesPrimary })),
  }
}

/**
 * A member whose server is stopped reports how far its WAL on disk goes, so that a member with less WAL does not take over just before this server is
 * up. The field is `null` while that WAL is unread, and absent if no start is pending.
 */
function walOnDiskPart({ walOnDisk }: MemberStatus): JsonObject {
  if (!walOnDisk) return {}
  if (walOnDisk === 'unread') return { wal_on_disk: null }
  const { lsn: location, timeline, isMeasuring } = walOnDisk
  return { wal_on_disk: { location, timeline, ...(isMeasuring ? { measuring: true } : {}) } }
}

function clonePart({ cloneProgress }: MemberStatus): JsonObject {
  if (!cloneProgress) return {}
  const { doneBytes, totalBytes } = cloneProgress
  return { clone: { done_bytes: doneBytes, ...(totalBytes === null ? {} : { total_bytes: totalBytes }) } }
}

/** The fields that only a server that has answered can give: its start time, WAL positions, timeline and WAL senders. */
function serverPart(snapshot: MemberSnapshot, observation: Observation): JsonObject {
  const { status, role, standby, replicationState } = snapshot
  const senders = observation.walSenders.map((sender) => ({
    usename: sender.userName,
    application_name: sender.applicationName,
    client_addr: sender.clientAddr,
    state: sender.state,
    sync_state: sender.syncState,
    sync_priority: sender.syncPriority,
  }))
  return {
    postmaster_start_time: sqlTimestamp(observation.postmasterStartTime),
    role,
    server_version: status.serverVersion,
    xlog: observation.inRecovery
      ? {
          received_location: receivedLocation(observation),
          replayed_location: observation.replayedLsn,
          replayed_timestamp: observation.replayedAt === null ? null : sqlTimestamp(observation.replayedAt),
          paused: observation.replayPaused,
        }
      : { location: observation.primaryLsn },
    ...(standby ? { [standby]: true } : {}),
    timeline: observation.inRecovery ? status.localTimeline : observation.timeline,
    ...(replicationState ? { replication_state: replicationState } : {}),
    ...(senders.length > 0 ? { replication: senders } : {}),
  }
}

/** A standby that has never streamed reports its replayed position as received. */
export function receivedLocation({ receivedLsn, replayedLsn }: Observation): number {
  return receivedLsn || replayedLsn
}

/** Returns the bytes of WAL that the server keeps for a slot, or `null` if the slot reserves none. */
export function walHeldFor({ inRecovery, replayedLsn, primaryLsn }: Observation, slot: SlotFact): number | null {
  const end = inRecovery ? replayedLsn : primaryLsn
  return slot.restartLsn === null ? null : Math.max(0, end - slot.restartLsn)
}

export function isRestartPending({ pendingRestart }: MemberStatus): boolean {
  return Object.keys(pendingRestart).length > 0
}

function flag(name: string, on: boolean): JsonObject {
  return on ? { [name]: true } : {}
}

function withoutStartTime(scheduled: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(scheduled).filter(([key]) => key !== 'postmaster_start_time'))
}

/** A queue of one or two records is normal, and is not reported. */
function logPart({ logQueue }: MemberStatus): JsonObject {
  if (!logQueue || logQueue.size <= 2) return {}
  return { logger_queue_size: logQueue.size, ...(logQueue.lost > 0 ? { logger_records_lost: logQueue.lost } : {}) }
}

/** Prints `YYYY-MM-DD HH:MM:SS[.ffffff]+HH:MM`. Any other output of PostgreSQL, such as `infinity`, stays as it is. */
function sqlTimestamp(text: string): string {
  const at = parseTimestamp(text)
  return at ? printTimestamp(at, ' ') : text
}
