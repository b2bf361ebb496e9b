/**
 * The cluster's state, which an agent compiles for `status`, the dashboard and the operator (`GET /dashboard/state`). That agent may be of another
 * release, so a missing or damaged field gets a default. Positions and sizes are in bytes.
 */
import * as v from 'valibot'
import { PROBLEM } from '../../../cluster/reports/problem.ts'
import {
  atMost,
  flag,
  goodItems,
  line,
  listOf,
  mark,
  nonEmptyText,
  number,
  type Output,
  object,
  or,
  orAbsent,
  orNull,
  reader,
  type Schema,
} from '../../../cluster/text/schema.ts'
import { VerdictCode } from '../verdict-codes.ts'
import { ARCHIVE_STATES } from './database.ts'

const text = line(1000, nonEmptyText)
const list = <S extends Schema>(item: S) => atMost(1000, listOf(item))
const texts = list(line(1000))

/** An object that has its defaults if it is missing or damaged. */
function section<const E extends v.ObjectEntries>(entries: E): v.ObjectSchema<E, undefined> {
  return or(object(entries), v.parse(object(entries), {}) as never)
}

const TAKEOVER = object({
  can: flag,
  /** The verdict as a phrase, such as "could take over". */
  words: text,
  /** It could lead, but only while the present leader's host stays up. */
  onlyBySwitchover: mark,
  /** A caveat on a member that can take over: why only a switchover works, or which commits or logical slots it lacks. */
  reservation: orAbsent(text),
  /** Why `can` is only an estimate. */
  unknown: orAbsent(text),
})
export type Takeover = Output<typeof TAKEOVER>

const MEMBER = object({
  name: text,
  apiUrl: orNull(text),
  /** `host:port` of its PostgreSQL. */
  address: orNull(text),
  version: orNull(text),
  /** The agent serves the dashboard. */
  hasPage: flag,
  isLeader: flag,
  role: or(text, ''),
  /** No member leads, and this one, which is absent or stopped, was the last to. */
  ledLast: mark,
  state: or(text, ''),
  answers: flag,
  /** For how long its agent has not answered. It is `null` if the agent answers, or the time is unknown. */
  silentForMs: orNull(number),
  timeline: orNull(number),
  lsn: orNull(number),
  /** The lag behind the leader. It is `null` for the leader, for a diverged member, or if it is unknown. */
  receivedBehind: orNull(number),
  replayedBehind: orNull(number),
  /** It has WAL that is not in the leader's history. */
  hasDiverged: mark,
  isStreaming: flag,
  /** The member or the address from which it gets WAL. */
  upstream: orNull(text),
  /** `sync`, `quorum`, `potential` or `async`, as its upstream reports it. */
  syncState: orNull(text),
  /** A phrase for each stall, such as `disk stalled for 12 s`. */
  stalls: texts,
  /** Long operations in progress, such as a backup or a copy. */
  work: list(
    object({
      operation: text,
      step: text,
      elapsedMs: or(number, 0),
      amount: orNull(object({ doneBytes: number, totalBytes: orNull(number), unit: orAbsent(v.literal('files')) })),
      bytesPerSecond: orNull(number),
    }),
  ),
  /** The rest of its lease on the leader lock. */
  leaseLeftMs: orNull(number),
  /** It is `null` for the leader. */
  takeover: orNull(TAKEOVER),
  /** The share of the primary's hot blocks that this warm standby has read into its cache. */
  warmRatio: orNull(number),
  slots: list(object({ name: text, isActive: flag, heldBytes: orNull(number), walStatus: orNull(text) })),
  disks: list(object({ of: text, freeBytes: number, totalBytes: number, fullInMs: orNull(number) })),
  pendingRestart: texts,
  scheduledRestart: orNull(text),
})
export type MemberState = Output<typeof MEMBER>

/** What would happen if one host were lost. */
const FORECAST = object({
  /** A member's name, or a witness's Raft address. */
  host: text,
  /** With the present WAL positions, one of these leads afterwards. */
  leaders: texts,
  writes: or(v.picklist(['continue', 'stop', 'unknown']), 'unknown'),
  /** Why writes stop, or why that is unknown. */
  because: orNull(text),
  /** The condition under which writes continue, if the agent cannot check it. */
  provided: orNull(text),
  /** The most WAL of acknowledged commits that is lost; `null`: unknown. */
  lostBytes: orNull(number),
})
export type Forecast = Output<typeof FORECAST>

export const CLUSTER_STATE = object({
  /** When the state was collected, in milliseconds since 1970. */
  at: number,
  /** The member that has collected it. */
  teller: text,
  scope: text,
  /** Whether the cluster takes writes. */
  verdict: object({ code: VerdictCode, sentence: text }),
  problems: list(PROBLEM),
  ifLeaderIsLost: orNull(text),
  /** The timeout, the voters and the heartbeat statistics, while fast failover is active. */
  fastFailover: orAbsent(text),
  /** One for each member and witness that is up. */
  forecasts: list(FORECAST),
  /** The members' test logins to each possible leader. `ageMs` is that of the oldest login that decides the result. */
  rehearsal: orAbsent(
    object({ result: or(v.picklist(['passed', 'failed', 'unknown']), 'unknown'), ageMs: orNull(number), text }),
  ),
  /** The loss of the leader would stop writes, and `expect_redundancy: false` has not accepted that. */
  lacksFailover: mark,
  members: list(MEMBER),
  /** The voters of the built-in Raft that are no members. One that is not connected may be a member whose agent was stopped. */
  witnesses: list(object({ address: text, isConnected: flag })),
  /** Only a cluster with `partner_site` has this. `text` sums the other fields up. */
  otherSite: orAbsent(
    object({
      name: orNull(text),
      role: or(v.picklist(['primary', 'standby', 'unknown']), 'unknown'),
      leader: orNull(text),
      lag: orNull(object({ bytes: number, ms: orNull(number), bound: orNull(v.picklist(['at_least', 'at_most'])) })),
      text,
    }),
  ),
  lockOwner: orNull(text),
  /** The time since the collecting member last read the DCS. */
  storeHeardMsAgo: or(number, 0),
  settings: section({
    ttlMs: or(number, 0),
    paused: flag,
    sync: or(text, 'off'),
    strict: flag,
    failsafe: flag,
    maximumLag: or(number, 0),
  }),
  /** The `sync` key, which says which members have every acknowledged commit. */
  sync: orNull(object({ leader: text, voters: texts, quorum: or(number, 0) })),
  /** A scheduled switchover. */
  planned: orNull(object({ at: text, from: orNull(text), to: orNull(text) })),
  /** A line for each interval and gap of the recovery window. It is empty without backups, or until a leader has checked them. */
  recoveryWindow: texts,
  /** The remaining fields come from the leader. */
  backups: orNull(object({ lastMsAgo: orNull(number) })),
  routers: orNull(atMost(1000, goodItems(line(1000)))),
  database: orAbsent(
    object({
      version: orNull(text),
      sizeBytes: orNull(number),
      archive: orNull(v.picklist(ARCHIVE_STATES)),
    }),
  ),
})
export type ClusterState = Output<typeof CLUSTER_STATE>
export type Witness = ClusterState['witnesses'][number]

export const readState = reader(CLUSTER_STATE)
export const readMember = reader(MEMBER)
