import type { JsonObject } from '../../../cluster/text/json.ts'
import { listAt, mapAt, textAt } from '../fields.ts'
import { listOf, type Settings } from '../settings.ts'
import type { FieldReader } from './reader.ts'

/** These options apply to all pods of a cluster: members, poolers and jobs. */
export interface PodOptions {
  readonly labels: Readonly<Record<string, string>>
  readonly nodeSelector: Readonly<Record<string, string>>
  /** Names of Secrets in the cluster's namespace. */
  readonly pullSecrets: readonly string[]
}

const SECRET_NAME = /^[a-z0-9]([-.a-z0-9]{0,251}[a-z0-9])?$/

export function readPodOptions(spec: FieldReader): PodOptions {
  const pullSecrets = spec.maps('imagePullSecrets', ['name']).map((one) => textAt(one, 'name'))
  for (const name of pullSecrets.filter((one) => !SECRET_NAME.test(one)))
    spec.addProblem(
      'imagePullSecrets',
      `has the name "${name.slice(0, 80)}": expected that of a Secret, as in {name: registry}`,
    )
  return { labels: spec.textMap('podLabels') ?? {}, nodeSelector: spec.textMap('nodeSelector') ?? {}, pullSecrets }
}

/**
 * Selectors use these labels: those of poolers, those that Kubernetes' controllers set, and `critical-operation`, which agents set during a
 * bootstrap.
 */
const SELECTOR_LABELS =
  /^(connection-pooler|critical-operation|controller-revision-hash|pod-template-hash|controller-uid|job-name|(statefulset|apps|batch)\.kubernetes\.io\/.*)$/

/**
 * Adds the operator's pull secrets, and drops the labels by which pods are selected. With the role label, a new replica or a pooler would get the
 * primary's clients; with the cluster's labels, agents would mistake a pooler for a member.
 */
export function effectivePodOptions(
  { labels, nodeSelector, pullSecrets }: PodOptions,
  settings: Settings,
): { readonly options: PodOptions; readonly notes: readonly string[] } {
  const ours = [...Object.keys(settings.cluster_labels), settings.cluster_name_label, settings.pod_role_label]
  const dropped = Object.keys(labels).filter((key) => ours.includes(key) || SELECTOR_LABELS.test(key))
  const named = [...pullSecrets, ...listOf(settings.image_pull_secrets)]
  // Kubernetes gives a pod the pull secrets of its service account only if the pod has none of its own.
  const ofAccount = named.length === 0 ? [] : listAt(settings.pod_service_account_definition[0], 'imagePullSecrets')
  return {
    options: {
      labels: Object.fromEntries(Object.entries(labels).filter(([key]) => !dropped.includes(key))),
      nodeSelector,
      pullSecrets: [...new Set([...named, ...ofAccount.map((one) => textAt(one, 'name')).filter(Boolean)])],
    },
    notes: dropped.map((key) => `spec.podLabels.${key} (pods are selected by this label)`),
  }
}

/** Adds the options to a pod template, whose own labels take precedence. Empty options leave the template unchanged, so that no pod is replaced. */
export function withPodOptions(template: JsonObject, { labels, nodeSelector, pullSecrets }: PodOptions): JsonObject {
  const metadata = mapAt(template, 'metadata')
  return {
    metadata: { ...metadata, labels: { ...labels, ...mapAt(metadata, 'labels') } },
    spec: {
      ...mapAt(template, 'spec'),
      ...(Object.keys(nodeSelector).length > 0 ? { nodeSelector } : {}),
      ...(pullSecrets.length > 0 ? { imagePullSecrets: pullSecrets.map((name) => ({ name })) } : {}),
    },
  }
}
