import type { Json } from '../../../cluster/text/json.ts'
import { asMap } from '../kinds/field.ts'
import type { NodeAffinity, PodSpec, Texts } from '../kinds/parts.ts'
import type { Manifest } from '../manifest/manifest.ts'
import type { Settings } from '../settings.ts'

/**
 * Builds the node affinity and the pod anti-affinity.
 * @param matchLabels selects the pods that should be on different nodes
 * @param isRequired a pod stays pending rather than share a node
 */
export function affinity(
  manifest: Manifest,
  settings: Settings,
  matchLabels: Texts,
  isRequired = false,
): Pick<PodSpec, 'affinity'> {
  const nodeAffinity = onReadyNodes(manifest.spec.pod.nodeAffinity, settings)
  const podAffinityTerm = { topologyKey: settings.pod_antiaffinity_topology_key, labelSelector: { matchLabels } }
  const apart = isRequired
    ? { [REQUIRED]: [podAffinityTerm] }
    : { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm }] }
  const parts = {
    ...(nodeAffinity === null ? {} : { nodeAffinity }),
    ...(settings.enable_pod_antiaffinity ? { podAntiAffinity: apart } : {}),
  }
  return Object.keys(parts).length > 0 ? { affinity: parts } : {}
}

export const REQUIRED = 'requiredDuringSchedulingIgnoredDuringExecution'

/** Adds `node_readiness_label` to the affinity. Kubernetes joins terms with OR, and the expressions of one term with AND. */
function onReadyNodes(own: NodeAffinity | null, settings: Settings): NodeAffinity | null {
  const ready = Object.entries(settings.node_readiness_label).map(([key, value]) => ({
    key,
    operator: 'In',
    values: [value],
  }))
  if (ready.length === 0) return own
  // The CRD does not check the affinity, so any part of it may have another type.
  const required = asMap(asMap(own)[REQUIRED])
  const terms = asList(required['nodeSelectorTerms'])
  const nodeSelectorTerms =
    settings.node_readiness_label_merge === 'AND' && terms.length > 0
      ? terms.map(asMap).map((term) => ({ ...term, matchExpressions: [...asList(term['matchExpressions']), ...ready] }))
      : [...terms, { matchExpressions: ready }]
  return { ...asMap(own), [REQUIRED]: { ...required, nodeSelectorTerms } } as NodeAffinity
}

const asList = (value: Json | undefined): readonly Json[] => (Array.isArray(value) ? value : [])
