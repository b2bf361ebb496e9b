/**
 * Chooses the value of `status.PostgresClusterStatus`, called the "word" here. Argo CD reads nothing else, and treats every value except
 * `Creating`, `Updating` and `Running` as a failure. It shows a cluster without a word as Progressing, and ignores `status.observedGeneration`.
 */

import type { ClusterStatus } from './kinds/status.ts'
import { POD_FAILURE_MS, START_MS, type Wait } from './steps/rollout.ts'

export const CLUSTER_WORDS = [
  'Creating',
  'Updating',
  'Running',
  'CreateFailed',
  'UpdateFailed',
  'SyncFailed',
  'Invalid',
] as const
export type ClusterWord = (typeof CLUSTER_WORDS)[number]

export interface WordFacts {
  /** The current status. */
  readonly previous: ClusterStatus
  readonly generation: number
  /** This reconcile has run into a failure. */
  readonly hasFailed: boolean
  /**
   * `step` means that the operator acts now, and `null` that the cluster matches its manifest. A `Wait` says what the operator waits for, such as a
   * pod, and for how long at most (`patienceMs`).
   */
  readonly activity: Wait | 'step' | null
  /** Clients do not get what the manifest describes, and no major upgrade explains that. */
  readonly isDown: boolean
  /** A pod with the current template is in a crash loop. */
  readonly isCrashing: boolean
  /** A leader runs and answers, and its pod is not ending. */
  readonly hasLeader: boolean
  /** A member's node is not ready, or a drain evicts its pod or makes the leader move. */
  readonly isDisrupted: boolean
  /** A switchover that a user has requested is under way, or has just ended. */
  readonly isHandingOver: boolean
}

export interface JudgedWord {
  readonly word: ClusterWord
  /** Since when the operator has been waiting for something that has a deadline, such as a pod that does not start. */
  readonly stalledSince: string | null
  /** Since when a pod or the writes have been missing for a reason other than a change, such as a drain. */
  readonly disruptedSince: string | null
  /** The wait since `stalledSince` has exceeded its limit. */
  readonly isOverdue: boolean
}

/** A pod that was evicted or deleted gets this long to work again. An autoscaler may first have to start a node for it. */
const POD_RETURN_MS = 300_000
/** After the switchover of a drain, the Service has to follow, and the new leader may have to choose another synchronous standby. */
const SWITCHOVER_SETTLE_MS = 20_000

/**
 * A missing member or an outage that follows a change of the manifest or a step of a rolling update is `Updating` until its deadline, and then
 * `UpdateFailed`. Any other is a "disruption", which ends as `SyncFailed`. The status records that in `disruptedSince`, because `Updating` alone
 * would make the next reconcile take it for the operator's own work.
 */
export function judgeWord(facts: WordFacts, nowIso: string): JudgedWord {
  const { previous, hasFailed, activity, isDown } = facts
  const wait = activity === 'step' ? null : activity
  if (hasNeverRun(previous)) return creationWord(facts, nowIso)
  // The timer of an outage has run since the old server stopped. So an outage gets the limit `START_MS`, the time in which a pod has to start, even
  // if what the operator now waits for has a shorter limit, unless the new pod has crashed.
  const limitMs = isDown && !wait?.hasCrashed ? START_MS : (wait?.patienceMs ?? null)
  // Each step, such as the replacement of a pod after a revert, restarts the timer.
  const stalledSince = limitMs === null || activity === 'step' ? null : previous.stalledSince || nowIso
  const msSince = (iso: string | null): number => Date.parse(nowIso) - Date.parse(iso ?? nowIso)
  const isOverdue = msSince(stalledSince) >= (limitMs ?? Number.POSITIVE_INFINITY)
  const lacksMembers = activity !== 'step' && (isDown || wait?.isForPods === true)
  if (!lacksMembers || followsChange(facts)) {
    const word = hasFailed || isOverdue ? 'UpdateFailed' : activity === null && !isDown ? 'Running' : 'Updating'
    return { word, stalledSince, disruptedSince: activity === 'step' && facts.isDisrupted ? nowIso : null, isOverdue }
  }
  const disruptedSince = previous.disruptedSince || nowIso
  const word = disruptionWord(facts, msSince(disruptedSince), isOverdue && wait?.hasCrashed === true)
  return { word, stalledSince, disruptedSince, isOverdue: isOverdue && word !== 'Updating' }
}

/**
 * Only a crash loop has a deadline in a new cluster, because a node, a volume or a restore may take any time. A change of the manifest may be the
 * correction, and so restarts the timer.
 */
function creationWord(facts: WordFacts, nowIso: string): JudgedWord {
  const { previous, generation, hasFailed, activity, isDown, isCrashing } = facts
  const isDone = activity === null && !isDown
  const before = previous.observedGeneration === generation ? (previous.stalledSince ?? '') : ''
  const stalledSince = isCrashing && !isDone && activity !== 'step' ? before || nowIso : null
  const isOverdue = Date.parse(nowIso) - Date.parse(stalledSince ?? nowIso) >= POD_FAILURE_MS
  const word = hasFailed || isOverdue ? 'CreateFailed' : isDone ? 'Running' : 'Creating'
  return { word, stalledSince, disruptedSince: null, isOverdue }
}

/** Once a disruption is `SyncFailed`, it stays so until the cluster is whole again or the operator takes a step. */
function disruptionWord(facts: WordFacts, lastedMs: number, keepsCrashing: boolean): ClusterWord {
  const { previous, hasFailed, isDown, hasLeader } = facts
  const word = previous.PostgresClusterStatus ?? ''
  if (word === 'SyncFailed' || hasFailed || keepsCrashing) return 'SyncFailed'
  // An outage is routine only for a short time, with a leader and while the word is already `Updating`, as after the switchover of a drain. A missing
  // pod without an outage is routine until `POD_RETURN_MS`.
  const isRoutine = isDown
    ? hasLeader && word === 'Updating' && lastedMs < SWITCHOVER_SETTLE_MS
    : lastedMs < POD_RETURN_MS
  return isRoutine ? 'Updating' : 'SyncFailed'
}

/**
 * Whether the missing member or outage comes from a change of the manifest, the operator's own work or a requested
 * switchover.
 */
function followsChange({ previous, generation, isDisrupted, isHandingOver }: WordFacts): boolean {
  const word = previous.PostgresClusterStatus ?? ''
  if (isDisrupted || word === 'SyncFailed' || previous.disruptedSince) return false
  return word === 'Updating' || word === 'UpdateFailed' || isHandingOver || previous.observedGeneration !== generation
}

/** Tells whether the cluster has not been `Running` yet. */
export function hasNeverRun(previous: ClusterStatus): boolean {
  const word = previous.PostgresClusterStatus ?? ''
  // `Invalid` can befall a new cluster or a running one, which `majorVersion` in the status tells apart.
  return ['', 'Creating', 'CreateFailed'].includes(word) || (word === 'Invalid' && !previous.majorVersion)
}

/** Returns `PostgresClusterStatus` for a reconcile that has ended before it checked the members. */
export function earlyWord(hasFailed: boolean, previous: ClusterStatus): ClusterWord {
  if (hasFailed) return hasNeverRun(previous) ? 'CreateFailed' : 'UpdateFailed'
  return hasNeverRun(previous) ? 'Creating' : 'Updating'
}
