// Reads the target of a point-in-time recovery (a time, an LSN or a restore point), and chooses the backup for it.

import { epochMs, parseTimestamp, printTimestamp, printUtcSeconds, utcTimestamp } from '../../cluster/text/timestamp.ts'
import { type Lsn, parseLsn, printLsn } from '../../cluster/wal/lsn.ts'
import { readPitr } from '../../cluster/wal/pitr-reason.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import { type Backup, backupBefore, type Repository } from './repository.ts'
import { switchesOf, type TimelineFacts } from './timelines.ts'

/**
 * Parses the time to which a user wants to restore. A time without a zone is refused, because the client, the server and the user may each
 * assume another zone, and an error of an hour is noticed too late.
 * @returns milliseconds since 1970, or what is wrong with the text
 */
export function parseMoment(text: string, nowMs: number): number | string {
  const at = /\d:\d\d/.test(text) ? parseTimestamp(text) : null
  const shown = `'${text.slice(0, 60)}'`
  if (!at) return `${shown} is no moment: write it like '${example(nowMs)}'`
  const ms = epochMs(at)
  if (ms === null) return `${shown} has no time zone: if you mean UTC, write it like '${printTimestamp(at, ' ')}+00'`
  return ms > nowMs ? `${shown} has not come yet: it is ${printUtcSeconds(nowMs)}` : ms
}

function example(nowMs: number): string {
  return `${printTimestamp(utcTimestamp(nowMs - 3_600_000), ' ').slice(0, 19)}+00`
}

/**
 * Chooses whether to restore from the present backups or from those before a major upgrade, which the repository keeps as an earlier database. The
 * present ones are used, unless only an earlier database has the backup `label` or a backup that ended by `atMs`.
 * @param atMs the target time, or `null` if the target is the newest state, an LSN or a restore point
 */
export function databaseFor(present: Repository, atMs: number | null, label: string | null): Repository {
  const all = [present, ...(present.earlier ?? [])]
  if (label !== null) return all.find(({ backups }) => backups.some((one) => one.label === label)) ?? present
  if (atMs === null) return present
  const firstMs = ({ backups }: Repository): number => backups[0]?.stopMs ?? Number.MAX_SAFE_INTEGER
  const byAge = all.toSorted((one, other) => firstMs(one) - firstMs(other))
  return byAge.findLast((one) => firstMs(one) <= atMs) ?? byAge[0] ?? present
}

/**
 * @param atMs `null` for the newest state
 * @returns the backup to start from, or the reason why there is none
 */
export function backupFor(repository: Repository, atMs: number | null, stanza: string): Backup | string {
  const { backups, earlier, problem } = repository
  const [first] = backups
  if (!first && earlier)
    return `the repository has no backup of ${stanza} since its last change of major version. For an earlier moment: matriarchctl clone --at TIME`
  if (!first)
    return problem === null
      ? `the repository has no backup of ${stanza}`
      : `the repository has no usable stanza ${stanza}: ${problem}`
  const found = backupBefore(backups, atMs ?? Number.POSITIVE_INFINITY)
  return (
    found ??
    `the first moment that can be restored is ${printUtcSeconds(first.stopMs)}, when the oldest backup was finished`
  )
}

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
