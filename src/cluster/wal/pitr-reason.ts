/**
 * Each line of a timeline history file ends with the reason for the switch. This file reads from that reason whether the timeline began with a
 * point-in-time recovery (PITR) instead of a failover, and when the restored data went into service.
 */
import { parseEpochMs, printTimestamp, utcTimestamp } from '../text/timestamp.ts'

/** PostgreSQL records where a recovery stopped, but not when. Matriarch appends this phrase and the time to the reason in the history file. */
const IN_SERVICE = '; in service since '
/** What PostgreSQL writes when a recovery has stopped before the end of the WAL. */
const STOPPED_AT_TARGET = /^(?:reached consistency|at restore point .*|(?:before|after) (.*))$/

/** Adds `nowMs` to the last line of a history file, as the time at which the restored data went into service. */
export function withInServiceTime(history: string, nowMs: number): string {
  return history.trim() === '' ? history : `${history.trimEnd()}${IN_SERVICE}${printTimestamp(utcTimestamp(nowMs))}\n`
}

/**
 * @param reason the reason in a line of a history file
 * @returns `null` for a failover. For a PITR, the time of the first commit that it discarded and the time at which it took effect, if known.
 */
export function readPitr(reason: string): { readonly forkMs: number | null; readonly sinceMs: number | null } | null {
  const [postgresReason = '', since] = reason.split(IN_SERVICE)
  const found = STOPPED_AT_TARGET.exec(postgresReason)
  return found || since !== undefined
    ? { forkMs: parseEpochMs(found?.[1] ?? ''), sinceMs: parseEpochMs(since ?? '') }
    : null
}

/** Whether this reason from a history file describes a recovery to a target that Matriarch put into service at `atMs` or later. */
export function isPitrAfter(reason: string, atMs: number): boolean {
  const sinceMs = readPitr(reason)?.sinceMs ?? null
  return sinceMs !== null && atMs <= sinceMs && STOPPED_AT_TARGET.test(reason.split(IN_SERVICE)[0] ?? '')
}
