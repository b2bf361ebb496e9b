// A cluster keeps running while its manifest is invalid or cannot be applied. This is the reduced reconciliation for
// that time, so that a mistake in the manifest blocks no node drain and fills no disk.

import { inPlaceRecordOf, isInPlaceUpgradeOver } from '../../upgrade/core/in-place/record.ts'
import { stepEvent } from '../core/events.ts'
import { type Cluster, referenceOf, referenceTo, secretData } from '../core/kubernetes.ts'
import { isInWindow, windowsOf } from '../core/manifest/windows.ts'
import { agentsSecret, appliedSecret } from '../core/names.ts'
import { isNotReady } from '../core/nodes.ts'
import { nodesCondition } from '../core/nodes-condition.ts'
import { leaderBudgetName, type Protection, standbyBudgetName } from '../core/objects/budgets.ts'
import { membersStatus } from '../core/status.ts'
import { isSynchronous } from '../core/steps/replication.ts'
import { drainStep, isEvictable, type RolloutStep } from '../core/steps/rollout.ts'
import { isStepSafeInUpgrade } from '../core/upgrade/verdict.ts'
import { writesRecheckMs } from '../core/writable.ts'
import { type Observation, observe } from '../observation.ts'
import { growDespiteInvalidSpec } from '../storage/volumes.ts'
import { isOwn, listMembers } from './objects.ts'
import type { ReconcileScope } from './reconcile-scope.ts'
import type { Report } from './report.ts'
import { answerSwitchover } from './requested-switchover.ts'
import { performRolloutStep } from './step.ts'

/**
 * Does what the members need even while their manifest cannot be applied: an up-to-date status, a switchover for a drain or on request, and volume
 * growth.
 * @param object of the kind `postgresql`
 * @returns whether nothing is left to do
 */
export async function serveRunningMembers(
  { api, clock, log, settings, workingSince, recent, budget }: Omit<ReconcileScope, 'manifest'>,
  object: Cluster,
  report: Report,
): Promise<boolean> {
  const { namespace, name } = referenceOf(object)
  const manifest = { namespace, name, annotations: object.metadata?.annotations ?? {} }
  const secret = await api.get(referenceTo('Secret', manifest, agentsSecret(name)), budget)
  // The operator needs the password of the agents' REST API. Its Secret may have been deleted, and cannot be restored while the manifest is invalid.
  // The Secret with the passwords that the pods currently have (`appliedSecret`) then stands in.
  const passwordSecret =
    secret.kind === 'absent' ? await api.get(referenceTo('Secret', manifest, appliedSecret(name)), budget) : secret
  if (passwordSecret.kind !== 'done') return passwordSecret.kind === 'absent'
  const pods = await listMembers({ api, manifest, settings, budget })
  if (typeof pods === 'string') return false
  if (pods.length === 0) return true
  // The agents' Secret has that password under the key `password`, and the stand-in under `agent`.
  const { agent = '', password = agent } = secretData(passwordSecret.object)
  const observed = await observe(
    { api, clock, manifest, settings, workingSince, budget },
    { pods, revisions: null, password },
  )
  // If a switchover was requested by an annotation, `observed` is outdated now, and the next reconciliation goes on.
  if (await answerSwitchover(api, manifest, observed, budget)) return false
  const isWindowOpen = isInWindow(windowsOf(object.spec?.maintenanceWindows, settings), clock.wallMs())
  // The only pod has no successor, so its PodDisruptionBudget must be opened for a drain to evict it.
  if (observed.pods.length === 1 && settings.enable_pod_disruption_budget) {
    const minAvailable = isEvictable({ ...observed, isInWindow: isWindowOpen }) ? 0 : 1
    const reference = referenceTo('PodDisruptionBudget', manifest, leaderBudgetName(name, settings))
    const found = await api.get(reference, budget)
    const isOurs = found.kind === 'done' && isOwn({ manifest, settings }, found.object)
    if (isOurs) await api.merge(reference, { spec: { minAvailable } }, budget)
  }
  const standbyBudget = await api.get({ kind: 'PodDisruptionBudget', namespace, name: standbyBudgetName(name) }, budget)
  const protects =
    standbyBudget.kind === 'done' ? 'leader and standby' : settings.enable_pod_disruption_budget ? 'leader' : 'nothing'
  const step = stepOf(observed, isWindowOpen, protects)
  const nodes = nodesCondition({
    ...observed,
    isSynchronous: isSynchronous(observed.configuration),
    isInWindow: isWindowOpen,
    protects,
  })
  await report.writeStatus(
    (previous, now) => membersStatus({ ...observed, step, nodes }, observed.pods.length, previous, now),
    stepEvent(step),
  )
  const failure = await performRolloutStep({ api, clock, manifest, budget }, step, observed)
  if (failure !== null) log.warning(`${namespace}/${name}: ${failure}`)
  const hasAutoGrowingVolume = await growDespiteInvalidSpec(
    { api, manifest, settings, recent, budget },
    object,
    observed,
    report,
  )
  // The operator must look again while a volume may have to grow, or the cluster does not serve its clients (`writesRecheckMs`).
  if (hasAutoGrowingVolume || writesRecheckMs(observed.verdict) !== null) return false
  return (
    observed.members?.every(({ isHealthy }) => isHealthy) === true &&
    !observed.pods.some(({ isOnDrainedNode, node }) => isOnDrainedNode || isNotReady(node))
  )
}

/**
 * Chooses the step that a node drain needs, unless an upgrade in place forbids it. It decides by the cluster's dynamic configuration, because the
 * manifest may be invalid.
 */
function stepOf(observed: Observation, isInWindow: boolean, protects: Protection): RolloutStep {
  const { configuration, pods } = observed
  if (!configuration) return { kind: 'nothing' }
  const step = drainStep({ ...observed, isSynchronous: isSynchronous(observed.configuration), isInWindow, protects })
  const record = inPlaceRecordOf(configuration)
  return !record || isInPlaceUpgradeOver(record) || isStepSafeInUpgrade(step, record, pods.length)
    ? step
    : { kind: 'nothing' }
}
