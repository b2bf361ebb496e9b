/**
 * The `history` key is the DCS's copy of the cluster's timeline history: one record for each timeline that has ended. With it a member can tell where
 * its own WAL leaves the cluster's without asking the leader.
 */
import * as v from 'valibot'
import { type Json, parseJson } from '../text/json.ts'
import * as s from '../text/schema.ts'
import { Lsn } from '../wal/lsn.ts'
import {
  asWritten,
  MAX_SKIPPED_TIMELINES,
  Timeline,
  type TimelineSwitch,
  timeline,
  UNKNOWN_TIMELINE,
  withRealEnds,
} from '../wal/timeline.ts'
import type { StoredValue, Version } from './stored.ts'

/** One finished timeline in the `history` key. Records that old agents wrote lack the time and the leader. */
export interface HistoryRecord {
  readonly timeline: Timeline
  /** The switchpoint as the history file has it. A later PITR may have forked before this LSN; `switchesIn` corrects for that. */
  readonly lsn: Lsn
  readonly reason: string
  readonly at: string | null
  readonly leader: string | null
}

/** The `history` key (spec dcs.md 2.8). */
export interface History {
  readonly version: Version
  /** `null` where the value is not a JSON list. */
  readonly records: readonly HistoryRecord[] | null
  /** Every record could be parsed. */
  readonly whole: boolean
}

/** A damaged record reads as `null`. */
export const HistoryKey = s.lazy(() => {
  const record = v.pipe(
    v.tuple([Timeline, Lsn, s.or(s.text, ''), s.orNull(s.text), s.orNull(s.text)]),
    v.transform(([timeline, lsn, reason, at, leader]): HistoryRecord => ({ timeline, lsn, reason, at, leader })),
  )
  return v.array(s.orNull(record))
})

export function parseHistory(stored: StoredValue | undefined): History | null {
  if (!stored) return null
  const all = s.read(HistoryKey, parseJson(stored.text))
  const records = all?.filter((record) => record !== null) ?? null
  return { version: stored.version, records, whole: all?.includes(null) === false }
}

export function printHistory(records: readonly HistoryRecord[]): Json {
  return records.map((record) => {
    const fields: Json[] = [record.timeline, record.lsn, record.reason]
    if (record.at !== null) fields.push(record.at)
    if (record.at !== null && record.leader !== null) fields.push(record.leader)
    return fields
  })
}

/**
 * Converts the key to the form that `parseTimelineHistory` returns for a history file. Where a later PITR has forked before a switchpoint,
 * `withRealEnds` lowers that switchpoint.
 */
export function switchesIn(history: History | null): readonly TimelineSwitch[] {
  return withRealEnds(
    (history?.records ?? []).map(({ timeline, lsn, reason }) => ({ timeline, switchpoint: lsn, reason })),
  )
}

/** The current timeline is the one after the last in the history. It is 1 for an empty list, and 0 without a list (spec dcs.md 2.8). */
export function clusterTimeline(history: History | null): Timeline {
  if (!history?.records) return UNKNOWN_TIMELINE
  const last = history.records.at(-1)
  return timeline(last ? last.timeline + 1 : 1)
}

/** The reason in the record of a timeline number that a promotion has skipped, because a lost member may have used that number already. */
const SKIPPED_REASON = 'passed over, the number may be in use elsewhere'

/**
 * Whether the cluster skipped the timeline number `own`. A server on that timeline has diverged at any position, because the cluster was never on
 * it.
 */
export function isSkippedTimeline(history: History | null, own: number | null): boolean {
  return history?.records?.some((record) => record.timeline === own && record.reason === SKIPPED_REASON) ?? false
}

/** The last timeline before `current` that the cluster has really been on, as far as the history tells. */
export function parentTimeline(history: History | null, current: Timeline): Timeline {
  const real = history?.records?.findLast((record) => record.timeline < current && record.reason !== SKIPPED_REASON)
  return real?.timeline ?? timeline(1)
}

/**
 * Returns the lines for the `history` key: the timeline switches as the history file has them, and each skipped timeline number as a timeline
 * that ended where it began. Without those added lines, the history of a timeline 3 that forked from 1 would look like the history of timeline 2,
 * and a server that really is on 2 would seem to be on the cluster's own timeline.
 */
export function withSkippedTimelines(
  switches: readonly TimelineSwitch[],
  current: Timeline,
): readonly TimelineSwitch[] {
  return asWritten(switches).flatMap((one, i) => {
    const skippedCount = (switches[i + 1]?.timeline ?? current) - one.timeline - 1
    if (skippedCount <= 0 || skippedCount > MAX_SKIPPED_TIMELINES) return [one]
    const skipped = Array.from({ length: skippedCount }, (_, k) => timeline(one.timeline + 1 + k))
    return [
      one,
      ...skipped.map((number) => ({ timeline: number, switchpoint: one.switchpoint, reason: SKIPPED_REASON })),
    ]
  })
}

/**
 * A server is on timeline `own`, and its WAL ends at `position`. Returns the LSN up to which that WAL can be the same as the cluster's. If the
 * cluster has left `own`, the result is at most the switchpoint at which it did. If the cluster's history lacks `own`, the switchpoint of the nearest
 * earlier timeline is used, because `own` has forked from an earlier one.
 * @param ownHistory the server's own timeline history, or `null` if it is unknown. If the server and the cluster left one timeline at different LSNs,
 * the lower LSN limits the result.
 */
export function sharedWalEnd(
  history: History | null,
  own: Timeline,
  position: Lsn,
  ownHistory: readonly TimelineSwitch[] | null = null,
): Lsn {
  const records = switchesIn(history)
  const possibleForks = (ownHistory ?? []).flatMap((switched) => {
    const clusterSwitch = records.find((record) => record.timeline === switched.timeline)
    const differs =
      clusterSwitch &&
      (clusterSwitch.writtenSwitchpoint ?? clusterSwitch.switchpoint) !==
        (switched.writtenSwitchpoint ?? switched.switchpoint)
    return differs ? [clusterSwitch.switchpoint, switched.switchpoint] : []
  })
  if (own !== UNKNOWN_TIMELINE && own < clusterTimeline(history)) {
    const clusterSwitch = records.findLast((record) => record.timeline <= own) ?? records[0]
    if (clusterSwitch) possibleForks.push(clusterSwitch.switchpoint)
  }
  return possibleForks.reduce((least, end) => (end < least ? end : least), position)
}
