/**
 * Chooses the value of `status.PostgresClusterStatus`, called the "word" here. Argo CD reads nothing else, and treats every value except
 * `Creating`, `Updating` and `Running` as a failure. It shows a cluster without a word as Progressing, and ignores `status.observedGeneration`.
 */
import type { JsonObject } from '../../cluster/text/json.ts'
import { textAt } from './fields.ts'
import { START_MS, type Wait } from './steps/rollout.ts'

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
  readonly previous: JsonObject
  readonly generation: number
  readonly hasFailed: boolean
  /** `step` means that the operator acts now, and `null` that the cluster matches its manifest. */
  readonly activity: Wait | 'step' | null
  /** Clients do not get what the manifest describes, and no major upgrade explains that. */
  readonly isDown: boolean
  /** A member's node is not ready, or a drain evicts its pod. */
  readonly isDisrupted: boolean
  /** A switchover that a user has requested is under way, or has just ended. */
  readonly isHandingOver: boolean
}

export interface JudgedWord {
  readonly word: ClusterWord
  /** Since when the operator has been waiting for something that has a deadline, such as a pod that does not start. */
  readonly stalledSince: string | null
  readonly isOverdue: boolean
}

/** A missing member or an outage is `Updating` only if it follows a change or a step of the operator, and only until its deadline. */
export function judgeWord(facts: WordFacts, nowIso: string): JudgedWord {
  const { previous, hasFailed, activity, isDown } = facts
  const wait = activity === 'step' ? null : activity
  if (isNew(previous)) {
    const word = hasFailed ? 'CreateFailed' : activity === null && !isDown ? 'Running' : 'Creating'
    return { word, stalledSince: null, isOverdue: false }
  }
  // The timer of an outage has run since the old server stopped. So an outage gets the limit `START_MS`, even if what the operator now waits
  // for has a shorter limit, unless the new pod has crashed.
  const patienceMs = isDown && !wait?.hasCrashed ? START_MS : (wait?.patienceMs ?? null)
  // Each step, such as the replacement of a pod after a revert, restarts the timer.
  const stalledSince = patienceMs === null || activity === 'step' ? null : textAt(previous, 'stalledSince') || nowIso
  const isOverdue = Date.parse(nowIso) - Date.parse(stalledSince ?? nowIso) >= (patienceMs ?? Number.POSITIVE_INFINITY)
  const lacksMembers = activity !== 'step' && (isDown || wait?.isForPods === true)
  const usual = hasFailed || isOverdue ? 'UpdateFailed' : activity === null && !isDown ? 'Running' : 'Updating'
  return { word: lacksMembers && !followsChange(facts) ? 'SyncFailed' : usual, stalledSince, isOverdue }
}

function followsChange({ previous, generation, isDisrupted, isHandingOver }: WordFacts): boolean {
  const word = textAt(previous, 'PostgresClusterStatus')
  if (isDisrupted || word === 'SyncFailed') return false
  return (
    word === 'Updating' || word === 'UpdateFailed' || isHandingOver || previous['observedGeneration'] !== generation
  )
}

function isNew(previous: JsonObject): boolean {
  const word = textAt(previous, 'PostgresClusterStatus')
  return ['', 'Creating', 'CreateFailed'].includes(word) || (word === 'Invalid' && !previous['majorVersion'])
}

/** Returns `PostgresClusterStatus` for a reconcile that has ended before it checked the members. */
export function earlyWord(hasFailed: boolean, previous: JsonObject): ClusterWord {
  if (hasFailed) return isNew(previous) ? 'CreateFailed' : 'UpdateFailed'
  return isNew(previous) ? 'Creating' : 'Updating'
}
