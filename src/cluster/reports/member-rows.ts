import { requiredSlots, slotShortfall } from '../keys/logical-slots.ts'
import type { Member } from '../keys/member.ts'
import { isVoter } from '../keys/sync-state.ts'
import { type ClusterView, leaderMember, lockOwner } from '../keys/view.ts'
import { type ClusterSettings, syncMode } from '../settings/settings.ts'
import { isObject, type Json, type JsonObject } from '../text/json.ts'
import { parseTimestamp, printTimestamp } from '../text/timestamp.ts'
import { type Lsn, parseLsn, printLsn } from '../wal/lsn.ts'
import { problemsJson } from './member-problem.ts'

/** A member's role, as tables and `GET /cluster` show it. */
export type RowRole = 'leader' | 'standby_leader' | 'sync_standby' | 'quorum_standby' | 'replica'

export interface WalPosition {
  readonly lsn: Lsn
  /** Bytes behind the leader's last published position; never negative. `null`: positions on two timelines cannot be compared. */
  readonly lag: number | null
}

/** The WAL positions of a member that does not hold the lock; `null`: unknown. */
export interface RowPositions {
  readonly receive: WalPosition | null
  readonly replay: WalPosition | null
  /** Patroni before 4.1 publishes only this position. */
  readonly location: WalPosition | null
}

/** `GET /cluster`, every table of members and the JSON of `matriarchctl` are made from these rows. */
export interface MemberRow {
  readonly name: string
  readonly role: RowRole
  /** Empty when the member does not say. */
  readonly state: string
  readonly apiUrl: string | null
  readonly host: string | null
  /** `null` only where there is no host. */
  readonly port: number | null
  /** The fields that go into the JSON as they are: those of `COPIED_KEYS` that the member key has, and also `problems` and `unready_slots`. */
  readonly published: JsonObject
  /** `null` for the holder of the lock. */
  readonly positions: RowPositions | null
}

const COPIED_KEYS = [
  'timeline',
  'pending_restart',
  'pending_restart_reason',
  'scheduled_restart',
  'tags',
  'site',
] as const

/** The rows of a cluster, sorted by name (spec ctl.md 4.1, rest-api.md 7.2). */
export function memberRows(view: ClusterView, settings: ClusterSettings): MemberRow[] {
  return view.members.map((member) => memberRow(member, view, settings)).sort((a, b) => (a.name < b.name ? -1 : 1))
}

function memberRow(member: Member, view: ClusterView, settings: ClusterSettings): MemberRow {
  const { raw } = member.data
  const isLeader = member.name === lockOwner(view)
  const role = rowRole(member.name, view, settings)
  const leaderLsn = isOnLeadersTimeline(member, view) ? view.status.lastLsn : null
  return {
    name: member.name,
    role,
    // Any member but a primary shows its replication state, such as `streaming`, if it has published one.
    state: (role !== 'leader' && text(raw['replication_state'])) || text(raw['state']),
    apiUrl: member.data.apiUrl,
    ...memberAddress(member),
    published: {
      ...Object.fromEntries(COPIED_KEYS.filter((key) => key in raw).map((key) => [key, raw[key] as Json])),
      ...problemsJson(member.data.problems),
      ...(isLeader || settings.standbyCluster ? {} : unreadySlots(member, view)),
    },
    positions: isLeader
      ? null
      : {
          receive: position(raw['receive_lsn'], leaderLsn),
          replay: position(raw['replay_lsn'], leaderLsn),
          location: position(raw['xlog_location'], leaderLsn),
        },
  }
}

/**
 * The logical slots that a failover must preserve, and of which this standby has no copy, or only an unverified one.
 */
function unreadySlots({ data }: Member, view: ClusterView): JsonObject {
  const { missing, unverified } = slotShortfall(requiredSlots(view.status.logicalSlots), data.logicalSlots)
  const slots = [...missing, ...unverified]
  return slots.length > 0 ? { unready_slots: slots } : {}
}

export function rowRole(name: string, view: ClusterView, settings: ClusterSettings): RowRole {
  if (name === lockOwner(view)) return settings.standbyCluster ? 'standby_leader' : 'leader'
  const mode = syncMode(settings)
  if (mode === 'off' || !isVoter(view.sync, name)) return 'replica'
  return mode === 'quorum' ? 'quorum_standby' : 'sync_standby'
}

function text(value: Json | undefined): string {
  return typeof value === 'string' ? value : ''
}

/**
 * Whether the member's position can be compared with the leader's, which is assumed if a timeline is not known. The lag of a member on another
 * timeline is unknown, and its position may even be beyond the leader's. A member that streams is the exception, because it is catching up through
 * the older timelines.
 */
function isOnLeadersTimeline({ data }: Member, view: ClusterView): boolean {
  const leaderTimeline = leaderMember(view)?.data.timeline ?? null
  return (
    leaderTimeline === null ||
    data.timeline === null ||
    data.timeline === leaderTimeline ||
    data.replicationState === 'streaming'
  )
}

/** @param leaderLsn `null` if the leader's position cannot be compared with this member's */
function position(value: Json | undefined, leaderLsn: Lsn | null): WalPosition | null {
  const lsn = parseLsn(value)
  return lsn ? { lsn, lag: leaderLsn === null ? null : Math.max(0, leaderLsn - lsn) } : null
}

/** Where clients reach a member's PostgreSQL: `conn_kwargs` of its key, else its `conn_url`. */
export function memberAddress(member: Member): Pick<MemberRow, 'host' | 'port'> {
  const { raw, connUrl } = member.data
  const kwargs = raw['conn_kwargs']
  if (isObject(kwargs)) {
    const host = text(kwargs['host'])
    if (host !== '') return { host, port: Number(kwargs['port'] ?? 5432) || 5432 }
  }
  const url = /^[a-z]+:\/\/(?:[^@/]*@)?(?:\[([^\]]*)\]|([^:/?,]*))(?::(\d+))?/i.exec(connUrl ?? '')
  const host = (url?.[1] ?? url?.[2] ?? '').toLowerCase()
  return host === '' ? { host: null, port: null } : { host, port: url?.[3] ? Number(url[3]) : 5432 }
}

/** Formats a row for `GET /cluster` and for the JSON of `matriarchctl`. */
export function memberRowJson(row: MemberRow): JsonObject {
  return {
    name: row.name,
    role: row.role,
    state: row.state,
    api_url: row.apiUrl,
    ...(row.host === null ? {} : { host: row.host, port: row.port }),
    ...row.published,
    ...(row.positions
      ? {
          ...positionJson('receive_', row.positions.receive),
          ...positionJson('replay_', row.positions.replay),
          ...positionJson('', row.positions.location),
        }
      : {}),
  }
}

function positionJson(prefix: string, at: WalPosition | null): JsonObject {
  return { [`${prefix}lag`]: at?.lag ?? 'unknown', [`${prefix}lsn`]: at ? printLsn(at.lsn) : 'unknown' }
}

/** `at` is in ISO 8601, with its UTC offset. */
export interface ScheduledSwitchover {
  readonly at: string
  readonly from: string | null
  readonly to: string | null
}

export function scheduledSwitchover(view: ClusterView): ScheduledSwitchover | null {
  const request = view.failover
  if (!request?.scheduledAt) return null
  const moment = parseTimestamp(request.scheduledAt)
  const to = request.site === undefined ? request.candidate : `site ${request.site}`
  return { at: moment ? printTimestamp(moment) : request.scheduledAt, from: request.leader, to }
}

/** The answer of `GET /cluster` (spec rest-api.md 7.2). */
export function clusterDocument(view: ClusterView, settings: ClusterSettings, scope: string): JsonObject {
  const scheduled = scheduledSwitchover(view)
  return {
    members: memberRows(view, settings).map(memberRowJson),
    ...(settings.paused ? { pause: true } : {}),
    ...(scheduled
      ? {
          scheduled_switchover: {
            at: scheduled.at,
            ...(scheduled.from ? { from: scheduled.from } : {}),
            ...(scheduled.to ? { to: scheduled.to } : {}),
          },
        }
      : {}),
    scope,
  }
}
