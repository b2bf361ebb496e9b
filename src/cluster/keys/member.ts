import * as v from 'valibot'
import { INSTANCE_STATES, parseRole } from '../instance.ts'
import { type MemberProblem, parseProblems } from '../reports/member-problem.ts'
import { isObject, type JsonObject, parseJson } from '../text/json.ts'
import * as s from '../text/schema.ts'
import { isBelow } from '../text/version-limit.ts'
import { Lsn } from '../wal/lsn.ts'
import { Timeline } from '../wal/timeline.ts'
import { SlotPositions, SlotStates } from './logical-slots.ts'
import type { Version } from './stored.ts'
import { isClonefrom, isNofailover, isNostream } from './tags.ts'

/** One member key in the DCS, as that member published it (spec dcs.md 2.5). Any field may be missing or wrong. */
export interface Member {
  readonly name: string
  readonly version: Version
  /** The key expires with this lease or session. It is `null` in a DCS that has neither. */
  readonly session: string | null
  readonly data: MemberData
}

export interface MemberData extends s.Output<typeof MemberKey> {
  /** The document as it was read, unknown keys included. */
  readonly raw: JsonObject
  /** These faults of the member need an operator. */
  readonly problems: readonly MemberProblem[]
}

export const MemberKey = s.lazy(() => {
  const text = s.orNull(s.nonEmptyText)
  return s.snakeCase({
    connUrl: text,
    apiUrl: text,
    proxyUrl: text,
    site: text,
    state: s.orNull(v.picklist(INSTANCE_STATES)),
    role: s.orNull(s.parsed(s.text, parseRole)),
    agentVersion: s.named('version', text),
    tags: s.or(s.jsonObject, {}),
    xlogLocation: s.orNull(Lsn),
    receiveLsn: s.orNull(Lsn),
    replayLsn: s.orNull(Lsn),
    replicationState: text,
    timeline: s.orNull(Timeline),
    /** `false` while the checkpoint after a promotion is pending; `null` where the member does not say. */
    checkpointAfterPromote: s.orNull(s.boolean),
    pendingRestart: s.flag,
    scheduledRestart: s.orNull(s.jsonObject),
    paused: s.named('pause', s.flag),
    /** A leader lists the routers that send clients to it, and that hold those clients during a planned change of primary. */
    routers: s.atMost(ROUTERS_MAX, s.listOf(s.anyText)),
    /** `null` if the member publishes no slot states. */
    logicalSlots: s.orNull(SlotStates),
    /** The positions of failover slots that this member had as a primary, and that never reached the DCS. */
    unrecordedSlots: s.or(SlotPositions, {}),
  })
})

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
  return Object.assign(s.readFields(MemberKey, raw), { raw, problems: parseProblems(raw['problems']) })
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

/** Returns the member's address in the built-in Raft. Members with another DCS publish none. */
export function raftAddressOf({ raw }: MemberData): string | undefined {
  return typeof raw['raft_addr'] === 'string' ? raw['raft_addr'] : undefined
}
