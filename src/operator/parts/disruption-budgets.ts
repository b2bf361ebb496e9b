import { isForbidden } from '../api.ts'
import { type Pod, referenceOf } from '../core/kubernetes.ts'
import {
  disruptionBudgets,
  hasOtherBudget,
  type Protection,
  protection,
  replicaLabels,
  standbyBudget,
} from '../core/objects/budgets.ts'
import { namesMode } from '../core/steps/replication.ts'
import { type DrainFacts, isEvictable } from '../core/steps/rollout.ts'
import type { Observation } from '../observation.ts'
import { applyObjects, deleteObjects } from './objects.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

/** The standby gets no budget then, because Kubernetes evicts no pod that two budgets select. This is no failure. */
const OTHER_BUDGET = 'another budget may select the replicas'

/**
 * Applies the cluster's PodDisruptionBudgets, which keep a node drain from evicting the leader before a switchover. The
 * standby gets one too, if the cluster's `Protection` asks for it.
 * @param pods the member pods as the API server has returned them
 */
export async function ensureDisruptionBudgets(
  scope: ReconcileScope,
  pods: readonly Pod[],
  members: DrainFacts & Pick<Observation, 'configuration'>,
): Promise<{ readonly protects: Protection; readonly failures: readonly string[] }> {
  const { manifest, settings } = scope
  const failures = await applyObjects(scope, disruptionBudgets(manifest, settings, isEvictable(members)))
  const wanted = protection(manifest, settings, members.configuration)
  // Only the agents know whether the default is strict, so the standby's budget stays as it is while none answers.
  if (
    !members.configuration &&
    wanted === 'leader' &&
    manifest.spec.instances > 2 &&
    !namesMode(manifest.spec.patroni.dynamic)
  )
    return { protects: wanted, failures }
  const obstacle = wanted === 'leader and standby' ? await whyNoStandbyBudget(scope, pods, members) : null
  // If the namespace's budgets could not be listed, the standby's budget stays as it is. One failed request must not remove it in the middle of a
  // drain.
  if (obstacle !== null && obstacle !== OTHER_BUDGET) return { protects: wanted, failures: [...failures, obstacle] }
  const protects = obstacle === null ? wanted : 'leader'
  const budget = standbyBudget(manifest, settings)
  const standbyFailures = await (protects === 'leader and standby'
    ? applyObjects(scope, [budget])
    : deleteObjects(scope, [referenceOf(budget)]))
  return { protects, failures: [...failures, ...standbyFailures] }
}

/**
 * Lists the namespace's disruption budgets to see whether the standby may get one. There can be thousands, so
 * `recent.unlessDone` remembers the answer `null` (it may) for a while, or until a drain begins.
 */
function whyNoStandbyBudget(
  { api, recent, manifest, settings, budget }: ReconcileScope,
  pods: readonly Pod[],
  members: DrainFacts,
): Promise<string | null> {
  const replicas = replicaLabels(manifest, settings, pods)
  const drained = members.pods.map(({ isOnDrainedNode }) => isOnDrainedNode)
  return recent.unlessDone(`${manifest.uid} other budgets`, [replicas, drained], async () => {
    const found = await api.listOrFailure({ kind: 'PodDisruptionBudget', namespace: manifest.namespace }, budget)
    if ('items' in found) return hasOtherBudget(manifest, settings, found.items, replicas) ? OTHER_BUDGET : null
    return isForbidden(found) ? OTHER_BUDGET : `PodDisruptionBudgets: ${found.reason}`
  })
}
