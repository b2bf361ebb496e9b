/*
 * Builds the Kubernetes objects of a connection pooler, for the primary or for the replicas. Each of its pods runs PgBouncer and `matriarch router`,
 * which follows the members and points PgBouncer at the right server.
 */
import { type AppliedPasswords, passwordAnnotation } from '../databases/applied-passwords.ts'
import type { Container, EnvVar, PodTemplate } from '../kinds/parts.ts'
import { type AnyObject, type Deployment, fromSecret, objectOf, type Service } from '../kubernetes.ts'
import type { Manifest, PoolerSpec } from '../manifest/manifest.ts'
import { withPodOptions } from '../manifest/pod-options.ts'
import {
  agentsSecret,
  appliedSecret,
  metadataOf,
  podsService,
  poolerName,
  RESTARTED_AT,
  type Role,
  secretOf,
} from '../names.ts'
import { gracePeriodSeconds, type Settings } from '../settings.ts'
import { budgetObject } from './budgets.ts'
import { hasSecondDefaultsOrLater, SECOND_DEFAULTS } from './defaults.ts'
import { affinity } from './placement.ts'
import { withDefaultResources } from './resources.ts'
import { poolerRestTls } from './rest-tls.ts'
import { containerSecurity, podSecurity, SCRATCH } from './security.ts'
import { clientService } from './services.ts'
import { tlsFiles } from './tls.ts'

const COMMAND = ['/usr/lib/matriarch/node/node', '/usr/lib/matriarch-image/pooler.cjs']
/**
 * The pooler runs under tini, because as a container's first process Node.js misses a SIGTERM that comes while it starts. The pod would then last
 * its whole grace period.
 */
const INIT = ['/usr/bin/tini', '--']

export const POOLER_LABELS = { application: 'db-connection-pooler' } as const

/**
 * Builds the Deployment with PgBouncer and a router, its Service and its disruption budget, if the manifest wants this pooler.
 * @param before the current Deployment, whose selector is immutable
 * @param applied the state of the system passwords. `poolerChanges` counts the changes of the pooler's passwords, and is in the pod template so that
 * each change replaces the pods, while `nextRouters` has the new router passwords during a rotation
 */
export function poolerObjects(
  manifest: Manifest,
  settings: Settings,
  role: Role,
  before?: Deployment,
  applied: Pick<AppliedPasswords, 'poolerChanges' | 'nextRouters'> | null = null,
): readonly [] | readonly [Deployment, Service, AnyObject] {
  const { pooler, instances, pod } = manifest.spec
  const service = pooler?.services[role]
  if (!pooler || !service) return []
  const name = poolerName(manifest.name, role)

  // Pooler pods must not have the cluster's labels, because agents treat every pod with those labels as a member.
  const poolerLabels = { ...POOLER_LABELS, 'connection-pooler': name }
  const matchLabels = before ? (before.spec?.selector?.matchLabels ?? {}) : poolerLabels
  // A restart of the cluster leaves the pooler running, because it holds the clients' connections meanwhile.
  const { [RESTARTED_AT]: _, ...annotations } = pod.annotations
  const hasNewerDefaults = hasSecondDefaultsOrLater(manifest, before?.spec?.template)
  const routerVariables = routerPasswords(manifest.name, applied?.nextRouters)
  const template: Required<PodTemplate> = {
    metadata: {
      labels: { ...matchLabels, ...poolerLabels },
      annotations: {
        ...annotations,
        ...(hasNewerDefaults ? SECOND_DEFAULTS : {}),
        ...passwordAnnotation(applied?.poolerChanges ?? 0),
      },
    },
    spec: {
      automountServiceAccountToken: false,
      enableServiceLinks: false,
      terminationGracePeriodSeconds: gracePeriodSeconds(settings),
      securityContext: podSecurity({ platformAssignsUser: pod.platformAssignsUser }),
      ...affinity(manifest, settings, poolerLabels),
      tolerations: pod.tolerations,
      containers: [
        {
          ...container(manifest, settings, pooler, role, routerVariables),
          command: hasNewerDefaults ? [...INIT, ...COMMAND] : COMMAND,
        },
      ],
      volumes: [...SCRATCH.volumes, ...tlsFiles(manifest).volumes, ...poolerRestTls(manifest).volumes],
    },
  }
  const strategy = { type: 'RollingUpdate', rollingUpdate: { maxUnavailable: 0, maxSurge: 1 } }
  const isBalanced =
    settings[role === 'primary' ? 'enable_master_pooler_load_balancer' : 'enable_replica_pooler_load_balancer']
  return [
    objectOf('Deployment', {
      metadata: metadataOf(manifest, settings, name),
      spec: {
        replicas: instances === 0 ? 0 : pooler.instances,
        selector: { matchLabels },
        strategy,
        template: withPodOptions(template, pod.options),
      },
    }),
    clientService(manifest, settings, { name, role, service, isBalanced, selector: poolerLabels }),
    // Only one pod may be unavailable, so a drain waits while another pod of this pooler is not ready.
    budgetObject(manifest, settings, name, {
      maxUnavailable: settings.enable_pod_disruption_budget ? 1 : '100%',
      selector: { matchLabels: poolerLabels },
    }),
  ]
}

/**
 * Builds the variables with the router's passwords. During a password change, the main variable keeps the old password, because an older image
 * reads only that variable and must still find the leader.
 */
function routerPasswords(cluster: string, next: readonly string[] = []): readonly EnvVar[] {
  if (next.length === 0)
    return [{ name: 'RESTAPI_ROUTER_PASSWORD', ...fromSecret(agentsSecret(cluster), 'router-password') }]
  return [
    { name: 'RESTAPI_ROUTER_PASSWORD', ...fromSecret(appliedSecret(cluster), 'routerOfPoolers') },
    { name: 'RESTAPI_ROUTER_NEXT_PASSWORDS', ...fromSecret(appliedSecret(cluster), 'nextRouters') },
  ]
}

function container(
  manifest: Manifest,
  settings: Settings,
  pooler: PoolerSpec,
  role: Role,
  routerVariables: readonly EnvVar[],
): Container {
  const tls = tlsFiles(manifest)
  const rest = poolerRestTls(manifest)
  const hasParameters = Object.keys(pooler.parameters).length > 0
  const values = Object.entries({
    SCOPE: manifest.name,
    POOLER_MEMBERS: `${rest.scheme}://${podsService(manifest.name)}:8008`,
    POOLER_ROLE: role,
    POOLER_MODE: pooler.mode,
    POOLER_USER: pooler.user,
    ...(tls.verifyWith === null ? {} : { POOLER_SERVER_CA_FILE: tls.verifyWith }),
    POOLER_MAX_DB_CONNECTIONS: String(Math.max(1, Math.floor(pooler.maxConnections / pooler.instances))),
    ...(hasParameters ? { POOLER_PARAMETERS: JSON.stringify(pooler.parameters) } : {}),
  })
  return {
    name: 'connection-pooler',
    // The operator's image is preferred to the manifest's, because a new image for the members would otherwise end all client connections.
    image: settings.docker_image || (manifest.spec.image ?? ''),
    imagePullPolicy: 'IfNotPresent',
    ports: [{ containerPort: 5432, protocol: 'TCP' }],
    env: [
      ...[...values, ...tls.variables, ...rest.variables].map(([name, value]) => ({ name, value })),
      { name: 'POOLER_PASSWORD', ...fromSecret(secretOf(manifest, pooler.user, settings)) },
      ...routerVariables,
    ],
    resources: withDefaultResources(pooler.resources, settings, 'connection_pooler_default'),
    volumeMounts: [...SCRATCH.mounts, ...tls.mounts, ...rest.mounts],
    // An open port means ready, because PgBouncer starts only when the router knows where to send its clients.
    readinessProbe: { tcpSocket: { port: 5432 }, periodSeconds: 2 },
    securityContext: containerSecurity(null),
    // This lets the status quote the error of a PgBouncer that is too old for a parameter.
    ...(hasParameters ? { terminationMessagePolicy: 'FallbackToLogsOnError' } : {}),
  }
}
