/**
 * These conditions in the status of a cluster's Kubernetes object report what can fail while all members run: archiving, backups, and any other
 * problem that the agents list. A false one causes a Warning event and appears in `status.reason`, but leaves the cluster `Running` and `Ready`.
 */

import type { MemberProblem } from '../../cluster/reports/member-problem.ts'
import type { OverloadSign } from '../../cluster/reports/overload.ts'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { asMap } from './kinds/field.ts'
import { type BackupSummary, type ClusterStatus, type Condition, MESSAGE_MAX, newCondition } from './kinds/status.ts'
import { conditionOf } from './kubernetes.ts'
import { inManifestTerms } from './manifest-terms.ts'
import {
  hasLostCommits,
  type ListedProblem,
  namesIn,
  overloadProblems,
  problemsText,
  publishedProblems,
  shownProblems,
} from './problems.ts'

export interface ReportingPod {
  readonly name: string
  /** The pod has the current template. */
  readonly isCurrent: boolean
  readonly isEnding: boolean
  /** The pod's agent has published these in its member key. */
  readonly problems: readonly MemberProblem[]
  readonly overload?: readonly OverloadSign[]
}

export interface HealthFacts {
  readonly pods?: readonly ReportingPod[]
  readonly leader?: ReportingPod | null
  /** The cluster's members as an agent lists them, or `null` if no agent answers. */
  readonly members?: readonly unknown[] | null
  /** The problems of `matriarchctl status`, or `null` if no agent has listed them. */
  readonly listed?: readonly ListedProblem[] | null
  /** This reconcile has found that the operator is changing the cluster, as in a rolling update. */
  readonly isChanging?: boolean
  readonly manifest?: { readonly spec: { readonly pooler: object | null } }
  /** The dynamic configuration, or `null` if no agent has returned it. */
  readonly configuration?: JsonObject | null
}

const ARCHIVING = 'ContinuousArchiving'
const BACKUP = 'LastBackupSucceeded'
const WINDOW = 'RecoveryWindowIntact'
const PROBLEM_FREE = 'ProblemFree'
const CRASH_FREE = 'CrashFree'
export const BACKUP_CONDITIONS: readonly string[] = [ARCHIVING, BACKUP, WINDOW]
export const HEALTH_CONDITIONS: readonly string[] = [...BACKUP_CONDITIONS, PROBLEM_FREE, CRASH_FREE]

type Code = MemberProblem['code']
type Verdict = readonly [status: Condition['status'], reason: string, message: string]

const ARCHIVING_CODES: readonly Code[] = ['archive_fails']
const BACKUP_CODES: readonly Code[] = ['backup_fails', 'backup_unconfigured']
const OTHER_WRITER_CODES: readonly Code[] = ['timeline_collision', 'foreign_timeline']
const WINDOW_CODES: readonly Code[] = ['archive_gap', 'wal_not_archived', ...OTHER_WRITER_CODES]
/** The time that a finished backup may take to appear in `status.backup`. */
const REPORT_LAG_MS = 300_000

/**
 * Builds the health conditions. Backup failures come from the member keys, which the operator watches. A backup condition becomes true only on the
 * evidence of the leader's last report in `status.backup`. A cluster without backups shows a backup condition only while that is false, and
 * `CrashFree` too is shown only while it is false.
 * It first finds the failures that the pods report. Where there is none, the verdict comes from `status.backup`, or is `Unknown` while the leader
 * cannot vouch for it (`leaderUnknown`).
 * @param previous the status before this reconcile
 */
export function healthConditions(facts: HealthFacts, previous: ClusterStatus): readonly Condition[] {
  const { leader = null, configuration = null } = facts
  const backupStatus = previous.backup ?? {}
  const pods = (facts.pods ?? []).filter(({ isEnding }) => !isEnding)
  // A cluster makes backups if they are configured and it is no standby cluster. If no agent answers, the previous conditions tell.
  const makesBackups = configuration
    ? isObject(configuration['backup']) && Object.keys(asMap(configuration['standby_cluster'])).length === 0
    : conditionOf(previous, BACKUP) !== undefined
  // When backups are switched on, the agents read that from the dynamic configuration before their pods have the repository's variables. Backups fail
  // in such a pod, and that must raise no alarm. `last` is the label of the last backup, so a leader that has reported one has the repository.
  const hasRepository = (pod: ReportingPod): boolean =>
    pod.isCurrent || (pod.name === leader?.name && Boolean(backupStatus.last))
  const leaderUnknown: Verdict | null = !leader
    ? ['Unknown', 'NoLeader', 'no member is known to be the leader']
    : hasRepository(leader)
      ? null
      : ['Unknown', 'RollingUpdate', `${leader.name} is the leader, and its pod is still to be replaced`]
  const backupFailure = falseIfReported(pods.filter(hasRepository), 'BackupFailed', (code) =>
    BACKUP_CODES.includes(code),
  )
  // Archiving fails until the first backup has prepared the repository, so that raises no alarm unless the backup itself fails. Until then, failed
  // archiving and gaps are `Unknown`, with the reason `FirstBackupPending`.
  const awaitsFirstBackup = makesBackups && !backupStatus.last && backupFailure === null
  const unlessFirstBackup = (verdict: Verdict | null): Verdict | null =>
    verdict && awaitsFirstBackup ? ['Unknown', 'FirstBackupPending', verdict[2]] : verdict
  const archivingFailure = unlessFirstBackup(
    falseIfReported(pods, 'ArchivingFailed', (code) => ARCHIVING_CODES.includes(code)),
  )
  // WAL of another server in the archive is a fault even before the first backup.
  const hasOtherWriter = pods.some(({ problems }) => problems.some(({ code }) => OTHER_WRITER_CODES.includes(code)))
  const gap = falseIfReported(pods, 'ArchiveGap', (code) => WINDOW_CODES.includes(code))
  const windowFailure = hasOtherWriter ? gap : unlessFirstBackup(gap)
  const ifMakesBackups = (verdict: Verdict): Verdict | null => (makesBackups ? (leaderUnknown ?? verdict) : null)
  const verdicts: readonly (readonly [string, Verdict | null])[] = [
    [ARCHIVING, archivingFailure ?? ifMakesBackups(archiving(backupStatus))],
    [BACKUP, backupFailure ?? (makesBackups ? lastBackup(backupStatus, leaderUnknown) : null)],
    [WINDOW, windowFailure ?? ifMakesBackups(recoveryWindow(backupStatus, archivingFailure !== null))],
    [PROBLEM_FREE, otherProblems(facts, pods, previous)],
    [CRASH_FREE, falseIfReported(pods, 'BackendCrashed', (code) => code === 'backend_crashed')],
  ]
  return verdicts.flatMap(([type, verdict]) => (verdict ? [newCondition(type, ...verdict)] : []))
}

/** The verdict for `ProblemFree`. It leaves out the problems that a backup condition reports, and two kinds that are expected. */
function otherProblems(facts: HealthFacts, pods: readonly ReportingPod[], previous: ClusterStatus): Verdict {
  const clusterStatus = previous.PostgresClusterStatus ?? ''
  const failedRouters = pods.flatMap((pod) =>
    pod.problems.filter(({ code }) => code === 'router_fails').flatMap(namesIn),
  )
  // Agents may report the router of a removed pooler as missing, because a router does not deregister on a lost node.
  const missesPooler = ({ code }: ListedProblem): boolean =>
    facts.manifest?.spec.pooler === null &&
    code === 'router_fails' &&
    failedRouters.some((name) => name.includes('-pooler-'))
  // A restore ends with a restart, whose shutdown may wait for an archive that is not prepared yet.
  const endsRestore = ({ code }: ListedProblem): boolean =>
    code === 'shutdown_waits' && ['Creating', 'CreateFailed'].includes(clusterStatus)
  const isOther = (one: ListedProblem): boolean =>
    ![missesPooler, endsRestore].some((isExpected) => isExpected(one)) &&
    ![...ARCHIVING_CODES, ...BACKUP_CODES, ...WINDOW_CODES].some((code) => code === one.code)
  const isChanging = facts.isChanging || ['Creating', 'Updating'].includes(clusterStatus)
  const listed = (facts.listed ?? publishedProblems(pods)).filter(isOther)
  const problems = shownProblems([...listed, ...overloadProblems(pods, listed)], isChanging).map((one) => ({
    ...one,
    advice: inManifestTerms(one.advice),
    text: inManifestTerms(one.text),
  }))
  if (problems.length > 0)
    return [
      'False',
      problems.some(hasLostCommits) ? 'DivergedCommits' : 'MemberProblem',
      problemsText(problems, MESSAGE_MAX),
    ]
  if (facts.members === null && pods.length > 0) return ['Unknown', 'NotReported', 'no agent answers']
  return ['True', PROBLEM_FREE, 'no agent reports another problem']
}

const RECHECK_MS = 60_000

/**
 * Decides whether to poll, because many problems that `matriarchctl status` lists end without a change of any watched object.
 * @returns the milliseconds until the next reconcile, or `null` while `ProblemFree` is not false
 */
export function problemsRecheckMs(status: ClusterStatus): number | null {
  return conditionOf(status, PROBLEM_FREE)?.status === 'False' ? RECHECK_MS : null
}

const COPY_REMEDY = 'A copy needs a spec.backup.path of its own, or spec.backup.takeOver'

const isCopyRefused = ({ reasons }: MemberProblem): boolean => reasons?.includes('copy_refused') === true

/** Returns a false verdict with the texts of the pods' problems whose code `counts`, or `null` if there are none. */
function falseIfReported(
  pods: readonly ReportingPod[],
  reason: string,
  counts: (code: Code) => boolean,
): Verdict | null {
  const texts = pods.flatMap(({ name, problems }) =>
    problems
      .filter(({ code }) => counts(code))
      .map((one) => `${name}: ${inManifestTerms(one.text)}${isCopyRefused(one) ? `. ${COPY_REMEDY}` : ''}`),
  )
  return texts.length === 0 ? null : ['False', reason, texts.join('; ')]
}

function notReported(backupStatus: BackupSummary, what: string): Verdict {
  return ['Unknown', 'NotReported', backupStatus.problem || what]
}

function archiving(backupStatus: BackupSummary): Verdict {
  return backupStatus.archiving === 'working'
    ? ['True', 'ArchivingWorks', 'the leader archives WAL']
    : notReported(backupStatus, 'the leader has not reported an archived file yet')
}

function lastBackup(backupStatus: BackupSummary, leaderUnknown: Verdict | null): Verdict {
  const { last: label, lastFinishedAt } = backupStatus
  return !label
    ? (leaderUnknown ?? notReported(backupStatus, 'there is no backup yet'))
    : ['True', 'BackupCompleted', `backup ${label} was completed at ${lastFinishedAt ?? ''}`]
}

function recoveryWindow(backupStatus: BackupSummary, isArchivingFailing: boolean): Verdict {
  if (!backupStatus.last) return notReported(backupStatus, 'there is no backup yet')
  if (isArchivingFailing) return ['False', 'WindowClosed', 'PITR cannot reach new commits while WAL is not archived']
  const { isOpen, from, until } = backupStatus.recoveryWindow ?? {}
  if (typeof isOpen !== 'boolean') return notReported(backupStatus, 'the leader has not checked the WAL archive')
  if (isOpen) return ['True', 'WindowOpen', `PITR reaches any moment from ${from ?? ''} to the last archived WAL`]
  const reach = from ? `no moment after ${until || 'an unknown time'}` : 'no moment'
  return ['False', 'WindowClosed', `PITR reaches ${reach}`]
}

/** Returns the part of a status from which the backup conditions are derived. The backup controller writes it. */
export function backupEvidence(status: ClusterStatus): BackupSummary | null {
  return conditionOf(status, BACKUP) ? (status.backup ?? {}) : null
}

/**
 * Returns the message for the status's one-line summary, which is that of the first false condition. If a clone may not write to its repository,
 * archiving fails too, but only the backup's message gives the cause.
 */
export function firstFailureMessage(conditions: readonly Condition[], pods: readonly ReportingPod[]): string | null {
  const failed = conditions.filter(({ status }) => status === 'False')
  const hasRefusedCopy = pods.some(({ problems }) => problems.some(isCopyRefused))
  return (failed.find(({ type }) => hasRefusedCopy && type === BACKUP) ?? failed[0])?.message ?? null
}

/** Lists the health conditions whose change deserves an Event. */
export function changedHealthConditions(before: ClusterStatus, now: ClusterStatus): readonly Condition[] {
  const read = (status: ClusterStatus, type: string): Condition | null => {
    const found = conditionOf(status, type)
    return found && found.status !== 'Unknown' ? newCondition(type, found.status, found.reason, found.message) : null
  }
  return HEALTH_CONDITIONS.flatMap((type) => {
    const [old, next] = [read(before, type), read(now, type)]
    // A missing or `Unknown` condition gets no Event. Nor does `ProblemFree` when it becomes true without having been false.
    if (!next || (type === PROBLEM_FREE && !old && next.status === 'True')) return []
    if (type === BACKUP && next.status === 'True' && isOldBackup(conditionOf(before, type), now)) return []
    // The message of a failure may change with each attempt, so only its reason counts. The message of a success names the backup.
    const isNewBackup = type === BACKUP && next.status === 'True' && next.message !== old?.message
    return isNewBackup || next.reason !== old?.reason ? [next] : []
  })
}

/**
 * Tells whether the last backup already existed when the backup condition last changed. Such a backup is not announced by an Event. The condition
 * can become true without a new backup: after a change of leader, when the repository can be read again, or after an upgrade of the operator.
 */
function isOldBackup(condition: Condition | undefined, now: ClusterStatus): boolean {
  if (condition === undefined) return true
  const { status, message, lastTransitionTime } = condition
  // The time that the old condition stands for. The message of a true one ends with the time of its backup.
  const known = status === 'True' ? message.split(' ').at(-1) : lastTransitionTime
  // The condition becomes `Unknown` when a failure ends, before the leader reports the backup that has ended it. That backup must still count as
  // new.
  const lagMs = status === 'Unknown' ? REPORT_LAG_MS : 0
  return Date.parse(now.backup?.lastFinishedAt ?? '') + lagMs < Date.parse(known ?? '')
}
