import type { Container } from '../kinds/parts.ts'
import { fromSecret, type Kinds, objectOf } from '../kubernetes.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { EXPORTER_USER, labelsOf, secretOf } from '../names.ts'
import type { Settings } from '../settings.ts'
import { restScraping } from './rest-tls.ts'
import { containerSecurity } from './security.ts'

export const EXPORTER_PORT = 9187

/**
 * Runs postgres_exporter as a member of `pg_monitor`, without access to the data volume. It has no probe, because it must not make a member
 * unready.
 */
export function exporterContainer(manifest: Manifest, settings: Settings): readonly Container[] {
  const { exporterImage: image } = manifest.spec.monitoring
  if (image === null) return []

  return [
    {
      name: 'exporter',
      image,
      ports: [{ name: 'exporter', containerPort: EXPORTER_PORT, protocol: 'TCP' }],
      env: [
        { name: 'DATA_SOURCE_URI', value: '127.0.0.1:5432/postgres?sslmode=require' },
        { name: 'DATA_SOURCE_USER', value: EXPORTER_USER },
        { name: 'DATA_SOURCE_PASS', ...fromSecret(secretOf(manifest, EXPORTER_USER, settings)) },
      ],
      resources: { requests: { cpu: '10m', memory: '32Mi' }, limits: { cpu: '500m', memory: '256Mi' } },
      securityContext: containerSecurity(null),
    },
  ]
}

/**
 * Makes the Prometheus Operator scrape the agents, and the exporters if there are any.
 * @param hasRestTls whether any member has TLS on its REST API
 */
export function podMonitor(manifest: Manifest, settings: Settings, hasRestTls = false): Kinds['PodMonitor'] | null {
  const { name, namespace, spec } = manifest
  if (spec.monitoring.podMonitorLabels === null) return null
  const matchLabels = labelsOf(manifest, settings)
  const ports = ['restapi', ...(spec.monitoring.exporterImage === null ? [] : ['exporter'])]
  return objectOf('PodMonitor', {
    metadata: { name, namespace, labels: { ...spec.monitoring.podMonitorLabels, ...matchLabels } },
    spec: {
      selector: { matchLabels },
      podTargetLabels: [settings.cluster_name_label],
      podMetricsEndpoints: ports.map((port) => ({
        port,
        path: '/metrics',
        ...(hasRestTls && port === 'restapi' ? restScraping(name) : {}),
      })),
    },
  })
}
