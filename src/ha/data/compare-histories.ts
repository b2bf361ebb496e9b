/**
 * After a failover a member may have WAL that the new leader never got. It cannot follow that leader until it is rewound or copied anew, and timeline
 * numbers alone do not show it. This pure comparison finds from both histories whether the local WAL is a prefix of the leader's, and what a rewind
 * or a new copy would discard. A timeline's "number" is its ID, and a "line" is one timeline switch in a history file.
 */
import type { Lsn } from '../../cluster/wal/lsn.ts'
import { maxLsn, printLsn } from '../../cluster/wal/lsn.ts'
import { type Ancestry, asWritten, type Timeline, type TimelineSwitch } from '../../cluster/wal/timeline.ts'
import type { LastChange, LocalPosition, WalQuestion } from '../../ports/postgres-recovery.ts'

/** What the comparison found. `switchpoint` is where the leader left the local timeline. */
export interface HistoryComparison {
  /** The member needs a rewind or a new copy before it can follow the leader. */
  readonly needed: boolean
  /**
   * `behind-switch`, `past-switch`: the local WAL ends by `switchpoint`, or goes beyond it. `shutdown-checkpoint-lost`: a former primary's last
   * checkpoint begins before `switchpoint`, but does not end there. `number-used-twice`, `other-wal`: see `isNumberUsedTwice`.
   */
  readonly because:
    | 'local-timeline-newer'
    | 'same-timeline'
    | 'number-used-twice'
    | 'other-wal'
    | 'behind-switch'
    | 'past-switch'
    | 'shutdown-checkpoint-lost'
    | 'not-an-ancestor'
  readonly switchpoint: Lsn | null
}

/** The history that the leader's server reports. Its WAL is flushed up to `lsn`. */
export interface LeaderHistory extends Ancestry {
  readonly lsn: Lsn
}

/** What the local files say in addition to the server's position. */
export interface LocalFiles {
  /** The switches that led to the local timeline; `null`: there is no history file. */
  readonly history: readonly TimelineSwitch[] | null
  /**
   * The end of the shutdown checkpoint record, or 0 if it is unreadable. If the leader did not branch off exactly at the end of a former
   * primary's last record, that primary has WAL that the leader never had.
   */
  readonly checkpointEnd: Lsn
}

/** Compares where the local server stands with the history of the leader. `local` was read before the leader was asked. */
export function compareHistories(local: LocalPosition, leader: LeaderHistory, files: LocalFiles): HistoryComparison {
  const { history } = leader
  const { checkpointEnd } = files
  if (local.timeline > leader.timeline) return { needed: true, because: 'local-timeline-newer', switchpoint: null }
  if (local.timeline === leader.timeline) return compareOnSameTimelineId(local, leader, files)
  const line = history.find((one) => one.timeline >= local.timeline)
  if (!line || line.timeline !== local.timeline) return { needed: true, because: 'not-an-ancestor', switchpoint: null }
  const { switchpoint } = line
  // The leader's timeline of that number may have begun at another LSN than the local one, which is then no ancestor of the leader's. That cannot be
  // checked if `line` is the first in the leader's history, as it is if the leader lacked the earlier history file at its promotion.
  if (line !== history[0] && !hasSameAncestors(local, leader, files))
    return { needed: true, because: 'not-an-ancestor', switchpoint: null }
  if (local.inRecovery) {
    const past = local.lsn > switchpoint
    return { needed: past, because: past ? 'past-switch' : 'behind-switch', switchpoint }
  }
  // For a former primary, `local.lsn` is where its shutdown checkpoint begins, so its WAL goes on beyond that position.
  if (local.lsn >= switchpoint) return { needed: true, because: 'past-switch', switchpoint }
  if (checkpointEnd !== switchpoint) return { needed: true, because: 'shutdown-checkpoint-lost', switchpoint }
  return { needed: false, because: 'behind-switch', switchpoint }
}

/**
 * Compares two servers whose timelines have the same number. If the DCS has lost its record of a promotion, two members may each have begun a
 * timeline with that number. PostgreSQL and pg_rewind take both for one timeline, so the WAL of one would be replayed on top of the other.
 */
function compareOnSameTimelineId(local: LocalPosition, leader: LeaderHistory, files: LocalFiles): HistoryComparison {
  const isPrefix = hasSameAncestors(local, leader, files) && local.lsn <= leader.lsn
  return { needed: !isPrefix, because: isPrefix ? 'same-timeline' : 'number-used-twice', switchpoint: null }
}

/** Whether the same switches lead to the number of the local timeline in both histories. */
function hasSameAncestors(local: LocalPosition, leader: LeaderHistory, files: LocalFiles): boolean {
  const own = asWritten(files.history ?? [])
  const theirs = asWritten(leader.history).filter(({ timeline }) => timeline < local.timeline)
  const isSame = (line: TimelineSwitch, i: number): boolean =>
    line.timeline === theirs[i]?.timeline && line.switchpoint === theirs[i].switchpoint
  // The history is empty if its file is missing, or only skips timeline numbers.
  return own.length === 0 || (own.length === theirs.length && own.every(isSame))
}

/**
 * The WAL on the local timeline that the leader has too, if the histories are to be believed. Two members that began one number at the same LSN
 * have equal histories, so that WAL has to be compared as well. `null`: there is none.
 */
export function sharedWal(
  local: LocalPosition,
  leader: LeaderHistory,
  files: LocalFiles,
  { because, switchpoint }: HistoryComparison,
): WalQuestion | null {
  const limit = because === 'same-timeline' ? leader.lsn : switchpoint
  if (limit === null) return null
  const own = maxLsn(local.lsn, files.checkpointEnd)
  const end = own < limit ? own : limit
  return end > (files.history?.at(-1)?.switchpoint ?? 0) ? { timeline: local.timeline, end, leader } : null
}

/** The result if the WAL that `sharedWal` names differs between the two servers. Nothing shows where the two histories part. */
export const OTHER_WAL: HistoryComparison = { needed: true, because: 'other-wal', switchpoint: null }

/** Whether the leader has another history under the number of the local timeline, which neither PostgreSQL nor pg_rewind would notice. */
export function isNumberUsedTwice({ because }: HistoryComparison): boolean {
  return because === 'number-used-twice' || because === 'other-wal'
}

/** What a member has that its leader never had, and that a rewind or a new copy throws away. */
export interface DiscardedWal {
  readonly timeline: Timeline
  /** Where the histories fork; `null`: the leader does not know the local timeline, so the fork is unknown. */
  readonly from: Lsn | null
  readonly to: Lsn
  /** The size of the lost WAL; `null` if the fork (`from`) is unknown. */
  readonly bytes: number | null
}

/** How far the local WAL goes, as far as that is known. */
export interface LocalEnd {
  readonly end: Lsn
  /** The last WAL record with a client's change. A server that recovers from a crash may add 16 MB of WAL after it that holds no such change. */
  readonly lastChange: LastChange | null
}

/**
 * Describes what a rewind or a new copy would discard. Returns `null` if neither is needed, or if the last change by a client lies before the fork.
 */
export function lossOf(
  local: LocalPosition,
  found: HistoryComparison,
  { end, lastChange }: LocalEnd,
): DiscardedWal | null {
  if (!found.needed) return null
  if (lastChange && found.switchpoint !== null && lastChange.begin < found.switchpoint) return null
  const to = lastChange?.end ?? (end > local.lsn ? end : local.lsn)
  const from = found.switchpoint !== null && found.switchpoint <= to ? found.switchpoint : null
  return { timeline: local.timeline, from, to, bytes: from === null ? null : to - from }
}

export function lossText({ timeline, from, to, bytes }: DiscardedWal, leader: string): string {
  if (from === null)
    return `WAL on timeline ${timeline} up to ${printLsn(to)} is not in the history of ${leader}, from where on is not known`
  return `${bytes} bytes of WAL on timeline ${timeline} from ${printLsn(from)} to ${printLsn(to)} are not in the history of ${leader}`
}
