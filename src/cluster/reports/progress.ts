/**
 * A PostgreSQL server can run and still serve no client, as with a hung disk. Such a state is a stall. These are the stalls that an agent can find in
 * its own server, and the form in which it publishes them.
 */

import * as v from 'valibot'
import type { Json, JsonObject } from '../text/json.ts'
import * as s from '../text/schema.ts'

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

export type Stall = s.Output<typeof Stall>
export const Stall = s.lazy(() =>
  s.snakeCase({
    cause: v.picklist(STALL_CAUSES),
    forMs: s.or(s.nonNegative, 0),
    /** A second, independent check has confirmed the stall. It is always true for a cause that needs no confirmation. */
    confirmed: s.flag,
    /** The evidence in one line, starting in lower case. */
    detail: s.or(s.line(300), ''),
    /** The postmaster is stopped, or blocked in the kernel. */
    isProcessHalted: s.optionalFlag,
    /** The client session that makes logins wait. */
    blocker: s.orAbsent(s.snakeCase({ pid: s.positiveCount, isActive: s.flag })),
  }),
)

/**
 * What keeps a stalled primary from failing over. `disabled`: `primary_stall_timeout` is 0. `rate_limit`: the last such failover was too recent.
 * `candidate_stalled`: the possible successors stall too, as on shared storage.
 */
const FAILOVER_BLOCKERS = ['disabled', 'paused', 'rate_limit', 'no_candidate', 'candidate_stalled'] as const
export type FailoverBlocker = (typeof FAILOVER_BLOCKERS)[number]

export type StallFailover = s.Output<typeof StallFailover>
export const StallFailover = s.lazy(() =>
  s.snakeCase({
    /** The time until the primary gives up the leader lock, or `null` if that cannot be predicted. */
    inMs: s.orNull(s.nonNegative),
    blockedBy: s.orNull(v.picklist(FAILOVER_BLOCKERS)),
  }),
)

/** Whether the server of one member makes progress. Published as `progress` by `GET /patroni`. */
export type ProgressVerdict = s.Output<typeof ProgressVerdict>
export const ProgressVerdict = s.lazy(() =>
  s.object({
    /** In the order of `STALL_CAUSES`; empty on a healthy member. */
    stalls: s.goodItems(Stall),
    /** `null`: this member is no primary, or none of its stalls leads to a failover. */
    failover: s.sparse(s.orNull(StallFailover)),
  }),
)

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
export function progressJson(verdict: ProgressVerdict): JsonObject {
  return verdict.stalls.length === 0 ? {} : { progress: s.print(ProgressVerdict, verdict) }
}

/** Reads `progress` of a status document. Causes that only a newer agent knows are left out. */
export function parseProgress(value: Json | undefined): ProgressVerdict {
  const { stalls, failover } = s.read(ProgressVerdict, value) ?? PROGRESSING
  return { stalls: STALL_CAUSES.flatMap((cause) => stalls.find((one) => one.cause === cause) ?? []), failover }
}
