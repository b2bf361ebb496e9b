import type { JsonObject } from '../../../cluster/json.ts'
import type { Manifest, ServiceSpec } from '../manifest/manifest.ts'
import { labelsOf, replicaService, roleLabels } from '../names.ts'
import type { Settings } from '../settings.ts'

const NOBODY = '127.0.0.1/32'

/** For clients that write, for those that only read, and the one that keeps the Endpoints with the configuration alive. */
export function services(manifest: Manifest, settings: Settings): readonly JsonObject[] {
  const { name, spec } = manifest
  const { primary, replica } = spec.services
  // With Endpoints the agents say themselves where the leader is; a selector would overwrite that.
  const selector = settings.kubernetes_use_configmaps ? { selector: roleLabels(manifest, settings, 'primary') } : {}
  const toReplicas = { selector: roleLabels(manifest, settings, 'replica') }
  const balanced = (service: ServiceSpec, everywhere: boolean): ServiceSpec =>
    service.type === 'ClusterIP' && everywhere ? { ...service, type: 'LoadBalancer' } : service
  return [
    service(manifest, settings, name, balanced(primary, settings.enable_master_load_balancer), selector),
    service(
      manifest,
      settings,
      replicaService(name),
      balanced(replica, settings.enable_replica_load_balancer),
      toReplicas,
    ),
    ...(settings.kubernetes_use_configmaps
      ? []
      : [object(manifest, settings, `${name}-config`, {}, { clusterIP: 'None' })]),
  ]
}

function service(
  manifest: Manifest,
  settings: Settings,
  name: string,
  { type, nodePort, annotations }: ServiceSpec,
  more: JsonObject,
): JsonObject {
  const { sources } = manifest.spec.services
  return object(manifest, settings, name, annotations, {
    type,
    ports: [
      {
        name: 'postgresql',
        port: 5432,
        targetPort: 5432,
        protocol: 'TCP',
        ...(type === 'NodePort' && nodePort !== null ? { nodePort } : {}),
      },
    ],
    // A load balancer is open to everybody unless it is told otherwise.
    ...(type === 'LoadBalancer' ? { loadBalancerSourceRanges: sources.length > 0 ? sources : [NOBODY] } : {}),
    ...more,
  })
}

function object(
  manifest: Manifest,
  settings: Settings,
  name: string,
  annotations: Readonly<Record<string, string>>,
  spec: JsonObject,
): JsonObject {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name, namespace: manifest.namespace, labels: labelsOf(manifest, settings), annotations },
    spec,
  }
}
