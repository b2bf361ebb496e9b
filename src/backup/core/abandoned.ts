/*
 * Decides whether a repository that a cluster is about to use holds abandoned WAL, from a history that the cluster does not share, which its members
 * could replay in place of their own.
 *
 * Invariant: a repository is refused only if its WAL is proved to be harmful. Failovers and PITRs also leave abandoned WAL in the cluster's own
 * repository. That WAL is harmless: its timelines have unique numbers below the current one, and PostgreSQL prefers a newer timeline's segments.
 */
import { readPitr } from '../../cluster/wal/pitr-reason.ts'
import { parseTimelineHistory, type Timeline, type TimelineSwitch } from '../../cluster/wal/timeline.ts'
import type { WalArchive } from './wal-archive.ts'

/** The primary's timeline, and the text of its history file. */
export interface CurrentHistory {
  readonly timeline: Timeline
  readonly history: string
}

/**
 * Maps each timeline of a history to the switch with which it began. The lines are parsed one by one to get each switchpoint as the file has it,
 * because that is what identifies a timeline. Given the whole file, `parseTimelineHistory` may lower switchpoints (see `withRealEnds`).
 */
function switchesByNewTimeline(last: Timeline, history: string): ReadonlyMap<Timeline, TimelineSwitch> {
  const lines = history.split('\n').flatMap((line) => parseTimelineHistory(line))
  return new Map(lines.map((line, i) => [lines[i + 1]?.timeline ?? last, line]))
}

/**
 * Only segment names and history files are compared. They cannot show abandoned WAL that ends within the segment of a promotion, nor a timeline
 * that began at the same position and with the same ID as the cluster's.
 * @returns a description of the abandoned WAL in the archive, or `null` if nothing is proved to be harmful
 */
export function harmfulWalIn({ runs, histories, segmentBytes }: WalArchive, current: CurrentHistory): string | null {
  const archived = [...runs.keys(), ...histories.keys()]
  const later = archived.find((one) => one > current.timeline)
  if (later !== undefined) return `it has timeline ${later}, and the cluster is on timeline ${current.timeline}`
  const own = switchesByNewTimeline(current.timeline, current.history)
  for (const [last, history] of histories)
    for (const [next, theirs] of switchesByNewTimeline(last, history)) {
      const ours = own.get(next)
      if (ours && (ours.timeline !== theirs.timeline || ours.switchpoint !== theirs.switchpoint))
        return `its timeline ${next} is not the cluster's timeline ${next}`
    }
  for (const [next, { timeline, switchpoint, reason }] of own) {
    // After a recovery from this repository, the cluster may not have archived its new timeline yet.
    if (archived.includes(next) || readPitr(reason)) continue
    if (runs.get(timeline)?.some(({ last }) => last * segmentBytes >= switchpoint))
      return `its timeline ${timeline} goes on after the cluster left it for timeline ${next}`
  }
  return null
}
