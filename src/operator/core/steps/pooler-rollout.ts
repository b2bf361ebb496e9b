// Describes, for the cluster's status, why the operator waits for the PgBouncer pods (poolers), and says when that wait has lasted too long.

import type { JsonObject } from '../../../cluster/text/json.ts'
import { isGenerationObserved, listAt, textAt, valueAt } from '../fields.ts'
import { podTrouble } from './pod-trouble.ts'
import type { Wait } from './rollout.ts'

/** A terminating pod is overdue this long after its grace period, because a kubelet needs some seconds to report that it has killed the pod. */
const AFTER_GRACE_MS = 60_000

/**
 * Whether a rolling update of the Deployment is under way. The number of ready pods would not tell, because the old pods stay ready until new ones
 * are.
 */
export function isRolling(deployment: JsonObject): boolean {
  const count = (...path: readonly string[]): number => Number(valueAt(deployment, ...path) ?? 0)
  return !isGenerationObserved(deployment) || count('status', 'replicas') > count('status', 'updatedReplicas')
}

/**
 * Describes the wait for a Deployment that `isRolling`. The wait is overdue after the Deployment's `progressDeadlineSeconds`, by default 10 minutes,
 * and the cluster is then `UpdateFailed`.
 */
export function poolerRollout(deployment: JsonObject, pods: readonly JsonObject[]): Wait {
  const conditions = isGenerationObserved(deployment) ? listAt(deployment, 'status', 'conditions') : []
  const refusal = conditions.find((one) => textAt(one, 'type') === 'ReplicaFailure' && textAt(one, 'status') === 'True')
  const troubles = pods.flatMap((pod) => {
    const trouble = podTrouble(pod)
    return trouble === null ? [] : [`pod ${textAt(pod, 'metadata', 'name')} does not run: ${trouble}`]
  })
  // The generated pod name is cut off, because it differs with each attempt, and each changed status causes an Event.
  const cause = refusal ? textAt(refusal, 'message').replace(/^pods "[^"]*" is /, 'a new pod is ') : troubles[0]
  const isOverdue = conditions.some((one) => textAt(one, 'reason') === 'ProgressDeadlineExceeded')
  const state = isOverdue ? 'is stuck' : 'is not complete'
  const reason = `the rolling update of ${textAt(deployment, 'metadata', 'name')} ${state}${cause ? `: ${cause}` : ''}`
  return { kind: 'wait', reason, isOverdue }
}

/** Describes the wait for a pooler pod that blocks the members' update. On a lost node such a pod stays until the Node is deleted. */
export function waitForPoolerPodEnd(pod: JsonObject, why: string, nowMs: number): Wait {
  const reason = `pod ${textAt(pod, 'metadata', 'name')} ${why}, and has to end first`
  const isOverdue = nowMs > Date.parse(textAt(pod, 'metadata', 'deletionTimestamp')) + AFTER_GRACE_MS
  const advice = `. Its grace period is over: if node ${textAt(pod, 'spec', 'nodeName')} is lost, delete that Node`
  return { kind: 'wait', reason: isOverdue ? reason + advice : reason, isOverdue }
}
