// Describes, for the cluster's status, why the operator waits for the PgBouncer pods (poolers), and says when that wait has lasted too long.

import { type Deployment, isGenerationObserved, nameOf, type Pod } from '../kubernetes.ts'
import { podTrouble } from './pod-trouble.ts'
import type { Wait } from './rollout.ts'

/** A terminating pod is overdue this long after its grace period, because a kubelet needs some seconds to report that it has killed the pod. */
const AFTER_GRACE_MS = 60_000

/**
 * Whether a rolling update of the Deployment is under way. The number of ready pods would not tell, because the old pods stay ready until new ones
 * are.
 */
export function isRolling(deployment: Deployment): boolean {
  const { replicas = 0, updatedReplicas = 0 } = deployment.status ?? {}
  return !isGenerationObserved(deployment) || replicas > updatedReplicas
}

/**
 * Describes the wait for a Deployment that `isRolling`. The wait is overdue after the Deployment's `progressDeadlineSeconds`, by default 10 minutes,
 * and the cluster is then `UpdateFailed`.
 */
export function poolerRollout(deployment: Deployment, pods: readonly Pod[]): Wait {
  const conditions = isGenerationObserved(deployment) ? (deployment.status?.conditions ?? []) : []
  const refusal = conditions.find((one) => one.type === 'ReplicaFailure' && one.status === 'True')
  const troubles = pods.flatMap((pod) => {
    const trouble = podTrouble(pod)
    return trouble === null ? [] : [`pod ${nameOf(pod)} does not run: ${trouble}`]
  })
  // The generated pod name is cut off, because it differs with each attempt, and each changed status causes an Event.
  const cause = refusal ? (refusal.message ?? '').replace(/^pods "[^"]*" is /, 'a new pod is ') : troubles[0]
  const isOverdue = conditions.some((one) => one.reason === 'ProgressDeadlineExceeded')
  const state = isOverdue ? 'is stuck' : 'is not complete'
  const reason = `the rolling update of ${nameOf(deployment)} ${state}${cause ? `: ${cause}` : ''}`
  return { kind: 'wait', reason, isOverdue }
}

/** Describes the wait for a pooler pod that blocks the members' update. On a lost node such a pod stays until the Node is deleted. */
export function waitForPoolerPodEnd(pod: Pod, why: string, nowMs: number): Wait {
  const reason = `pod ${nameOf(pod)} ${why}, and has to end first`
  const isOverdue = nowMs > Date.parse(pod.metadata?.deletionTimestamp ?? '') + AFTER_GRACE_MS
  const advice = `. Its grace period is over: if node ${pod.spec?.nodeName ?? ''} is lost, delete that Node`
  return { kind: 'wait', reason: isOverdue ? reason + advice : reason, isOverdue }
}
