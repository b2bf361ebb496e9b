// Chooses the backup and the timeline for a clone, if the source's archive has several histories because of a point-in-time recovery (PITR).

import type { Backup } from '../../backup/core/repository.ts'
import { backupForPoint, pointText, type RecoveryPoint, timelineAbandonedBefore } from '../../backup/core/restorable.ts'
import { backupsLeadingTo, knownTimelines, type TimelineFacts } from '../../backup/core/timelines.ts'
import { readPitr } from '../../cluster/wal/pitr-reason.ts'
import { parseTimeline } from '../../cluster/wal/timeline.ts'

const TIMELINES_MAX = 1000

/**
 * After a PITR, a cluster has two histories in its archive, and the archive does not say which of them ran at a given time. PostgreSQL would
 * follow the newer one, and a clone would silently lack commits.
 * @param read returns a file of the archive, or `null` if there is no such file
 * @returns why the user has to choose the timeline, or `null` if there is only one history until `atMs`
 */
export async function whyTimelineIsAmbiguous(
  backupTimeline: number,
  atMs: number,
  read: (name: string) => Promise<string | null>,
): Promise<string | null> {
  for (let timeline = backupTimeline + 1; timeline <= backupTimeline + TIMELINES_MAX; timeline++) {
    const history = await read(`${timeline.toString(16).toUpperCase().padStart(8, '0')}.history`)
    if (history === null) break
    const pitr = readPitr(history.trim().split('\t').at(-1) ?? '')
    const isForkAfterTarget = (pitr?.forkMs ?? 0) > atMs
    if (pitr && !isForkAfterTarget)
      return `timeline ${timeline} began with a recovery to an earlier state, so the archive has two histories. Set CLONE_TARGET_TIMELINE to ${timeline - 1} for a time before that recovery was made, or to latest for a time after it. If a copy has archived that timeline, latest is the copy's`
  }
  return null
}

/**
 * Chooses a backup that lies in the history of the target timeline.
 * @param cloneTargetTimeline empty if the user has not chosen
 * @returns the backup from which PostgreSQL can recover to `point`, or why there is none
 */
export function backupOnTargetTimeline(
  facts: TimelineFacts,
  point: RecoveryPoint,
  cloneTargetTimeline: string,
): Backup | string {
  const targetTimeline =
    cloneTargetTimeline === 'current'
      ? null
      : (parseTimeline(Number(cloneTargetTimeline)) ?? knownTimelines(facts)[0] ?? null)
  if (targetTimeline === null) return backupForPoint(facts.backups, point)
  const abandonedTimeline = cloneTargetTimeline === '' ? timelineAbandonedBefore(facts, targetTimeline, point) : null
  return abandonedTimeline === null
    ? backupForPoint(backupsLeadingTo(facts, targetTimeline), point)
    : `${pointText(point)} may be in two histories. Set CLONE_TARGET_TIMELINE to ${abandonedTimeline} for the data that a recovery has left behind, or to latest for those after it`
}
