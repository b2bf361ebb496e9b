import { INSTANCE_STATES, type InstanceState, parseRole, type Role } from '../instance.ts'
import { type MemberProblem, parseProblems } from '../reports/member-problem.ts'
import { isObject, type JsonObject, parseJson } from '../text/json.ts'
import { textItems } from '../text/values.ts'
import { isBelow } from '../text/version-limit.ts'
import { type Lsn, parseLsn } from '../wal/lsn.ts'
import { parseTimeline, type Timeline } from '../wal/timeline.ts'
import { parseSlotPositions, parseSlotStates, type SlotStates, type UnrecordedSlots } from './logical-slots.ts'
import type { Version } from './stored.ts'
import { isClonefrom, isNofailover, isNostream, type Tags } from './tags.ts'

/** One member key in the DCS, as that member published it (spec dcs.md 2.5). Any field may be missing or wrong. */
export interface Member {
  readonly name: string
  readonly version: Version
  /** The key expires with this lease or session. It is `null` in a DCS that has neither. */
  readonly session: string | null
  readonly data: MemberData
}

export interface MemberData {
  /** The document as it was read, unknown keys included. */
  readonly raw: JsonObject
  readonly connUrl: string | null
  readonly apiUrl: string | null
  readonly proxyUrl: string | null
  readonly site: string | null
  readonly state: InstanceState | null
  readonly role: Role | null
  readonly agentVersion: string | null
  readonly tags: Tags
  readonly xlogLocation: Lsn | null
  readonly receiveLsn: Lsn | null
  readonly replayLsn: Lsn | null
  readonly replicationState: string | null
  readonly timeline: Timeline | null
  /** `false` while the checkpoint after a promotion is pending; `null` where the member does not say. */
  readonly checkpointAfterPromote: boolean | null
  readonly pendingRestart: boolean
  readonly scheduledRestart: JsonObject | null
  readonly paused: boolean
  /** A leader lists the routers that send clients to it, and that hold those clients during a planned change of primary. */
  readonly routers: readonly string[]
  /** `null` if the member publishes no slot states. */
  readonly logicalSlots: SlotStates | null
  /** The positions of failover slots that this member had as a primary, and that never reached the DCS. */
  readonly unrecordedSlots: UnrecordedSlots
  /** These faults of the member need an operator. */
  readonly problems: readonly MemberProblem[]
}

export function parseMember(name: string, text: string, version: Version, session: string | null): Member {
  return { name, version, session, data: parseMemberData(text) }
}

export function parseMemberData(text: string): MemberData {
  const legacy = text.startsWith('postgres') ? legacyUrl(text) : undefined
  const parsed = legacy ?? parseJson(text)
  return memberDataFrom(isObject(parsed) ? parsed : {})
}

/** A leader waits for at most this many routers. */
const ROUTERS_MAX = 64

export function memberDataFrom(raw: JsonObject): MemberData {
  const text = (key: string): string | null => {
    const value = raw[key]
    return typeof value === 'string' && value !== '' ? value : null
  }
  const state = text('state')
  const checkpoint = raw['checkpoint_after_promote']
  const tags = raw['tags']
  const restart = raw['scheduled_restart']
  const routers = raw['routers']
  return {
    raw,
    connUrl: text('conn_url'),
    apiUrl: text('api_url'),
    proxyUrl: text('proxy_url'),
    site: text('site'),
    state: (INSTANCE_STATES as readonly (string | null)[]).includes(state) ? (state as InstanceState) : null,
    role: parseRole(raw['role']),
    agentVersion: text('version'),
    tags: isObject(tags) ? tags : {},
    xlogLocation: parseLsn(raw['xlog_location']),
    receiveLsn: parseLsn(raw['receive_lsn']),
    replayLsn: parseLsn(raw['replay_lsn']),
    replicationState: text('replication_state'),
    timeline: parseTimeline(raw['timeline']),
    checkpointAfterPromote: typeof checkpoint === 'boolean' ? checkpoint : null,
    pendingRestart: raw['pending_restart'] === true,
    scheduledRestart: isObject(restart) ? restart : null,
    paused: raw['pause'] === true,
    routers: Array.isArray(routers) ? textItems(routers).slice(0, ROUTERS_MAX) : [],
    logicalSlots: parseSlotStates(raw['logical_slots']),
    unrecordedSlots: parseSlotPositions(raw['unrecorded_slots']),
    problems: parseProblems(raw['problems']),
  }
}

/** In its oldest form, the key is a connection URL whose `application_name` parameter is the REST URL. */
function legacyUrl(text: string): JsonObject | undefined {
  const [address, query] = text.split('?', 2)
  const api = new URLSearchParams(query ?? '').get('application_name')
  return address ? { conn_url: address, ...(api ? { api_url: api } : {}) } : undefined
}

/** Whether new replicas should be copied from this member rather than from the leader. */
export function isCloneSource(member: Member): boolean {
  return isClonefrom(member.data.tags) && member.data.connUrl !== null && member.data.state === 'running'
}

export function mayBePromoted(member: Member): boolean {
  return !isNofailover(member.data.tags)
}

export function mayStream(member: Member): boolean {
  return !isNostream(member.data.tags)
}

/** Compares dotted versions number by number; an unreadable version is older than every other. */
export function isVersionBelow(version: string | null, limit: readonly number[]): boolean {
  const parts = version && /^\d+(\.\d+)*$/.test(version) ? version.split('.').map(Number) : []
  return parts.length === 0 || isBelow(parts, limit)
}

/** Returns the member's address in the built-in Raft. Members with another DCS, and releases before 5.1, publish none. */
export function raftAddressOf({ raw }: MemberData): string | undefined {
  return typeof raw['raft_addr'] === 'string' ? raw['raft_addr'] : undefined
}
