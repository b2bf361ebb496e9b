/*
 * A rolling update deletes a member's pod, and the member stays down if no node takes the new pod (its successor) or can pull its images. No dry run
 * can tell that beforehand. So the operator first starts trial pods, which have the new images and placement, and run only `true`:
 * 1. `here` goes to a member's node, and requests only what the successor needs beyond the old pod. If the node takes it, it alone decides.
 * 2. `anywhere` has no requests, and tests only new images. Only a single member needs it: its `elsewhere` passes before any image is pulled.
 * 3. `elsewhere` has the full size, and may go to any node.
 *
 * Pending trial pods stay, so that an autoscaler sees them, and room that becomes free ends the wait.
 *
 * Invariant: a trial holds a change back only for a reason that would also stop the successor.
 */
import type { JsonObject } from '../../../cluster/text/json.ts'
import { withoutUnset } from '../kinds/field.ts'
import type { ContainerStatus, PodSpec, PodTemplate, Resources, Texts } from '../kinds/parts.ts'
import { conditionOf, containersOf, type Pod } from '../kubernetes.ts'
import { REQUIRED } from '../objects/placement.ts'
import { podTrouble } from '../steps/pod-trouble.ts'
import { shareOf } from './quota.ts'

/** Names one of the three trial pods. */
export type TrialPodKind = 'here' | 'anywhere' | 'elsewhere'

/** Each value is the trial pod, or Kubernetes' reason for not creating it. */
export type Trials = Readonly<Partial<Record<TrialPodKind, Pod | string>>>

/**
 * `start` asks the caller to create that trial pod. `pending` and `refused` hold the change back. With `unknown` the trial proves nothing, and the
 * change goes ahead.
 */
export type TrialVerdict =
  | { readonly kind: 'passed' }
  | { readonly kind: 'start'; readonly place: TrialPodKind }
  | { readonly kind: 'pending' | 'refused' | 'unknown'; readonly reason: string }

/** A trial pod counts as refused only after this time, because a registry may fail once, and a node may be about to join. */
const REFUSED_AFTER_MS = 45_000
/** A trial pod that neither starts nor fails holds a change back for at most this long. */
const UNKNOWN_AFTER_MS = 300_000
/** These limits let `true` start. They take no room on a node, because the requests are given explicitly and so do not default to the limits. */
const LEAST_LIMITS: Readonly<Record<string, number>> = { cpu: 0.1, memory: 64 * 2 ** 20 }
/** The kubelet gives one of these reasons for a container only after it has pulled the image. */
const PULLED = /^(CreateContainerError|RunContainerError|CrashLoopBackOff)$/
/** With one of these reasons the kubelet cannot pull a container's image, or cannot build its configuration. */
const NOT_STARTABLE = /Image|Registry|Signature|CreateContainerConfigError/

function pick<T extends object, K extends keyof T>(object: T | undefined, keys: readonly K[]): Pick<T, K> {
  return withoutUnset(Object.fromEntries(keys.map((key) => [key, object?.[key]]))) as Pick<T, K>
}

/** Returns what a whole pod of this template requests of each resource, in cores or bytes. */
function requestsOf(template: PodTemplate | undefined): Readonly<Record<string, number>> {
  const names = containersOf(template).flatMap((one) =>
    Object.keys({ ...one.resources?.requests, ...one.resources?.limits }),
  )
  return Object.fromEntries([...new Set(names)].sort().map((name) => [name, shareOf(template, name)]))
}

const imagesOf = (template: PodTemplate): readonly string[] => containersOf(template).map((one) => one.image ?? '')

/** Returns the parts of a template that a trial tests. */
export function trialSubject(template: PodTemplate): JsonObject {
  const { spec } = template
  const scheduler = spec?.schedulerName || 'default-scheduler'
  return {
    ...pick(spec, ['nodeSelector', 'tolerations', 'imagePullSecrets']),
    scheduler,
    nodeAffinity: spec?.affinity?.nodeAffinity ?? {},
    images: imagesOf(template),
    requests: requestsOf(template),
  }
}

export interface TrialPlan {
  /** The members' new and current pod templates. */
  readonly template: PodTemplate
  readonly before: PodTemplate
  /** The first trial pod goes to this node, on which a member runs. */
  readonly node: string
  /**
   * In a cluster with a single member, these are that member's claims, because they may tie it to a node or a zone. For a larger cluster the list is
   * empty, because a member can move to another node by giving up its volume.
   */
  readonly claims: readonly string[]
}

/** @returns the specs to try in order, because a quota may have no room for the first */
export function trialSpecs(place: TrialPodKind, plan: TrialPlan): readonly PodSpec[] {
  const { template, before, node, claims } = plan
  const fullRequests = requestsOf(template)
  const affinityOfTemplate = template.spec?.affinity?.nodeAffinity ?? {}
  if (place === 'anywhere') return [{ ...specOf(plan, {}), affinity: { nodeAffinity: affinityOfTemplate } }]
  if (place === 'elsewhere') {
    // No container mounts these volumes, so they only guide the scheduler.
    const volumes = claims.map((claimName, i) => ({ name: `claim-${i}`, persistentVolumeClaim: { claimName } }))
    return [fullRequests, {}].map((requests) => ({
      ...specOf(plan, requests),
      affinity: { nodeAffinity: affinityOfTemplate },
      volumes,
    }))
  }
  // The trial pod `here` requests only the growth, and is pinned to the node by adding that node's name to every term of the affinity.
  const growth = Object.entries(fullRequests).map(([name, amount]) => [name, amount - shareOf(before, name)] as const)
  const terms = affinityOfTemplate[REQUIRED]?.nodeSelectorTerms ?? []
  const onNode = { key: 'metadata.name', operator: 'In', values: [node] }
  const nodeSelectorTerms = (terms.length > 0 ? terms : [{}]).map((term: (typeof terms)[number] | null) => ({
    ...term,
    matchFields: [...(term?.matchFields ?? []), onNode],
  }))
  const spec = specOf(plan, Object.fromEntries(growth.filter(([, amount]) => amount > 0)))
  return [{ ...spec, affinity: { nodeAffinity: { [REQUIRED]: { nodeSelectorTerms } } } }]
}

/** Builds the spec of a trial pod, apart from its affinity and volumes. The first container carries all of `requests`. */
function specOf({ template, before }: TrialPlan, requests: Readonly<Record<string, number>>): PodSpec {
  const { spec } = template
  const ofPod = ['nodeSelector', 'tolerations', 'imagePullSecrets', 'schedulerName', 'securityContext'] as const
  return {
    ...pick(spec, [...ofPod, 'serviceAccountName']),
    // With a higher priority than the members', a trial could preempt one of them.
    ...pick(before.spec, ['priorityClassName']),
    restartPolicy: 'Never',
    terminationGracePeriodSeconds: 0,
    automountServiceAccountToken: false,
    enableServiceLinks: false,
    containers: containersOf(template).map((one, i) => ({
      ...pick(one, ['name', 'image', 'imagePullPolicy', 'securityContext']),
      command: ['true'],
      resources: resourcesOf(i === 0 ? requests : {}),
    })),
  }
}

/** CPU and memory are always named, because a quota may demand that, and a LimitRange would add its defaults. */
function resourcesOf(requests: Readonly<Record<string, number>>): Resources {
  const amounts = (least: Readonly<Record<string, number>>): Texts =>
    Object.fromEntries(
      Object.keys({ ...LEAST_LIMITS, ...requests }).map((name) => {
        const amount = Math.max(requests[name] ?? 0, least[name] ?? 0)
        return [name, name === 'cpu' ? `${Math.round(amount * 1000)}m` : String(Math.round(amount))]
      }),
    )
  return { requests: amounts({}), limits: amounts(LEAST_LIMITS) }
}

/** Goes through the three trial pods in their order, and returns the verdict or the next one to start. */
export function judgeTrials(
  { here, anywhere, elsewhere }: Trials,
  { template, before, claims }: Omit<TrialPlan, 'node'>,
  nowMs: number,
): TrialVerdict {
  if (here === undefined && elsewhere === undefined) return { kind: 'start', place: 'here' }
  const herePod = typeof here === 'object' ? here : null
  if (herePod && !isUnschedulable(herePod)) return judgeStart(herePod, nowMs)
  // The member's node has not taken the trial pod. For a single member (only then are there `claims`), new images are tried next.
  if (claims.length > 0 && imagesOf(template).join() !== imagesOf(before).join()) {
    if (anywhere === undefined) return { kind: 'start', place: 'anywhere' }
    const imageVerdict = typeof anywhere === 'string' || isUnschedulable(anywhere) ? null : judgeStart(anywhere, nowMs)
    if (imageVerdict && imageVerdict.kind !== 'passed') return imageVerdict
  }
  if (elsewhere === undefined) return { kind: 'start', place: 'elsewhere' }
  if (typeof elsewhere === 'string') return { kind: 'unknown', reason: elsewhere }
  // A trial with the member's claims ends once it has a node, so that the volume is never attached for it.
  const hasClaims = (elsewhere.spec?.volumes ?? []).some((one) => one.persistentVolumeClaim)
  if (hasClaims && elsewhere.spec?.nodeName) return { kind: 'passed' }
  if (!isUnschedulable(elsewhere)) return judgeStart(elsewhere, nowMs)
  const reason = podTrouble(elsewhere) ?? ''
  // No node takes `elsewhere`, but the successor may still fit, because the old pod frees its place. That is so if the member's node has refused
  // `here` for having too many pods. If there is no pod `here`, that node was not tested, so any refusal for too many pods or a lack of resources
  // leaves the question open.
  const mayFit = herePod ? /Too many pods/.test(podTrouble(herePod) ?? '') : /Insufficient|Too many pods/.test(reason)
  const [newPriorityClass, oldPriorityClass] = [template, before].map((one) => one.spec?.priorityClassName ?? '')
  // The trial pod has the old priority class, so its refusal proves nothing for a successor with another one.
  return mayFit || newPriorityClass !== oldPriorityClass
    ? { kind: 'unknown', reason }
    : refusal(elsewhere, reason, nowMs)
}

const isUnschedulable = (pod: Pod): boolean => conditionOf(pod.status, 'PodScheduled')?.reason === 'Unschedulable'

const ageMs = (pod: Pod, nowMs: number): number => nowMs - Date.parse(pod.metadata?.creationTimestamp ?? '')

/** Holds the change back: as `pending` while the trial pod is young, and then as `refused`. */
function refusal(pod: Pod, reason: string, nowMs: number): TrialVerdict {
  return { kind: ageMs(pod, nowMs) >= REFUSED_AFTER_MS ? 'refused' : 'pending', reason }
}

/** Judges a trial pod that the scheduler has not refused. It has passed once the kubelet has pulled all its images. */
function judgeStart(pod: Pod, nowMs: number): TrialVerdict {
  const containers = pod.status?.containerStatuses ?? []
  const waitsFor = (container: ContainerStatus): string => container.state?.waiting?.reason ?? ''
  const failing = containers.find((one) => NOT_STARTABLE.test(waitsFor(one)))
  if (failing) return refusal(pod, podTrouble({ status: { containerStatuses: [failing] } }) ?? '', nowMs)
  const hasImage = (one: ContainerStatus): boolean =>
    PULLED.test(waitsFor(one)) || Boolean(one.state?.running ?? one.state?.terminated)
  // A kubelet that rejects or evicts a pod gives the pod itself a reason.
  const ending = pod.status?.reason ?? ''
  if (ending !== '') return { kind: 'unknown', reason: `${ending}: ${pod.status?.message ?? ''}` }
  if (containers.length > 0 && containers.every(hasImage)) return { kind: 'passed' }
  const kind = ageMs(pod, nowMs) >= UNKNOWN_AFTER_MS ? 'unknown' : 'pending'
  return { kind, reason: 'it has not started' }
}
