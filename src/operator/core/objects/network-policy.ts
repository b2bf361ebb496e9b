import { entriesOf } from '../kinds/field.ts'
import type { LabelSelector } from '../kinds/parts.ts'
import { type Kinds, objectOf } from '../kubernetes.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { labelsOf, poolerName } from '../names.ts'
import type { Settings } from '../settings.ts'
import { EXPORTER_PORT } from './monitoring.ts'

/** Closes the REST API and the exporter to all but members, poolers, the operator and the listed namespaces. PostgreSQL and the declared ports of sidecars stay open. */
export function networkPolicy(manifest: Manifest, settings: Settings): Kinds['NetworkPolicy'] | null {
  if (!settings.enable_network_policy) return null
  const { name, namespace, spec } = manifest
  const matchLabels = labelsOf(manifest, settings)
  const oneOf = (key: string, values: readonly string[]): LabelSelector => ({
    matchExpressions: [{ key, operator: 'In', values }],
  })
  const namespaces = [settings.operator_namespace, ...entriesOf(settings.network_policy_namespaces)].filter(Boolean)
  const ofSidecars = spec.pod.sidecars
    .flatMap((sidecar) => sidecar.ports ?? [])
    .map((port) => ({ port: port.containerPort ?? 0, protocol: port.protocol ?? 'TCP' }))
  const tcp = (port: number) => ({ port, protocol: 'TCP' })
  return objectOf('NetworkPolicy', {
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
  })
}
