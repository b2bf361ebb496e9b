/**
 * A pod that the operator deletes is gone even if its replacement cannot run. So this file asks Kubernetes whether a pod of the new template could
 * run, before the StatefulSet gets that template and again before a working pod is deleted. It uses dry runs, looks for the objects that the template
 * refers to, and starts "trial pods", which test the new images, requests and placement on real nodes.
 */
import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import type { ApiFailure } from '../api.ts'
import type { PodTemplate } from '../core/kinds/parts.ts'
import {
  type AnyObject,
  labelOf,
  nameOf,
  objectOf,
  type Pod,
  referenceTo,
  type StatefulSet,
} from '../core/kubernetes.ts'
import { labelsOf } from '../core/names.ts'
import { ownerReferenceOf } from '../core/objects/metadata.ts'
import { POD_FAILURE_MS, type RolloutStep, type Wait } from '../core/steps/rollout.ts'
import { exceedsQuota, isAboutQuota } from '../core/successor/quota.ts'
import { mayComeWithPod, requiredObjectsOf, whyUnmet } from '../core/successor/references.ts'
import {
  judgeTrials,
  type TrialPlan,
  type TrialPodKind,
  type Trials,
  trialSpecs,
  trialSubject,
} from '../core/successor/trial-pods.ts'
import type { ReconcileScope } from './reconcile-scope.ts'

type Scope = Pick<ReconcileScope, 'api' | 'clock' | 'recent' | 'manifest' | 'settings' | 'budget'>

export interface PodCheckResult {
  /** Why the pods must stay as they are. A string means a failure, and a `Wait` that the answer is still pending. */
  readonly obstacle: string | Wait | null
  /** The checks that could not be made. They hold nothing back. */
  readonly unchecked: readonly string[]
}

export const NOTHING_FOUND: PodCheckResult = { obstacle: null, unchecked: [] }
const blockedBy = (obstacle: PodCheckResult['obstacle']): PodCheckResult => ({ obstacle, unchecked: [] })
const unchecked = (what: string): PodCheckResult => ({ obstacle: null, unchecked: [what] })

/** Returns the first obstacle, and all checks that could not be made. */
export function combined(findings: readonly PodCheckResult[]): PodCheckResult {
  const obstacle = findings.find((one) => one.obstacle !== null)?.obstacle ?? null
  return { obstacle, unchecked: findings.flatMap((one) => one.unchecked) }
}

const TRIAL_OF = 'operator.matriarch/trial-of'
const NOT_CREATED = 'Kubernetes would not create the pods'
const NOT_STARTED = 'Kubernetes would not start the pods'

/** Admission control answers with status 403 too, so only the text tells that RBAC has refused. */
const lacksPermission = ({ reason }: ApiFailure): boolean => /cannot \w+ resource "/.test(reason)

/** Says which old pods free their share of a ResourceQuota, and how many new pods replace them. */
export interface PodExchange {
  readonly old: readonly Pod[]
  readonly successors: number
}

/**
 * Creates a pod of the StatefulSet in a dry run, because Kubernetes checks much of a template only then: ResourceQuotas, LimitRanges, admission
 * policies, and whether its service account and priority class exist.
 * @param exchange with `null`, a full quota is no obstacle
 */
export async function checkAdmission(
  scope: Scope,
  set: StatefulSet,
  exchange: PodExchange | null,
): Promise<PodCheckResult> {
  const template = set.spec?.template ?? {}
  const claimed = (set.spec?.volumeClaimTemplates ?? []).map((one) => nameOf(one))
  // The StatefulSet would add a volume for each claim template. Empty directories stand in for them, so that the mounts are valid.
  const volumes = [...(template.spec?.volumes ?? []), ...claimed.map((name) => ({ name, emptyDir: {} }))]
  const metadata = { ...template.metadata, namespace: scope.manifest.namespace }
  const pod = objectOf('Pod', { metadata, spec: { containers: [], ...template.spec, volumes } })
  const outcome = await scope.api.dryRunCreate(pod, scope.budget)
  if (!('reason' in outcome)) return NOTHING_FOUND
  const { reason } = outcome
  if (lacksPermission(outcome)) return unchecked(`admission and quotas: ${reason}`)
  // The dry run counts the new pod beside the old ones. So a refusal by a quota stands only if the quota is still exceeded once they have gone.
  const fits = isAboutQuota(reason) && !(exchange && exceedsQuota(reason, exchange.successors, exchange.old))
  return fits ? NOTHING_FOUND : blockedBy(`${NOT_CREATED}: ${reason}`)
}

/** Creates a claim in a dry run. The StatefulSet makes a new claim only after the old pod has gone. */
export async function checkClaim({ api, manifest, budget }: Scope, template: AnyObject): Promise<PodCheckResult> {
  const outcome = await api.dryRunCreate({ ...template, metadata: { namespace: manifest.namespace } }, budget)
  if (!('reason' in outcome)) return NOTHING_FOUND
  return lacksPermission(outcome)
    ? unchecked(`the new claims: ${outcome.reason}`)
    : blockedBy(`${NOT_CREATED}: ${outcome.reason}`)
}

/** Checks that the Secrets, ConfigMaps and claims which the template needs exist. An object that the operator may not read counts as unchecked. */
export async function checkReferences({ api, manifest, budget }: Scope, set: StatefulSet): Promise<PodCheckResult> {
  const template = set.spec?.template ?? {}
  const findings = requiredObjectsOf(template).map(async (need): Promise<PodCheckResult> => {
    const outcome = await api.get(referenceTo(need.kind, manifest, need.name), budget)
    if ('reason' in outcome) return (outcome.kind === 'refused' ? unchecked : blockedBy)(outcome.failure)
    const { object } = outcome
    const unmet = whyUnmet(need, object)
    if (unmet === null) return NOTHING_FOUND
    return mayComeWithPod(template, need, object)
      ? unchecked(`${unmet}, but the Secrets Store CSI driver may provide it`)
      : blockedBy(`${NOT_STARTED}: ${unmet}`)
  })
  return combined(await Promise.all(findings))
}

/** A quota releases the share of a deleted pod with a delay. */
const QUOTA_LAG_MS = 15_000

/**
 * Turns the deletion of a working pod into a wait if its replacement could not run, and adds Kubernetes' reason to the wait for a missing pod.
 * @param set the StatefulSet as it was applied
 */
export async function withReplacementCheck(
  scope: Scope,
  step: RolloutStep,
  { wanted: set, replicas }: { readonly wanted?: StatefulSet; readonly replicas: number },
  pods: readonly Pod[],
): Promise<RolloutStep> {
  // A pod works if it is ready, or if only a sidecar keeps it from being ready.
  if (set && step.kind === 'replace' && (step.pod.isReady || step.pod.isServerReady)) {
    const old = pods.filter((pod) => nameOf(pod) === step.pod.name)
    const checks = [checkAdmission(scope, set, { old, successors: 1 }), checkReferences(scope, set)]
    const { obstacle } = combined(await Promise.all(checks))
    if (typeof obstacle !== 'string') return step

    return { kind: 'wait', reason: `pod ${step.pod.name} stays. ${obstacle}`, patienceMs: QUOTA_LAG_MS }
  }
  // What follows is only for a rollout that waits because a pod is missing.
  if (!set || step.kind !== 'wait' || !step.isForPods || pods.length >= replicas) return step
  const { obstacle } = await checkAdmission(scope, set, { old: [], successors: 1 })
  return typeof obstacle === 'string'
    ? { ...step, reason: `${step.reason}. ${obstacle}`, patienceMs: POD_FAILURE_MS }
    : step
}

/** A trial pod's name depends on what it tests, so the answer of an earlier trial never counts for another change. */
function trialName({ manifest }: Scope, template: PodTemplate, place: TrialPodKind): string {
  const digest = createHash('sha256').update(JSON.stringify(trialSubject(template)))
  return `${manifest.name}-trial-${digest.digest('hex').slice(0, 6)}-${place}`
}

/**
 * Deletes the cluster's trial pods, except those for this template. With `null`, it deletes all.
 * @returns the remaining ones, or a text that says what went wrong
 */
export async function pruneTrialPods(scope: Scope, template: PodTemplate | null): Promise<Trials | string> {
  const { api, manifest, budget } = scope
  const listed = await api.list(
    { kind: 'Pod', namespace: manifest.namespace, labels: { [TRIAL_OF]: manifest.name } },
    budget,
  )
  if (typeof listed === 'string') return listed
  const trials: Partial<Record<TrialPodKind, Pod>> = {}
  for (const pod of listed.filter((one) => labelOf(one, TRIAL_OF) === manifest.name)) {
    const reference = referenceTo('Pod', manifest, nameOf(pod))
    const place = PLACES.find((one) => template && trialName(scope, template, one) === reference.name)
    if (place) trials[place] = pod
    const outcome = place ? null : await api.delete(reference, budget)
    if (outcome && 'reason' in outcome) return outcome.failure
  }
  return trials
}

/**
 * The kinds of trial pod, named by place: `here` goes to a member's node, `anywhere` tries only the images, and `elsewhere` has the full size and may
 * go to any node.
 */
const PLACES = ['here', 'anywhere', 'elsewhere'] as const

/**
 * Deletes the trial pods of a change that has been applied or reverted. After a success this is skipped for a minute (`unlessDone`), and a failure is
 * tried again by the next reconcile.
 */
export async function deleteTrialPods(scope: Scope): Promise<void> {
  await scope.recent.unlessDone(`${scope.manifest.uid} trial pods`, null, async () => {
    const left = await pruneTrialPods(scope, null)
    return typeof left === 'string' ? left : null
  })
}

/**
 * Tries new images, requests and placement with trial pods, as `trial-pods.ts` explains. `template` is the members' new pod template, and `before`
 * their current one.
 * @param members all pods of the cluster, or an empty list if any of them does not run. The pod that does not run then gets the new template first,
 * so no trial pod is needed.
 * @param begun the trial pods that exist already for this template
 */
export async function checkOnNodes(
  scope: Scope,
  { template, before }: Pick<TrialPlan, 'template' | 'before'>,
  members: readonly Pod[],
  begun: Trials,
): Promise<PodCheckResult> {
  // Trial pods may be started now, so the next `deleteTrialPods` must not be skipped.
  scope.recent.forget(`${scope.manifest.uid} trial pods`)
  const isUseful = members.length > 0 && !isDeepStrictEqual(trialSubject(template), trialSubject(before))
  if (!isUseful && Object.keys(begun).length === 0) return NOTHING_FOUND
  const volumes = members.length === 1 ? (members[0]?.spec?.volumes ?? []) : []
  const claims = volumes.map((one) => one.persistentVolumeClaim?.claimName ?? '').filter(Boolean)
  const plan = { template, before, node: members[0]?.spec?.nodeName ?? '', claims }
  for (let trials = begun; ; ) {
    const verdict = judgeTrials(trials, plan, scope.clock.wallMs())
    switch (verdict.kind) {
      case 'start':
        trials = { ...trials, [verdict.place]: await startTrial(scope, verdict.place, plan) }
        break
      case 'passed':
        return NOTHING_FOUND
      case 'unknown':
        return unchecked(`nodes and images: the trial pod gave no answer: ${verdict.reason}`)
      case 'pending':
        return blockedBy({ kind: 'wait', reason: `a trial pod tests the new template: ${verdict.reason}` })
      case 'refused':
        return blockedBy(`${NOT_STARTED}: ${verdict.reason}`)
    }
  }
}

/**
 * @returns the pod, or why Kubernetes has refused it
 * @throws if the API server does not answer
 */
async function startTrial(scope: Scope, place: TrialPodKind, plan: TrialPlan): Promise<Pod | string> {
  const { api, manifest, settings, budget } = scope

  // The trial pod keeps the template's labels, which an admission policy may demand. Only the labels that select the cluster's pods are dropped,
  // because agents would mistake it for a member.
  const kept = Object.entries(plan.template.metadata?.labels ?? {}).filter(
    ([key]) => !(key in labelsOf(manifest, settings)),
  )
  const metadata = {
    namespace: manifest.namespace,
    name: trialName(scope, plan.template, place),
    labels: { ...Object.fromEntries(kept), [TRIAL_OF]: manifest.name, 'sidecar.istio.io/inject': 'false' },
    annotations: { 'linkerd.io/inject': 'disabled' },
    // `kubectl drain` refuses a node that has a pod without a controller.
    ownerReferences: [ownerReferenceOf(manifest)],
  }
  let refusal = ''
  for (const spec of trialSpecs(place, plan)) {
    const outcome = await api.create(objectOf('Pod', { metadata, spec }), budget)
    if (outcome.kind === 'done') return outcome.object
    if (outcome.kind !== 'refused') throw new Error(outcome.failure)
    refusal = outcome.reason
  }
  return refusal
}
