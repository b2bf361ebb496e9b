import type { Json, JsonObject } from '../../../cluster/text/json.ts'
import { listAt, mapAt } from '../fields.ts'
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
  matchLabels: JsonObject,
  isRequired = false,
): JsonObject {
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

const REQUIRED = 'requiredDuringSchedulingIgnoredDuringExecution'

/** Adds `node_readiness_label` to the affinity. Kubernetes joins terms with OR, and the expressions of one term with AND. */
function onReadyNodes(own: Json | null, settings: Settings): Json | null {
  const ready = Object.entries(settings.node_readiness_label).map(([key, value]) => ({
    key,
    operator: 'In',
    values: [value],
  }))
  if (ready.length === 0) return own
  const terms = listAt(own, REQUIRED, 'nodeSelectorTerms')
  const nodeSelectorTerms =
    settings.node_readiness_label_merge === 'AND' && terms.length > 0
      ? terms.map((term) => ({ ...mapAt(term), matchExpressions: [...listAt(term, 'matchExpressions'), ...ready] }))
      : [...terms, { matchExpressions: ready }]
  return { ...mapAt(own), [REQUIRED]: { ...mapAt(own, REQUIRED), nodeSelectorTerms } }
}
