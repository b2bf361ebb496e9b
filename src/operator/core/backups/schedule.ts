import type { JsonObject } from '../../../cluster/text/json.ts'
import { shortForm } from '../../../cluster/text/values.ts'
import { mapAt, textAt, valueAt } from '../fields.ts'
import { momentMs, printMoment } from '../moments.ts'
import { BACKUP, SCHEDULE_LABEL } from './kinds.ts'
import { isBackupUnfinished, phaseOf } from './progress.ts'
import { dueTimes } from './timetable.ts'

export interface ScheduleVerdict {
  /** The caller creates this Backup before it writes the status. Its name contains the due time, so a retry makes no second backup. */
  readonly backup: JsonObject | null
  readonly status: JsonObject
  /** The next due time in milliseconds since 1970, or `null` if there is none until the object changes. */
  readonly nextMs: number | null
  /** The caller deletes these expired and older failed Backups of the schedule. */
  readonly obsolete: readonly JsonObject[]
}

/** A schedule keeps this many of its failed Backups, so that their reasons can still be read. */
const FAILURES_KEPT = 3

/**
 * Whether the cluster is scaled to 0 and has stopped. The manifest alone does not tell, because `min_instances` may keep the cluster running. The
 * status alone lags behind a start.
 */
function isStopped(cluster: JsonObject | null): boolean {
  return valueAt(cluster, 'spec', 'numberOfInstances') === 0 && textAt(cluster, 'status', 'phase') === 'Stopped'
}

/**
 * Decides what a ScheduledBackup asks for now. Of several missed times, it catches up only on the last.
 * @param backups the Backups of its cluster, oldest first
 * @param cluster the cluster's manifest, or `null` if there is none
 */
export function judgeSchedule(
  schedule: JsonObject,
  backups: readonly JsonObject[],
  nowMs: number,
  cluster: JsonObject | null = null,
): ScheduleVerdict {
  const name = textAt(schedule, 'metadata', 'name')
  const own = backups.filter((backup) => textAt(backup, 'metadata', 'labels', SCHEDULE_LABEL) === name)
  const obsolete = [
    ...own.filter((backup) => phaseOf(backup) === 'Expired'),
    ...own.filter((backup) => phaseOf(backup) === 'Failed').slice(0, -FAILURES_KEPT),
  ]
  const withoutBackup = (reason: string | null, nextMs: number | null): ScheduleVerdict => {
    const nextScheduleTime = nextMs === null ? null : printMoment(nextMs)
    return { backup: null, status: { reason, nextScheduleTime }, nextMs, obsolete }
  }
  const text = textAt(schedule, 'spec', 'schedule')
  const times = dueTimes(text, nowMs)
  if (!times)
    return withoutBackup(
      `spec.schedule is ${shortForm(text)}: expected times such as "0 2 * * *", "daily 02:00" or "every 6 hours"`,
      null,
    )
  if (valueAt(schedule, 'spec', 'suspend') === true) return withoutBackup('spec.suspend is true', null)
  if (isStopped(cluster)) return withoutBackup('the cluster is stopped: backups are skipped until it runs again', null)
  const createdMs = momentMs(textAt(schedule, 'metadata', 'creationTimestamp')) ?? nowMs
  const lastScheduledMs = momentMs(textAt(schedule, 'status', 'lastScheduleTime'))
  const isImmediate = lastScheduledMs === null && valueAt(schedule, 'spec', 'immediate') === true
  if (!isImmediate && times.lastMs <= (lastScheduledMs ?? createdMs)) return withoutBackup(null, times.nextMs)
  const running = own.find(isBackupUnfinished)
  if (running) return withoutBackup(`waits for the Backup ${textAt(running, 'metadata', 'name')}`, times.nextMs)
  const at = printMoment(Math.max(createdMs, times.lastMs))
  const metadata = {
    name: `${name}-${at.replace(/\D/g, '')}`,
    namespace: textAt(schedule, 'metadata', 'namespace'),
    labels: { [SCHEDULE_LABEL]: name },
  }
  const spec = { cluster: mapAt(schedule, 'spec', 'cluster'), type: textAt(schedule, 'spec', 'type') }
  const verdict = withoutBackup(null, times.nextMs)
  return { ...verdict, backup: { ...BACKUP, metadata, spec }, status: { ...verdict.status, lastScheduleTime: at } }
}
