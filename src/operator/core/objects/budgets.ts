/*
 * The PodDisruptionBudgets of a cluster. They keep a node drain from evicting the leader, a pod in a critical operation, and in strict synchronous
 * mode the last standby.
 */
import type { JsonObject } from '../../../cluster/text/json.ts'
import type { LabelSelector, Texts } from '../kinds/parts.ts'
import { hasLabels, type Kinds, nameOf, objectOf, type Pod } from '../kubernetes.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { labelsOf, metadataOf, ROLE, roleLabels } from '../names.ts'
import type { Settings } from '../settings.ts'
import { hasStrictMode, isSynchronous } from '../steps/replication.ts'

type DisruptionBudget = Kinds['PodDisruptionBudget']

export function budgetObject(
  manifest: Manifest,
  settings: Settings,
  name: string,
  spec: NonNullable<DisruptionBudget['spec']>,
): DisruptionBudget {
  return objectOf('PodDisruptionBudget', { metadata: metadataOf(manifest, settings, name), spec })
}

/** Pods have this label while their data are being created or upgraded, and a disruption budget forbids their eviction. */
const CRITICAL_LABEL = { 'critical-operation': 'true' }

/**
 * Builds the disruption budgets. The leader is not evicted: when its node is drained, another member takes over first, and then the pod is an
 * ordinary replica.
 * @param isEvictable the leader's node is being drained, and it has no member to hand over to
 */
export function disruptionBudgets(
  manifest: Manifest,
  settings: Settings,
  isEvictable = false,
): readonly DisruptionBudget[] {
  const { name, spec } = manifest
  const isEnforced = settings.enable_pod_disruption_budget && spec.instances > 0
  const budget = (budgetName: string, matchLabels: Texts, limit: DisruptionBudget['spec']): DisruptionBudget =>
    budgetObject(manifest, settings, budgetName, { ...limit, selector: { matchLabels } })
  return [
    budget(leaderBudgetName(name, settings), roleLabels(manifest, settings, 'primary'), {
      minAvailable: isEnforced && !isEvictable ? 1 : 0,
    }),
    budget(
      `postgres-${name}-critical-op-pdb`,
      { ...labelsOf(manifest, settings), ...CRITICAL_LABEL },
      { maxUnavailable: isEnforced ? 0 : '100%' },
    ),
  ]
}

/** Tells whether the disruption budget of the leader or that of critical operations selects this pod. */
export function selectingDisruptionBudget(pod: Pod, settings: Settings): 'leader' | 'critical' | null {
  const labels = pod.metadata?.labels ?? {}
  if (selects({ matchLabels: CRITICAL_LABEL }, labels)) return 'critical'
  return labels[settings.pod_role_label] === ROLE.primary ? 'leader' : null
}

export type Protection = 'nothing' | 'leader' | 'leader and standby'

/**
 * Decides which members are protected from eviction. In strict mode commits wait without a standby, so the last standby is protected as well as the
 * leader. A cluster of two members is an exception: its only standby could never be evicted, which would block a drain for ever.
 * @param configuration the dynamic configuration, which decides what the manifest leaves open
 */
export function protection({ spec }: Manifest, settings: Settings, configuration: JsonObject | null): Protection {
  if (!settings.enable_pod_disruption_budget) return 'nothing'
  const inForce = { ...configuration, ...spec.patroni.dynamic }
  const isStrict = isSynchronous(inForce) && hasStrictMode(inForce)
  return spec.instances > 2 && !spec.standby && isStrict ? 'leader and standby' : 'leader'
}

/** The disruption budget that keeps one ready replica from being evicted. */
export function standbyBudget(manifest: Manifest, settings: Settings): DisruptionBudget {
  return budgetObject(manifest, settings, standbyBudgetName(manifest.name), {
    minAvailable: 1,
    // A replica that does not stream confirms no commit, and must not block a drain.
    unhealthyPodEvictionPolicy: 'AlwaysAllow',
    selector: { matchLabels: roleLabels(manifest, settings, 'replica') },
  })
}

/** The labels that these pods have whenever they are replicas. */
export function replicaLabels(manifest: Manifest, settings: Settings, pods: readonly Pod[]): readonly Texts[] {
  const role = roleLabels(manifest, settings, 'replica')
  return pods.length === 0 ? [role] : pods.map((pod) => ({ ...pod.metadata?.labels, ...role }))
}

/**
 * Tells whether a user's own disruption budget selects the replicas. It then replaces the operator's budget for the standby, because Kubernetes
 * evicts no pod that two budgets select.
 * @param found the budgets of the namespace
 * @param replicas the label sets from `replicaLabels`
 */
export function hasOtherBudget(
  manifest: Manifest,
  settings: Settings,
  found: readonly DisruptionBudget[],
  replicas: readonly Texts[],
): boolean {
  const own = [...disruptionBudgets(manifest, settings), standbyBudget(manifest, settings)].map(nameOf)
  return found.some(
    (budget) => !own.includes(nameOf(budget)) && replicas.some((one) => selects(budget.spec?.selector, one)),
  )
}

/** Whether a Kubernetes label selector matches these labels. An empty selector selects every pod, and a missing one none. */
function selects(selector: LabelSelector | undefined, labels: Texts): boolean {
  if (!selector) return false
  const { matchLabels = {}, matchExpressions = [] } = selector
  return (
    hasLabels({ metadata: { labels } }, matchLabels) &&
    matchExpressions.every(({ key, operator, values = [] }) =>
      operator === 'In' || operator === 'NotIn'
        ? values.some((value) => value === labels[key]) === (operator === 'In')
        : Object.hasOwn(labels, key) === (operator === 'Exists'),
    )
  )
}

/** The name has a dot, which no cluster name has. `postgres-shop-standby-pdb` would collide with the leader's budget of `shop-standby`. */
export const standbyBudgetName = (name: string): string => `${name}.standby`

export const leaderBudgetName = (name: string, settings: Settings): string =>
  settings.pdb_name_format.replace('{cluster}', name)
