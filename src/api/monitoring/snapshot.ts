/** Builds the JSON document that `GET /patroni` and the health checks return, from the agent's state and the last query of PostgreSQL. */
import { parseStandbyNames } from '../../cluster/connections/standby-names.ts'
import type { InstanceState, Role } from '../../cluster/instance.ts'
import { isVoter } from '../../cluster/keys/sync-state.ts'
import { publishedTags } from '../../cluster/keys/tags.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { problemsJson } from '../../cluster/reports/member-problem.ts'
import { StatusDocument } from '../../cluster/reports/member-status.ts'
import { printPartnerRecord } from '../../cluster/reports/partner-record.ts'
import { type Vote, voteOf } from '../../cluster/reports/vote.ts'
import { isSyncBarred, syncMode } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { parseTimestamp, printTimestamp } from '../../cluster/text/timestamp.ts'
import { type Lsn } from '../../cluster/wal/lsn.ts'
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
  readonly syncRole: 'sync_standby' | 'quorum_standby' | null
}

/** Tells whether a server in this state can answer at all (spec rest-api.md 1.3). */
export function isWorthAsking(state: InstanceState): boolean {
  return state === 'running' || state === 'restarting' || state === 'starting'
}

export function takeMemberSnapshot(status: MemberStatus, query: ServerQueryResult): MemberSnapshot {
  if (query.kind !== 'observed') {
    const state = query.kind === 'failed' && status.state === 'running' ? 'unknown' : status.state
    return { status, state, role: status.role, observation: null, replicationState: null, syncRole: null }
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
    syncRole: role === 'replica' ? standbyKind(status) : null,
  }
}

function replicationState({ inRecovery, walReceiver, hasRestoreCommand }: Observation) {
  if (!inRecovery) return null
  if (walReceiver?.status === 'streaming') return 'streaming'
  return hasRestoreCommand ? 'in archive recovery' : null
}

/** The kind of synchronous standby that this member is; `null`: the `sync` key does not list it, or synchronous mode is off. */
function standbyKind({ name, settings, view }: MemberStatus): MemberSnapshot['syncRole'] {
  const mode = syncMode(settings)
  if (mode === 'off' || !view || !isVoter(view.sync, name)) return null
  return mode === 'quorum' ? 'quorum_standby' : 'sync_standby'
}

/** Builds the document of `GET /patroni` and of health checks. */
export function statusDocument(snapshot: MemberSnapshot): JsonObject {
  const { status, state, role, observation } = snapshot
  const { progress, scheduledRestart, partnerRecord, cloneProgress: copy, logQueue } = status
  return s.print(StatusDocument, {
    state,
    role,
    ...(observation && serverPart(snapshot, observation)),
    pause: status.settings.paused,
    cluster_unlocked: !status.view || lockOwner(status.view) === null,
    failsafe_mode_is_active: status.failsafeActive,
    dcs_last_seen: status.dcsLastSeen,
    tags: publishedTags(status.effectiveTags),
    database_system_identifier: status.systemIdentifier ?? undefined,
    pending_restart: isRestartPending(status),
    pending_restart_reason: { ...status.pendingRestart },
    ...problemsJson(status.problems ?? [], { withFacts: true }),
    ignored_settings: status.ignoredSettings ?? undefined,
    progress: progress?.stalls.length ? progress : undefined,
    heartbeat_silences: status.silences ?? undefined,
    patroni: { version: status.version, scope: status.scope, name: status.name },
    site: status.site,
    scheduled_restart: scheduledRestart ? withoutStartTime(scheduledRestart) : undefined,
    watchdog_failed: status.watchdogFailed,
    lacks_standby: observation !== null && lacksStandby(status, observation),
    ...(observation
      ? { vote: ownVote(status, observation) }
      : { wal_on_disk: walOnDiskOf(status), heard_timeline: status.heardTimeline }),
    partner_record: partnerRecord ? printPartnerRecord(partnerRecord) : undefined,
    clone: copy ? { done_bytes: copy.doneBytes, total_bytes: copy.totalBytes ?? undefined } : undefined,
    // A queue of one or two records is normal, and is not reported.
    ...(logQueue && logQueue.size > 2 && { logger_queue_size: logQueue.size, logger_records_lost: logQueue.lost }),
  })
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
function ownVote(
  { view, walProof = null, isIncomplete, heardTimeline, promotionFailed, seesPrimary }: MemberStatus,
  seen: Observation,
): Vote | undefined {
  if (!seen.inRecovery || isIncomplete === undefined) return undefined
  return voteOf(seen, { view, proof: walProof, isIncomplete, heardTimeline, promotionFailed, seesPrimary })
}

/**
 * A member whose server is stopped reports how far its WAL on disk goes, so that a member with less WAL does not take over just before this server is
 * up. The field is `null` while that WAL is unread, and absent if no start is pending.
 */
function walOnDiskOf({ walOnDisk }: MemberStatus): StatusDocument['wal_on_disk'] {
  if (!walOnDisk) return undefined
  if (walOnDisk === 'unread') return null
  return { location: walOnDisk.lsn, timeline: walOnDisk.timeline, measuring: walOnDisk.isMeasuring === true }
}

/** The fields that only a server that has answered can give: its start time, WAL positions, timeline and WAL senders. */
function serverPart(snapshot: MemberSnapshot, observation: Observation): Partial<StatusDocument> {
  const { status, syncRole, replicationState } = snapshot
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
    server_version: status.serverVersion,
    xlog: observation.inRecovery
      ? {
          received_location: receivedLocation(observation),
          replayed_location: observation.replayedLsn,
          replayed_timestamp: observation.replayedAt === null ? null : sqlTimestamp(observation.replayedAt),
          paused: observation.replayPaused,
        }
      : { location: observation.primaryLsn },
    sync_standby: syncRole === 'sync_standby',
    quorum_standby: syncRole === 'quorum_standby',
    timeline: observation.inRecovery ? status.localTimeline : observation.timeline,
    replication_state: replicationState ?? undefined,
    replication: senders,
  }
}

/** A standby that has never streamed reports its replayed position as received. */
export function receivedLocation({ receivedLsn, replayedLsn }: Observation): Lsn {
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

function withoutStartTime(scheduled: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(scheduled).filter(([key]) => key !== 'postmaster_start_time'))
}

/** Prints `YYYY-MM-DD HH:MM:SS[.ffffff]+HH:MM`. Any other output of PostgreSQL, such as `infinity`, stays as it is. */
function sqlTimestamp(text: string): string {
  const at = parseTimestamp(text)
  return at ? printTimestamp(at, ' ') : text
}
