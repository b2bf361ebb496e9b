import { lastDueMs, nextDueMs, parseSchedule } from '../../../cluster/settings/backup-plan.ts'
import { shortForm } from '../../../cluster/text/values.ts'
import type { ScheduleStatus } from '../kinds/status.ts'
import { type Backup, type Cluster, type Kinds, labelOf, nameOf, namespaceOf, objectOf } from '../kubernetes.ts'
import { momentMs, printMoment } from '../moments.ts'
import { SCHEDULE_LABEL } from '../names.ts'
import { isBackupUnfinished, phaseOf } from './progress.ts'

export interface ScheduleVerdict {
  /** The caller creates this Backup before it writes the status. Its name contains the due time, so a retry makes no second backup. */
  readonly backup: Backup | null
  readonly status: ScheduleStatus
  /** The next due time in milliseconds since 1970, or `null` if there is none until the object changes. */
  readonly nextMs: number | null
  /** The caller deletes these expired and older failed Backups of the schedule. */
  readonly obsolete: readonly Backup[]
}

/** A schedule keeps this many of its failed Backups, so that their reasons can still be read. */
const FAILURES_KEPT = 3

/**
 * Whether the cluster is scaled to 0 and has stopped. The manifest alone does not tell, because `min_instances` may keep the cluster running. The
 * status alone lags behind a start.
 */
function isStopped(cluster: Cluster | null): boolean {
  return cluster?.spec?.numberOfInstances === 0 && cluster?.status?.phase === 'Stopped'
}

/**
 * Decides what a ScheduledBackup asks for now. Of several missed times, it catches up only on the last.
 * @param backups the Backups of its cluster, oldest first
 * @param cluster the cluster's manifest, or `null` if there is none
 */
export function judgeSchedule(
  schedule: Kinds['ScheduledBackup'],
  backups: readonly Backup[],
  nowMs: number,
  cluster: Cluster | null = null,
): ScheduleVerdict {
  const name = nameOf(schedule)
  const own = backups.filter((backup) => labelOf(backup, SCHEDULE_LABEL) === name)
  const obsolete = [
    ...own.filter((backup) => phaseOf(backup) === 'Expired'),
    ...own.filter((backup) => phaseOf(backup) === 'Failed').slice(0, -FAILURES_KEPT),
  ]
  const withoutBackup = (reason: string | null, nextMs: number | null): ScheduleVerdict => {
    const nextScheduleTime = nextMs === null ? null : printMoment(nextMs)
    return { backup: null, status: { reason, nextScheduleTime }, nextMs, obsolete }
  }
  const text = schedule.spec?.schedule ?? ''
  const parsed = parseSchedule(text)
  if (!parsed)
    return withoutBackup(
      `spec.schedule is ${shortForm(text)}: expected times such as "0 2 * * *", "daily 02:00" or "every 6 hours"`,
      null,
    )
  const times = { lastMs: lastDueMs(parsed, nowMs), nextMs: nextDueMs(parsed, nowMs) }
  if (schedule.spec?.suspend === true) return withoutBackup('spec.suspend is true', null)
  if (isStopped(cluster)) return withoutBackup('the cluster is stopped: backups are skipped until it runs again', null)
  const createdMs = momentMs(schedule.metadata?.creationTimestamp ?? '') ?? nowMs
  const lastScheduledMs = momentMs(schedule.status?.lastScheduleTime ?? '')
  const isImmediate = lastScheduledMs === null && schedule.spec?.immediate === true
  if (!isImmediate && times.lastMs <= (lastScheduledMs ?? createdMs)) return withoutBackup(null, times.nextMs)
  const running = own.find(isBackupUnfinished)
  if (running) return withoutBackup(`waits for the Backup ${nameOf(running)}`, times.nextMs)
  const at = printMoment(Math.max(createdMs, times.lastMs))
  const metadata = {
    name: `${name}-${at.replace(/\D/g, '')}`,
    namespace: namespaceOf(schedule),
    labels: { [SCHEDULE_LABEL]: name },
  }
  const { cluster: target = { name: '' }, type = 'full' } = schedule.spec ?? {}
  const verdict = withoutBackup(null, times.nextMs)
  return {
    ...verdict,
    backup: objectOf('Backup', { metadata, spec: { cluster: target, type } }),
    status: { ...verdict.status, lastScheduleTime: at },
  }
}
