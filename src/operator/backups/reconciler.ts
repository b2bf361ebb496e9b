// The operator's side of backups. It creates Backup objects from ScheduledBackups, has the leader's agent make each backup, and copies the agent's
// backup report into the objects' status.

import { createHash } from 'node:crypto'
import { isObject, type Json } from '../../cluster/text/json.ts'
import type { ApiOutcome } from '../api.ts'
import { hasExpired, isBackupUnfinished, nextBackupStep, phaseOf } from '../core/backups/progress.ts'
import { backupSummary, type Report, type ReportOutcome } from '../core/backups/report.ts'
import { judgeSchedule } from '../core/backups/schedule.ts'
import { asMap } from '../core/kinds/field.ts'
import type { Texts } from '../core/kinds/parts.ts'
import { type Backup, type Cluster, type Kinds, nameOf, referenceOf, typeOf, uidOf } from '../core/kubernetes.ts'
import { repositorySecretOf } from '../core/names.ts'
import { addressOf } from '../core/origin/repository.ts'
import type { Settings } from '../core/settings.ts'
import { readObject, readRepositoryVariables, type Scope, writeSecret } from '../origin/variables.ts'
import { askForReport, findLeader, type Leader } from './leader.ts'

/** A cluster with the Backups and ScheduledBackups that refer to it. */
export interface ClusterBackups {
  /** The cluster's manifest, or `null` if no cluster has the name that the Backups and ScheduledBackups refer to. */
  readonly cluster: Cluster | null
  /** Oldest first. */
  readonly backups: readonly Backup[]
  readonly schedules: readonly Kinds['ScheduledBackup'][]
}

/** Describes the repository and the major version of the leader's backups. */
interface Repository {
  /** The environment variables that locate the repository, with their credentials. A completed Backup keeps them in a Secret. */
  readonly place: Texts
  readonly version: string
  /** This digest of the repository's ID and address is the same for all backups that one report lists. */
  readonly series: string
}

const NO_CLUSTER = 'spec.cluster.name names no cluster in this namespace'
/** The interval while a Backup is unfinished and there is a leader. */
const RUNNING_POLL_MS = 2000
/** The interval while an unfinished Backup has no leader, or the leader gives no report, is busy, or lists no backup yet. */
const UNSETTLED_POLL_MS = 15_000
/**
 * The backup report is polled this often while the recovery window ends before the present. No member key changes when the window reaches the
 * present again, so no watch would tell the operator.
 */
const WINDOW_GAP_POLL_MS = 30_000
/** The leader's backup report is polled this often, because the agents also make backups on their own schedule. */
const REPORT_EVERY_MS = 300_000

/**
 * Reconciles a cluster's ScheduledBackups, its Backups and `status.backup`.
 * @returns the milliseconds until the next reconcile, or `null` to wait for a change
 * @throws when the API server or the leader stops answering half way
 */
export async function reconcileBackups(
  scope: Scope,
  objects: ClusterBackups,
  settings: Settings,
  nowMs: number,
): Promise<number | null> {
  const { cluster, backups, schedules } = objects
  const waitsMs: number[] = []
  for (const schedule of schedules) {
    const { backup, status, obsolete, nextMs } = judgeSchedule(schedule, backups, nowMs, cluster)
    if (backup) expectDone(await scope.api.create(backup, scope.budget))
    await writeStatus(scope, schedule, cluster ? status : { ...status, reason: NO_CLUSTER })
    for (const old of obsolete) await scope.api.delete(referenceOf(old), scope.budget, { uid: uidOf(old) })
    if (nextMs !== null) waitsMs.push(Math.min(nextMs - nowMs, REPORT_EVERY_MS))
  }
  const leader = cluster && (await findLeader(scope, cluster, settings))
  const report: ReportOutcome = cluster
    ? await askForReport(scope, cluster, leader)
    : { kind: 'unknown', reason: NO_CLUSTER }
  if (cluster) await writeStatus(scope, cluster, { backup: backupSummary(report) })
  if (backups.length > 0) await advanceOneBackup(scope, backups, { leader, report }, nowMs)
  if (backups.some(isBackupUnfinished)) waitsMs.push(leader ? RUNNING_POLL_MS : UNSETTLED_POLL_MS)
  // `refused` means that the cluster makes no backups, so there is no report to poll.
  if (leader && report.kind !== 'refused') waitsMs.push(nextReportMs(report))
  return waitsMs.length === 0 ? null : Math.min(...waitsMs)
}

function nextReportMs(report: ReportOutcome): number {
  if (report.kind !== 'report' || report.isBusy || report.backups.length === 0) return UNSETTLED_POLL_MS
  // The recovery window ends before the present if it has no interval, or if its last one no longer grows with the archive (`isOpen`).
  return report.window?.intervals.at(-1)?.isOpen === false || report.window?.intervals.length === 0
    ? WINDOW_GAP_POLL_MS
    : REPORT_EVERY_MS
}

/**
 * Advances only one of the Backups that have neither completed nor failed, because the leader makes one backup at a time. The other unfinished ones
 * are marked as waiting, and those that the repository no longer keeps as `Expired`.
 */
async function advanceOneBackup(
  scope: Scope,
  backups: readonly Backup[],
  { leader, report }: { readonly leader: Leader | null; readonly report: ReportOutcome },
  nowMs: number,
): Promise<void> {
  const repository = leader && report.kind === 'report' ? await readRepository(scope, leader, report) : null
  const active = backups.find((one) => phaseOf(one) === 'Running') ?? backups.find(isBackupUnfinished)
  const name = nameOf(active)
  for (const other of backups) {
    if (other !== active && isBackupUnfinished(other))
      await writeStatus(scope, other, { phase: phaseOf(other), reason: 'waits for an earlier Backup' })
    if (repository && report.kind === 'report' && hasExpired(other, report, repository.series))
      await writeStatus(scope, other, { phase: 'Expired', reason: 'the repository keeps only newer backups' })
  }
  // The Backup is read again, because the watch may not have delivered the operator's last write yet.
  const backup = active && (await readObject(scope, 'Backup', name))
  if (!backup || !isBackupUnfinished(backup) || uidOf(backup) !== uidOf(active)) return
  const step = nextBackupStep(backup, report, nowMs)
  if (step.kind === 'complete' && repository) {
    const { place, ...facts } = repository
    const ownerReferences = [{ ...typeOf('Backup'), name, uid: uidOf(backup) }]
    await writeSecret(scope, { name: repositorySecretOf(name), ownerReferences }, place)
    return writeStatus(scope, backup, { ...step.status, ...facts })
  }
  await writeStatus(scope, backup, step.status)
  const work = backup.spec?.type === 'incremental' ? 'incremental' : 'full'
  if (step.kind === 'order') await leader?.agent.orderBackup({ work }, { signal: scope.budget.signal })
}

async function readRepository(scope: Scope, { pod }: Leader, { series: { id, version } }: Report): Promise<Repository> {
  const place = await readRepositoryVariables(scope, pod)
  const series = createHash('sha256')
    .update(`${id}\n${addressOf(place)}`)
    .digest('hex')
    .slice(0, 16)
  return { place, version, series }
}

/** @param changes a `null` removes a key */
async function writeStatus<T extends Cluster | Kinds['Backup' | 'ScheduledBackup']>(
  { api, budget }: Scope,
  object: T,
  changes: NonNullable<T['status']>,
): Promise<void> {
  if (!isAlreadyApplied(changes, object.status ?? {}))
    expectDone(await api.merge(referenceOf(object), { status: changes }, budget, 'status'))
}

/** Whether the merge patch `change` would leave `value` as it is. */
function isAlreadyApplied(change: Json, value: Json | undefined): boolean {
  return isObject(change)
    ? Object.entries(change).every(([key, part]) => isAlreadyApplied(part, asMap(value)[key]))
    : change === (value ?? null)
}

function expectDone(outcome: ApiOutcome): void {
  if (outcome.kind === 'refused' || outcome.kind === 'unknown') throw new Error(outcome.reason)
}
