/*
 * Chooses the backup for a point-in-time recovery (PITR) whose target is an LSN or a named restore point.
 */
import { type Lsn, parseLsn, printLsn } from '../../cluster/wal/lsn.ts'
import { readPitr } from '../../cluster/wal/pitr-reason.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { Backup } from './repository.ts'
import { switchesOf, type TimelineFacts } from './timelines.ts'

/** A recovery target other than a time: an LSN, or a restore point of `pg_create_restore_point`. */
export type RecoveryPoint =
  | { readonly kind: 'position'; readonly lsn: Lsn }
  | { readonly kind: 'name'; readonly name: string }

export function positionPoint(text: string): RecoveryPoint | null {
  const lsn = text.includes('/') ? parseLsn(text) : null
  return lsn === null ? null : { kind: 'position', lsn }
}

export function pointText(point: RecoveryPoint): string {
  return point.kind === 'position' ? `LSN ${printLsn(point.lsn)}` : `the restore point ${point.name}`
}

/**
 * No tool knows where in the WAL a restore point is, so a recovery to one starts from the oldest backup.
 * @param backups the backups that lead to the wanted timeline, oldest first
 * @returns the backup to start from, or the reason why there is none
 */
export function backupForPoint(backups: readonly Backup[], point: RecoveryPoint): Backup | string {
  const usable = backups.filter(
    ({ hasErrors, stopLsn }) => !hasErrors && (point.kind === 'name' || (stopLsn !== null && stopLsn <= point.lsn)),
  )
  const preferred = point.kind === 'name' ? usable : usable.toReversed()
  return preferred.find(({ test }) => !test?.problem) ?? preferred[0] ?? `no backup ends before ${pointText(point)}`
}

/**
 * Detects an ambiguous target. After a PITR, an LSN beyond the fork can exist both on the abandoned timeline and on the new one.
 * @returns the timeline that a PITR has abandoned at or before the LSN of `point`, or `null` if there is none
 */
export function timelineAbandonedBefore(
  facts: Pick<TimelineFacts, 'histories'>,
  followed: Timeline,
  point: RecoveryPoint,
): Timeline | null {
  if (point.kind === 'name') return null
  const left = switchesOf(facts, followed).findLast((one) => one.switchpoint <= point.lsn && readPitr(one.reason))
  return left?.timeline ?? null
}
