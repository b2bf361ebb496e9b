import { entriesOf } from '../kinds/field.ts'
import type { PodTemplate } from '../kinds/parts.ts'
import type { Settings } from '../settings.ts'
import type { ClusterSpec } from './manifest.ts'

type PodOptions = ClusterSpec['pod']['options']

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
  const named = [...pullSecrets, ...entriesOf(settings.image_pull_secrets)]
  // Kubernetes gives a pod the pull secrets of its service account only if the pod has none of its own.
  const ofAccount = named.length === 0 ? [] : (settings.pod_service_account_definition[0]?.imagePullSecrets ?? [])
  return {
    options: {
      labels: Object.fromEntries(Object.entries(labels).filter(([key]) => !dropped.includes(key))),
      nodeSelector,
      pullSecrets: [...new Set([...named, ...ofAccount.map((one) => one.name ?? '').filter(Boolean)])],
    },
    notes: dropped.map((key) => `spec.podLabels.${key} (pods are selected by this label)`),
  }
}

/** Adds the options to a pod template, whose own labels take precedence. Empty options leave the template unchanged, so that no pod is replaced. */
export function withPodOptions({ metadata, spec }: Required<PodTemplate>, options: PodOptions): Required<PodTemplate> {
  const { labels, nodeSelector, pullSecrets } = options
  return {
    metadata: { ...metadata, labels: { ...labels, ...metadata.labels } },
    spec: {
      ...spec,
      ...(Object.keys(nodeSelector).length > 0 && { nodeSelector }),
      ...(pullSecrets.length > 0 && { imagePullSecrets: pullSecrets.map((name) => ({ name })) }),
    },
  }
}
