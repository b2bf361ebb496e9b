/*
 * Adds a WAL volume to a StatefulSet whose pods run. The StatefulSet controller would try to add the new claim template to the running pods, and
 * warn each time the API server refuses that. So the selector leaves out the old pods, which have no WAL volume. The controller then tries to
 * create a pod in place of the first old one, finds the name taken, and stalls: it neither creates nor removes a pod with a higher ordinal. Until
 * the last old pod is replaced, the operator creates and removes those pods itself.
 */

import type { LabelSelector } from '../kinds/parts.ts'
import {
  type AnyObject,
  isDeleted,
  labelOf,
  nameOf,
  namespaceOf,
  objectOf,
  type Pod,
  type StatefulSet,
} from '../kubernetes.ts'
import { ordinalOf } from '../names.ts'

export interface ManualPodWork {
  /** The claims and pods of the missing members, with each member's claims before its pod. The StatefulSet controller adopts the pods. */
  readonly create: readonly AnyObject[]
  readonly remove: readonly Pod[]
}

const REVISION = 'controller-revision-hash'

/**
 * `stalling`: old pods without the WAL volume. `surplus`: pods beyond `replicas`. `missing`: ordinals without a pod.
 */
function classifyPods(
  set: StatefulSet,
  pods: readonly Pod[],
): {
  readonly stalling: readonly Pod[]
  readonly surplus: readonly Pod[]
  readonly missing: readonly number[]
} {
  const name = nameOf(set)
  const volumes = (set.spec?.volumeClaimTemplates ?? []).map((one) => nameOf(one))
  const ordinal = (pod: Pod): number => ordinalOf(nameOf(pod), name)
  const replicas = Number(set.spec?.replicas)
  const lacksVolume = (pod: Pod): boolean =>
    ordinal(pod) >= 0 &&
    ordinal(pod) < replicas &&
    !volumes.every((volume) => (pod.spec?.volumes ?? []).some((one) => one.name === volume))
  return {
    // The first claim template is that of the data, and a second one that of the WAL.
    stalling: volumes.length < 2 ? [] : pods.filter(lacksVolume),
    surplus: pods.filter((pod) => ordinal(pod) >= replicas),
    missing: Array.from({ length: replicas }, (_, i) => i).filter((i) => !pods.some((pod) => ordinal(pod) === i)),
  }
}

const exclusionsOf = (set: StatefulSet | null): NonNullable<LabelSelector['matchExpressions']> =>
  set?.spec?.selector?.matchExpressions ?? []

/**
 * Makes the StatefulSet's selector exclude the pods without a WAL volume. A selector is immutable, so the StatefulSet is recreated when the last of
 * them has been replaced.
 * @param before the current StatefulSet
 */
export function withoutOldPods(wanted: StatefulSet, before: StatefulSet | null, pods: readonly Pod[]): StatefulSet {
  const { stalling, missing } = classifyPods(wanted, pods)
  const hasWal = (wanted.spec?.volumeClaimTemplates ?? []).length > 1
  // The selector needs no exclusion once every pod exists and has the WAL volume.
  if (!hasWal || stalling.length + missing.length === 0) return wanted
  // The old pods are excluded by their revisions. An exclusion that the StatefulSet already has is kept as it is, because each change of the selector
  // would recreate the StatefulSet.
  const values = [...new Set(stalling.map((pod) => labelOf(pod, REVISION)))].filter(Boolean).sort()
  const inForce = exclusionsOf(before).filter((one) => one.key === REVISION)
  const matchExpressions =
    inForce.length > 0 || values.length === 0 ? inForce : [{ key: REVISION, operator: 'NotIn', values }]
  const { spec } = wanted
  if (matchExpressions.length === 0 || !spec) return wanted
  return { ...wanted, spec: { ...spec, selector: { ...spec.selector, matchExpressions } } }
}

/**
 * The pods that the operator must create and remove while the StatefulSet controller is stalled.
 * @param set the object from the API, after its controller has observed it
 */
export function manualPodWork(set: StatefulSet, pods: readonly Pod[]): ManualPodWork {
  const { stalling, surplus, missing } = classifyPods(set, pods)
  // The operator goes on while the selector excludes any pod, because the StatefulSet controller is not told when such a pod has gone.
  if (stalling.length === 0 && exclusionsOf(set).length === 0) return { create: [], remove: [] }
  return {
    create: missing.flatMap((i) => memberObjects(set, i)),
    remove: surplus.filter((pod) => !isDeleted(pod)),
  }
}

/** Builds the claims and the pod of one member, with the names and labels that the StatefulSet controller would give them. */
function memberObjects(set: StatefulSet, ordinal: number): readonly AnyObject[] {
  const [namespace, name] = [namespaceOf(set), `${nameOf(set)}-${ordinal}`]
  const template = set.spec?.template
  const claims = (set.spec?.volumeClaimTemplates ?? []).map((one) => {
    const volume = nameOf(one)
    return { volume, claimName: `${volume}-${name}`, spec: one.spec ?? {} }
  })
  const labels = {
    ...template?.metadata?.labels,
    [REVISION]: set.status?.updateRevision ?? '',
    'statefulset.kubernetes.io/pod-name': name,
    'apps.kubernetes.io/pod-index': String(ordinal),
  }
  const volumes = [
    ...claims.map(({ volume, claimName }) => ({ name: volume, persistentVolumeClaim: { claimName } })),
    ...(template?.spec?.volumes ?? []),
  ]
  return [
    ...claims.map(({ claimName, spec }) =>
      objectOf('PersistentVolumeClaim', {
        metadata: { name: claimName, namespace, labels: set.spec?.selector?.matchLabels ?? {} },
        spec,
      }),
    ),
    objectOf('Pod', {
      metadata: { ...template?.metadata, name, namespace, labels },
      spec: { containers: [], ...template?.spec, hostname: name, subdomain: set.spec?.serviceName ?? '', volumes },
    }),
  ]
}
