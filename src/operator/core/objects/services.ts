import { agentKind } from '../../../cluster/agent-kind.ts'
import { memberKeyOf } from '../agent-answers.ts'
import type { Texts } from '../kinds/parts.ts'
import { labelOf, objectOf, type Pod, type Service } from '../kubernetes.ts'
import type { Manifest, ServiceSpec } from '../manifest/manifest.ts'
import { labelsOf, podsService, ROLE, type Role, replicaService, roleLabels } from '../names.ts'
import type { Settings } from '../settings.ts'

/** A source range that admits no client to a load balancer. */
const NO_CLIENT_RANGE = '127.0.0.1/32'

/**
 * Builds the Services for the primary, for the replicas, and for routers that discover members. With Endpoints as the DCS, a fourth one keeps
 * Kubernetes from deleting the Endpoints that hold the configuration.
 */
export function services(manifest: Manifest, settings: Settings, pods: readonly Pod[] = []): readonly Service[] {
  const { name, spec } = manifest
  const { primary, replica } = spec.services
  // With Endpoints as the DCS, the agents write the leader's address themselves, and a selector would overwrite it.
  const selector = settings.kubernetes_use_configmaps ? roleLabels(manifest, settings, 'primary') : null
  const headlessSpec = {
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
      ignoresReadiness: selector !== null && isLeaderLabelReliable(pods, settings),
    }),
    clientService(manifest, settings, {
      name: replicaService(name),
      role: 'replica',
      service: replica,
      isBalanced: settings.enable_replica_load_balancer,
      selector: roleLabels(manifest, settings, 'replica'),
    }),
    serviceObject(manifest, settings, podsService(name), {}, headlessSpec),
    ...(settings.kubernetes_use_configmaps
      ? []
      : [serviceObject(manifest, settings, `${name}-config`, {}, { clusterIP: 'None' })]),
  ]
}

/**
 * Tells whether the primary's Service can ignore readiness, and select by the leader label alone. That is preferable, because a pod on a NotReady
 * node counts as not ready even while its primary runs and keeps the lock. It is unsafe if a deposed primary could keep the label, because then
 * only readiness takes that pod out of the Service.
 */
function isLeaderLabelReliable(pods: readonly Pod[], settings: Settings): boolean {
  const labelled = pods.filter((pod) => labelOf(pod, settings.pod_role_label) === ROLE.primary)
  // Under Patroni, a new leader may leave the leader label on the old leader's pod.
  const runsPatroni = (pod: Pod): boolean => agentKind({ agentVersion: memberKeyOf(pod).version ?? '' }) === 'patroni'
  return labelled.length <= 1 && !pods.some(runsPatroni)
}

interface ClientService {
  readonly name: string
  readonly role: Role
  readonly service: ServiceSpec
  /** Whether the operator's settings make this Service a load balancer. A type in the manifest overrides that. */
  readonly isBalanced: boolean
  readonly selector: Texts | null
  readonly ignoresReadiness?: boolean
}

/** Builds a Service through which clients reach port 5432. */
export function clientService(
  manifest: Manifest,
  settings: Settings,
  { name, role, service, isBalanced, selector, ignoresReadiness }: ClientService,
): Service {
  const { nodePort } = service
  const type = service.type ?? (isBalanced ? 'LoadBalancer' : 'ClusterIP')
  const annotations = {
    ...(type === 'LoadBalancer' && settings.db_hosted_zone !== ''
      ? { [EXTERNAL_DNS]: dnsName(manifest, settings, name, role) }
      : {}),
    ...settings.custom_service_annotations,
    ...service.annotations,
  }
  const { allowedSourceRanges: sources } = manifest.spec.services
  const labels = { [settings.pod_role_label]: ROLE[role] }
  return serviceObject(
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
      ...(type === 'LoadBalancer' && {
        externalTrafficPolicy: settings.external_traffic_policy,
        // Without source ranges Kubernetes opens a load balancer to all addresses, so the default admits none.
        loadBalancerSourceRanges: sources.length > 0 ? sources : [NO_CLIENT_RANGE],
      }),
      ...(selector ? { selector } : {}),
      ...(ignoresReadiness ? { publishNotReadyAddresses: true } : {}),
    },
  )
}

const EXTERNAL_DNS = 'external-dns.alpha.kubernetes.io/hostname'

/** Fills in the DNS name format. `-repl` is cut from the name of the replicas' Service, because their format adds it again. */
function dnsName({ namespace, spec }: Manifest, settings: Settings, service: string, role: Role): string {
  return settings[`${ROLE[role]}_dns_name_format`]
    .replaceAll('{cluster}', role === 'replica' ? service.replace(/-repl$/, '') : service)
    .replaceAll('{namespace}', namespace)
    .replaceAll('{team}', spec.team)
    .replaceAll('{hostedzone}', settings.db_hosted_zone)
    .toLowerCase()
}

function serviceObject(
  manifest: Manifest,
  settings: Settings,
  name: string,
  { labels = {}, annotations = {} }: Partial<Record<'labels' | 'annotations', Texts>>,
  spec: NonNullable<Service['spec']>,
): Service {
  const metadata = {
    name,
    namespace: manifest.namespace,
    labels: { ...labels, ...labelsOf(manifest, settings) },
    annotations,
  }
  return objectOf('Service', { metadata, spec })
}
