import type { JsonObject } from '../../../cluster/text/json.ts'
import type { Manifest, ServiceSpec } from '../manifest/manifest.ts'
import { labelsOf, podsService, ROLE, type Role, replicaService, roleLabels } from '../names.ts'
import type { Settings } from '../settings.ts'

const NOBODY = '127.0.0.1/32'

/** For clients that write, for those that only read, for routers that look for members, and the one that keeps the Endpoints with the configuration alive. */
export function services(manifest: Manifest, settings: Settings): readonly JsonObject[] {
  const { name, spec } = manifest
  const { primary, replica } = spec.services
  // With Endpoints the agents say themselves where the leader is; a selector would overwrite that.
  const selector = settings.kubernetes_use_configmaps ? roleLabels(manifest, settings, 'primary') : null
  const everyPod = {
    clusterIP: 'None',
    publishNotReadyAddresses: true,
    selector: labelsOf(manifest, settings),
    ports: [{ name: 'restapi', port: 8008, protocol: 'TCP' }],
  }
  return [
    clientService(manifest, settings, {
      name,
      role: 'primary',
      service: primary,
      isBalanced: settings.enable_master_load_balancer,
      selector,
    }),
    clientService(manifest, settings, {
      name: replicaService(name),
      role: 'replica',
      service: replica,
      isBalanced: settings.enable_replica_load_balancer,
      selector: roleLabels(manifest, settings, 'replica'),
    }),
    object(manifest, settings, podsService(name), {}, everyPod),
    ...(settings.kubernetes_use_configmaps
      ? []
      : [object(manifest, settings, `${name}-config`, {}, { clusterIP: 'None' })]),
  ]
}

interface ClientService {
  readonly name: string
  readonly role: Role
  readonly service: ServiceSpec
  /** It is a load balancer unless the manifest says otherwise. */
  readonly isBalanced: boolean
  readonly selector: JsonObject | null
}

export function clientService(
  manifest: Manifest,
  settings: Settings,
  { name, role, service, isBalanced, selector }: ClientService,
): JsonObject {
  const { nodePort } = service
  const type = service.type ?? (isBalanced ? 'LoadBalancer' : 'ClusterIP')
  const annotations = {
    ...(type === 'LoadBalancer' && settings.db_hosted_zone !== ''
      ? { [EXTERNAL_DNS]: dnsName(manifest, settings, name, role) }
      : {}),
    ...settings.custom_service_annotations,
    ...service.annotations,
  }
  const { sources } = manifest.spec.services
  const labels = { [settings.pod_role_label]: ROLE[role] }
  return object(
    manifest,
    settings,
    name,
    { labels, annotations },
    {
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
      ...(type === 'LoadBalancer' ? { externalTrafficPolicy: settings.external_traffic_policy } : {}),
      // A load balancer is open to everybody unless it is told otherwise.
      ...(type === 'LoadBalancer' ? { loadBalancerSourceRanges: sources.length > 0 ? sources : [NOBODY] } : {}),
      ...(selector ? { selector } : {}),
    },
  )
}

const EXTERNAL_DNS = 'external-dns.alpha.kubernetes.io/hostname'

/** The format for replicas adds `-repl` itself. */
function dnsName({ namespace, spec }: Manifest, settings: Settings, service: string, role: Role): string {
  return settings[`${ROLE[role]}_dns_name_format`]
    .replaceAll('{cluster}', role === 'replica' ? service.replace(/-repl$/, '') : service)
    .replaceAll('{namespace}', namespace)
    .replaceAll('{team}', spec.team)
    .replaceAll('{hostedzone}', settings.db_hosted_zone)
    .toLowerCase()
}

function object(
  manifest: Manifest,
  settings: Settings,
  name: string,
  { labels = {}, annotations = {} }: Partial<Record<'labels' | 'annotations', Readonly<Record<string, string>>>>,
  spec: JsonObject,
): JsonObject {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: {
      name,
      namespace: manifest.namespace,
      labels: { ...labels, ...labelsOf(manifest, settings) },
      annotations,
    },
    spec,
  }
}
