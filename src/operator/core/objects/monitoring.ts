import type { JsonObject } from '../../../cluster/text/json.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { EXPORTER_USER, labelsOf, secretOf } from '../names.ts'
import type { Settings } from '../settings.ts'
import { restScraping } from './rest-tls.ts'
import { containerSecurity } from './security.ts'

export const EXPORTER_PORT = 9187
export const POD_MONITOR = { apiVersion: 'monitoring.coreos.com/v1', kind: 'PodMonitor' } as const

/**
 * Runs postgres_exporter as a member of `pg_monitor`, without access to the data volume. It has no probe, because it must not make a member
 * unready.
 */
export function exporterContainer(manifest: Manifest, settings: Settings): readonly JsonObject[] {
  const { exporter: image } = manifest.spec.monitoring
  if (image === null) return []
  const secretKeyRef = { name: secretOf(manifest, EXPORTER_USER, settings), key: 'password' }
  return [
    {
      name: 'exporter',
      image,
      ports: [{ name: 'exporter', containerPort: EXPORTER_PORT, protocol: 'TCP' }],
      env: [
        { name: 'DATA_SOURCE_URI', value: '127.0.0.1:5432/postgres?sslmode=require' },
        { name: 'DATA_SOURCE_USER', value: EXPORTER_USER },
        { name: 'DATA_SOURCE_PASS', valueFrom: { secretKeyRef } },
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
export function podMonitor(manifest: Manifest, settings: Settings, hasRestTls = false): JsonObject | null {
  const { name, namespace, spec } = manifest
  if (spec.monitoring.podMonitor === null) return null
  const matchLabels = labelsOf(manifest, settings)
  const ports = ['restapi', ...(spec.monitoring.exporter === null ? [] : ['exporter'])]
  return {
    ...POD_MONITOR,
    metadata: { name, namespace, labels: { ...spec.monitoring.podMonitor, ...matchLabels } },
    spec: {
      selector: { matchLabels },
      podTargetLabels: [settings.cluster_name_label],
      podMetricsEndpoints: ports.map((port) => ({
        port,
        path: '/metrics',
        ...(hasRestTls && port === 'restapi' ? restScraping(name) : {}),
      })),
    },
  }
}
