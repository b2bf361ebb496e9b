import { clusterTimeline } from '../../../cluster/keys/history.ts'
import type { Timeline } from '../../../cluster/wal/timeline.ts'
import type { RaceFacts } from './facts.ts'

/** How PostgreSQL names a recovery target in a timeline history file. It does not translate these words. */
const RECOVERY_TARGET = /^(before |after |at restore point |reached consistency)/

/**
 * Returns this member's timeline if it was the last leader, shut down cleanly, and was then restored by a manual PITR;
 * otherwise `null`. A timeline that the DCS does not know usually means that the DCS is outdated. But an agent's
 * promotion never stops at a recovery target, so a timeline that began at one is the DBA's work, and the WAL after the
 * target was given up on purpose.
 */
export function timelineOfPitr({
  view,
  name,
  position,
}: Pick<RaceFacts, 'view' | 'name' | 'position'>): Timeline | null {
  const { status, history } = view
  if (status.shutdownLsn === undefined || status.leader?.name !== name || !position?.timeline) return null
  const isNew = position.timeline > Math.max(status.timeline ?? 1, clusterTimeline(history))
  return isNew && RECOVERY_TARGET.test(position.timelineSwitches?.at(-1)?.reason ?? '') ? position.timeline : null
}
