/**
 * Two conditions in the status of a cluster's Kubernetes object: whether its volumes have grown to the requested size, and whether its pods request
 * CPU and memory. They change neither `Ready` nor `ProblemFree`.
 */
import { type ClusterStatus, type Condition, MESSAGE_MAX } from './kinds/status.ts'
import { conditionOf } from './kubernetes.ts'
import type { MemberPod } from './steps/rollout.ts'

const EXPANDED = 'VolumesExpanded'
const REQUESTED = 'ResourcesRequested'
const OVERDUE = 'ExpansionOverdue'
const BEST_EFFORT = 'BestEffort'
/** For each type of condition, the reasons that also cause a Kubernetes event of type Warning. */
export const CAPACITY_WARNINGS: Readonly<Record<string, readonly string[]>> = {
  [EXPANDED]: [OVERDUE],
  [REQUESTED]: [BEST_EFFORT],
}

/** An expansion that has not finished after this time is reported as overdue. */
const EXPANSION_MS = 300_000

/**
 * @param unfinished describes each volume that is smaller than its claim requests, or is `null` if the claims are not known
 * @param previous the current status
 */
export function expansionCondition(
  unfinished: readonly string[] | null,
  previous: ClusterStatus,
  nowIso: string,
): Condition {
  const type = EXPANDED
  if (unfinished === null) return { type, status: 'Unknown', reason: 'NotKnown', message: 'the claims cannot be read' }
  if (unfinished.length === 0)
    return { type, status: 'True', reason: type, message: 'no volume waits for an expansion' }
  const last = conditionOf(previous, type)
  const since = last?.status === 'False' ? (last?.lastTransitionTime ?? '') : nowIso
  const isOverdue = Date.parse(nowIso) - Date.parse(since) >= EXPANSION_MS
  const advice = isOverdue ? '. Check the events of the claim, and that its CSI driver has a resizer' : ''
  const message = `${unfinished.join('; ')}${advice}`.slice(0, MESSAGE_MAX)
  return { type, status: 'False', reason: isOverdue ? OVERDUE : 'Expanding', message }
}

/** This goes by the pods' QoS class, because a LimitRange may supply what the manifest lacks. The condition is shown only while it is false. */
export function resourcesCondition(pods: readonly Pick<MemberPod, 'isBestEffort'>[]): Condition | null {
  if (!pods.some(({ isBestEffort }) => isBestEffort)) return null
  const message =
    "the pods are BestEffort: a busy node starves or evicts them first, and PostgreSQL is sized by the node's memory. " +
    'Set requests and a memory limit in spec.resources, which replaces the pods'
  return { type: REQUESTED, status: 'False', reason: BEST_EFFORT, message }
}
