import type { JsonObject } from '../../../cluster/text/json.ts'
import { listAt, valueAt } from '../fields.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { labelsOf, poolerName } from '../names.ts'
import { listOf, type Settings } from '../settings.ts'
import { EXPORTER_PORT } from './monitoring.ts'

export const NETWORK_POLICY = { apiVersion: 'networking.k8s.io/v1', kind: 'NetworkPolicy' } as const

/** Closes the REST API and the exporter to all but members, poolers, the operator and the listed namespaces. PostgreSQL and the declared ports of sidecars stay open. */
export function networkPolicy(manifest: Manifest, settings: Settings): JsonObject | null {
  if (!settings.enable_network_policy) return null
  const { name, namespace, spec } = manifest
  const matchLabels = labelsOf(manifest, settings)
  const oneOf = (key: string, values: readonly string[]): JsonObject => ({
    matchExpressions: [{ key, operator: 'In', values }],
  })
  const namespaces = [settings.operator_namespace, ...listOf(settings.network_policy_namespaces)].filter(Boolean)
  const ofSidecars = spec.pod.sidecars
    .flatMap((sidecar) => listAt(sidecar, 'ports'))
    .map((port) => ({ port: valueAt(port, 'containerPort') ?? 0, protocol: valueAt(port, 'protocol') ?? 'TCP' }))
  const tcp = (port: number): JsonObject => ({ port, protocol: 'TCP' })
  return {
    ...NETWORK_POLICY,
    metadata: { name, namespace, labels: matchLabels },
    spec: {
      podSelector: { matchLabels },
      policyTypes: ['Ingress'],
      ingress: [
        { ports: [tcp(5432), ...ofSidecars] },
        {
          ports: [tcp(8008), tcp(EXPORTER_PORT)],
          from: [
            { podSelector: { matchLabels } },
            { podSelector: oneOf('connection-pooler', [poolerName(name, 'primary'), poolerName(name, 'replica')]) },
            { namespaceSelector: oneOf('kubernetes.io/metadata.name', namespaces) },
          ],
        },
      ],
    },
  }
}
