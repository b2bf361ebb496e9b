/**
 * A PostgreSQL server can run and still serve no client, as with a hung disk. Such a state is a stall. These are the stalls that an agent can find in
 * its own server, and the form in which it publishes them.
 */
import { isObject, type Json, type JsonObject } from '../text/json.ts'
import { inOneLine } from '../text/values.ts'

/** Why a PostgreSQL server that is running makes no progress. The most serious cause comes first. */
export const STALL_CAUSES = [
  /** The WAL position stands still, and a test write to the WAL or data directory hangs or fails. */
  'disk_stalled',
  /** The postmaster does not answer a new local connection. */
  'not_responding',
  /** Every new session ends in a FATAL error that is the fault of the server, which has lost shared memory or files. */
  'login_fails',
  /** No standby replies to this primary, and the other members cannot connect to its port. */
  'unreachable',
  /** Commits wait for a WAL flush that does not advance, although no test write has failed. */
  'wal_stalled',
  /** Commits wait for a synchronous standby that does not advance. */
  'commits_wait',
  /** A standby has received WAL and does not replay it. */
  'replay_stuck',
  /** The server has crashed several times within a few minutes. */
  'crash_loop',
  /** No connection slot is free. */
  'connections_full',
  /** New logins wait for a lock on a system catalog. */
  'logins_wait',
  /** New connections wait, but the server works, or its successors are as slow. */
  'connections_slow',
  /** A probe cannot run. This says nothing about PostgreSQL. */
  'probe_unavailable',
] as const
export type StallCause = (typeof STALL_CAUSES)[number]

export interface Stall {
  readonly cause: StallCause
  readonly forMs: number
  /** A second, independent check has confirmed the stall. It is always true for a cause that needs no confirmation. */
  readonly confirmed: boolean
  /** The evidence in one line, starting in lower case. */
  readonly detail: string
}

/**
 * What keeps a stalled primary from failing over. `disabled`: `primary_stall_timeout` is 0. `rate_limit`: the last such failover was too recent.
 * `candidate_stalled`: the possible successors stall too, as on shared storage.
 */
const FAILOVER_BLOCKERS = ['disabled', 'paused', 'rate_limit', 'no_candidate', 'candidate_stalled'] as const
export type FailoverBlocker = (typeof FAILOVER_BLOCKERS)[number]

export interface StallFailover {
  /** The time until the primary gives up the leader lock, or `null` if that cannot be predicted. */
  readonly inMs: number | null
  readonly blockedBy: FailoverBlocker | null
}

/** Whether the server of one member makes progress. Published as `progress` by `GET /patroni`. */
export interface ProgressVerdict {
  /** In the order of `STALL_CAUSES`; empty on a healthy member. */
  readonly stalls: readonly Stall[]
  /** `null`: this member is no primary, or none of its stalls leads to a failover. */
  readonly failover: StallFailover | null
}

/** The verdict for a healthy server. */
export const PROGRESSING: ProgressVerdict = { stalls: [], failover: null }

/** These causes keep a primary's new clients from committing, and those of `BLOCK_REPLAY` keep a standby's from reading current data. */
const BLOCK_WRITES: readonly StallCause[] = [
  'disk_stalled',
  'not_responding',
  'login_fails',
  'wal_stalled',
  'commits_wait',
]
const BLOCK_REPLAY: readonly StallCause[] = [
  'disk_stalled',
  'not_responding',
  'login_fails',
  'replay_stuck',
  'connections_slow',
]

/** The most serious stall that keeps a new client of this primary from committing. `unreachable` counts only once it is confirmed. */
export function writeStall({ stalls }: ProgressVerdict): Stall | null {
  return (
    stalls.find(({ cause, confirmed }) => (cause === 'unreachable' ? confirmed : BLOCK_WRITES.includes(cause))) ?? null
  )
}

/** The stall that keeps this standby from serving current data to a new client. */
export function standbyStall({ stalls }: ProgressVerdict): Stall | null {
  return stalls.find(({ cause }) => BLOCK_REPLAY.includes(cause)) ?? null
}

/** Returns the field `progress` of a status document. A healthy member has no such field. */
export function progressJson({ stalls, failover }: ProgressVerdict): JsonObject {
  if (stalls.length === 0) return {}
  return {
    progress: {
      stalls: stalls.map(({ cause, forMs, confirmed, detail }) => ({ cause, for_ms: forMs, confirmed, detail })),
      ...(failover ? { failover: { in_ms: failover.inMs, blocked_by: failover.blockedBy } } : {}),
    },
  }
}

const DETAIL_MAX = 300

/** Reads `progress` of a status document. Causes that only a newer agent knows are left out. */
export function parseProgress(value: Json | undefined): ProgressVerdict {
  if (!isObject(value) || !Array.isArray(value['stalls'])) return PROGRESSING
  const listed = (value['stalls'] as readonly Json[]).filter(isObject)
  const stalls = STALL_CAUSES.flatMap((cause): Stall[] => {
    const one = listed.find((stall) => stall['cause'] === cause)
    if (!one) return []
    const detail = typeof one['detail'] === 'string' ? inOneLine(one['detail'], DETAIL_MAX) : ''
    return [{ cause, forMs: duration(one['for_ms']) ?? 0, confirmed: one['confirmed'] === true, detail }]
  })
  const { failover } = value
  if (!isObject(failover)) return { stalls, failover: null }
  const blockedBy = FAILOVER_BLOCKERS.find((known) => known === failover['blocked_by']) ?? null
  return { stalls, failover: { inMs: duration(failover['in_ms']), blockedBy } }
}

function duration(value: Json | undefined): number | null {
  return typeof value === 'number' && value >= 0 ? value : null
}
