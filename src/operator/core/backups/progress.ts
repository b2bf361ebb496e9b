/*
 * The state machine of a Backup, the Kubernetes object by which a user asks for one backup. It goes from `Pending` through `Running` to `Completed`
 * or `Failed`, and is `Expired` once retention has removed the backup. A `Report` is what the leader's agent says about its backup repository.
 */

import type { BackupStatus } from '../kinds/status.ts'
import { type Backup, nameOf } from '../kubernetes.ts'
import { momentMs, printMoment } from '../moments.ts'
import type { Report, ReportOutcome } from './report.ts'

type Phase = NonNullable<BackupStatus['phase']>

export const phaseOf = (backup: Backup): Phase => backup.status?.phase ?? 'Pending'

/** Whether the Backup still waits or runs. */
export function isBackupUnfinished(backup: Backup): boolean {
  return phaseOf(backup) === 'Pending' || phaseOf(backup) === 'Running'
}

export interface BackupStep {
  /**
   * What the caller has to do. `note`: only write the status. `order`: write it, and then ask the leader for a backup. `complete`: save the Secret
   * that describes the repository, and then write the status.
   */
  readonly kind: 'note' | 'order' | 'complete'
  /** This is a merge patch for the Backup's status. */
  readonly status: BackupStatus
}

const ATTEMPTS_MAX = 3
/** A request for a backup is not repeated within this time, because an agent that is reading its repository begins only in its next cycle. */
const BEGIN_MS = 20_000
/** A Backup waits this long for a leader that can read the repository. */
const LEADER_WAIT_MS = 3_600_000

/**
 * Decides the next step of an unfinished Backup. It is complete when the repository has a backup that began after the operator asked for one, so
 * neither a failover nor a new operator loses track of it. It stays `Pending` while another backup runs or no leader can read the repository. A
 * backup that a failover has interrupted is requested again.
 */
export function nextBackupStep(backup: Backup, report: ReportOutcome, nowMs: number): BackupStep {
  const phase = phaseOf(backup)
  // With `refused` the Backup fails at once. With `unknown` there is no report at present, and the Backup waits for one.
  if (report.kind === 'refused') return statusOnly('Failed', report.reason)
  if (report.kind === 'unknown') {
    const sinceMs = momentMs(backup.status?.waitingSince ?? '') ?? nowMs
    if (nowMs - sinceMs > LEADER_WAIT_MS) return statusOnly('Failed', `given up after an hour: ${report.reason}`)
    return { kind: 'note', status: { phase, reason: report.reason, waitingSince: printMoment(sinceMs) } }
  }
  const made = phase === 'Running' ? requestedBackup(backup, report) : undefined
  if (made) {
    const { hasErrors, ...facts } = made
    if (hasErrors) return statusOnly('Failed', `the backup ${made.label} has pages with wrong checksums`)
    return { kind: 'complete', status: { ...statusOnly('Completed', null).status, ...facts, order: null } }
  }
  if (report.isBusy)
    return statusOnly(phase, phase === 'Running' ? null : 'another backup or a test restore is under way')
  return order(backup, report, nowMs)
}

/**
 * Asks the leader for a backup. `status.order` records when, how often, and which backup was the newest before, so that `requestedBackup` can
 * recognize the result.
 */
function order(backup: Backup, report: Report, nowMs: number): BackupStep {
  const attempts = backup.status?.order?.attempts ?? 0
  const orderedMs = momentMs(backup.status?.order?.at ?? '')
  if (orderedMs !== null && nowMs - orderedMs < BEGIN_MS) return statusOnly('Running', report.failure)
  if (attempts >= ATTEMPTS_MAX) return statusOnly('Failed', report.failure ?? `it was interrupted ${attempts} times`)
  const request = {
    at: printMoment(nowMs),
    attempts: attempts + 1,
    notBefore: report.readAt,
    after: report.backups.at(-1)?.label ?? '',
  }
  return { kind: 'order', status: { ...statusOnly('Running', null).status, order: request } }
}

/** Finds a backup of a sufficient type that began after the request in `status.order`. */
function requestedBackup(backup: Backup, { backups }: Report): Report['backups'][number] | undefined {
  const request = backup.status?.order
  return backups.find(
    ({ label, type, startedAt }) =>
      startedAt >= (request?.notBefore ?? '') &&
      label !== (request?.after ?? '') &&
      (type === 'full' || type === (backup.spec?.type ?? '')),
  )
}

function statusOnly(phase: Phase, reason: string | null): BackupStep {
  return { kind: 'note', status: { phase, reason, waitingSince: null } }
}

/**
 * Tells whether retention has removed the backup from its repository: it finished before `restorableFrom`, the earliest time that can be restored.
 * @param series identifies the repository and the major version that the report covers; a backup of another series never counts as expired
 */
export function hasExpired(backup: Backup, { restorableFrom }: Report, series: string): boolean {
  return (
    phaseOf(backup) === 'Completed' &&
    (backup.status?.series ?? '') === series &&
    (backup.status?.finishedAt ?? '') < restorableFrom
  )
}

export function oldestFirst(backups: readonly Backup[]): readonly Backup[] {
  const key = (backup: Backup): string => `${backup.metadata?.creationTimestamp ?? ''} ${nameOf(backup)}`
  return [...backups].sort((a, b) => (key(a) < key(b) ? -1 : 1))
}
