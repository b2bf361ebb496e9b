/*
 * Builds the StatefulSet of a cluster's members from its manifest. Any change of the pod template replaces all pods. So the builder also looks at the
 * running template (`before`): a cluster keeps the defaults that it was created with, and an upgrade of the operator replaces no pod.
 */
import { isObject, type Json, type JsonObject } from '../../../cluster/text/json.ts'
import { withKeysVolume } from '../backups/section.ts'
import { passwordAnnotation } from '../databases/applied-passwords.ts'
import { listAt, mapAt, textAt } from '../fields.ts'
import { DATA_MOUNT, type Manifest } from '../manifest/manifest.ts'
import { withPodOptions } from '../manifest/pod-options.ts'
import { accountOf, inherited, labelsOf, secretOf } from '../names.ts'
import { originSecretOf } from '../origin/clone.ts'
import { durationMs, listOf, type Settings } from '../settings.ts'
import { claimTemplates } from '../storage/claims.ts'
import { VOLUMES, WAL_MOUNT } from '../storage/spec.ts'
import { cloudIdentity } from './cloud-identity.ts'
import { hasSecondDefaultsOrLater, SECOND_DEFAULTS } from './defaults.ts'
import { exporterContainer } from './monitoring.ts'
import { affinity } from './placement.ts'
import { podEnvironment } from './pod-environment.ts'
import { withDefaultResources } from './resources.ts'
import { memberRestTls, withRestProbes } from './rest-tls.ts'
import { containerSecurity, podSecurity, SCRATCH, withSecurity } from './security.ts'
import { tlsFiles } from './tls.ts'

export interface StatefulSetFacts {
  /** The number of pods. While a cluster shrinks, it stays at the old number until the leader has moved to a pod that remains. */
  readonly replicas: number
  /** This is `SPILO_CONFIGURATION`. Its `bootstrap` section stays as at the first start, since a change would replace the pods to no effect. */
  readonly firstConfiguration: string
  /** The current pod template, or a pod. A new cluster has neither. */
  readonly before?: JsonObject | undefined
  /** How often the system passwords that members hold have changed. A new count replaces the pods. */
  readonly passwordChanges?: number
}

/** The update strategy is `OnDelete`: the operator replaces the pods one by one, because Kubernetes does not know which is the leader. */
export function statefulSet(manifest: Manifest, settings: Settings, facts: StatefulSetFacts): JsonObject {
  const { name, namespace, spec } = manifest
  const labels = labelsOf(manifest, settings)
  return {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name, namespace, labels: { ...labels, ...(spec.team ? { team: spec.team } : {}) } },
    spec: {
      replicas: facts.replicas,
      serviceName: name,
      podManagementPolicy: settings.pod_management_policy === 'ordered_ready' ? 'OrderedReady' : 'Parallel',
      updateStrategy: { type: 'OnDelete' },
      selector: { matchLabels: labels },
      template: withPodOptions(podTemplate(manifest, settings, facts), spec.pod.options),
      persistentVolumeClaimRetentionPolicy: claimRetention(manifest, settings, facts.replicas),
      volumeClaimTemplates: claimTemplates(spec),
    },
  }
}

/**
 * Kubernetes deletes volume claims regardless of the cluster's deletion protection (`isGuarded`), so a protected cluster retains them. So does a
 * cluster that is or will be scaled to 0. A StatefulSet with an owner reference goes with the CRD, so it retains them
 * too, and the operator deletes them with the manifest.
 */
function claimRetention({ spec, isGuarded }: Manifest, settings: Settings, replicas: number): JsonObject {
  const policy = (key: string, isSafe: boolean): string =>
    isSafe && settings.persistent_volume_claim_retention_policy[key] === 'delete' ? 'Delete' : 'Retain'
  return {
    whenDeleted: policy(
      'when_deleted',
      !isGuarded && !settings.enable_owner_references && settings.enable_persistent_volume_claim_deletion,
    ),
    whenScaled: policy('when_scaled', spec.instances > 0 && replicas > 0),
  }
}

function podTemplate(manifest: Manifest, settings: Settings, facts: StatefulSetFacts): JsonObject {
  const { pod, team } = manifest.spec
  // The operator's defaults come in generations (defaults.ts), and "new" here means the second or a later one. A cluster that was created with the
  // first generation keeps it, because a newer one would change its template.
  const hasNewDefaults = hasSecondDefaultsOrLater(manifest, facts.before)
  const runningContainers = ['containers', 'initContainers'].flatMap((key) => listAt(facts.before, 'spec', key))
  const withContainerDefaults = (container: JsonObject): JsonObject => {
    const runsWithoutSecurityContext = runningContainers.some(
      (one) => textAt(one, 'name') === container['name'] && !mapAt(one)['securityContext'],
    )
    // With the first defaults, a container that already runs without a security context gets none. With the newer ones, each container gets a
    // security context and default resources.
    if (!hasNewDefaults) return withSecurity(container, runsWithoutSecurityContext)
    const resources = withDefaultResources(mapAt(container, 'resources'), settings, 'default')
    return withSecurity({ ...container, resources }, false)
  }
  const labels = {
    ...inherited(manifest, settings, 'labels'),
    ...labelsOf(manifest, settings),
    ...(team ? { team } : {}),
  }
  const image = manifest.spec.image ?? settings.docker_image
  const {
    containers: sidecars,
    volumes,
    mounts,
  } = sidecarsAndVolumes(withKeysVolume(manifest, image, facts.before), settings)
  const postgres: JsonObject = {
    name: 'postgres',
    image,
    imagePullPolicy: 'IfNotPresent',
    ports: [
      { name: 'restapi', containerPort: 8008, protocol: 'TCP' },
      { name: 'postgresql', containerPort: 5432, protocol: 'TCP' },
    ],
    env: [
      ...(hasNewDefaults ? [{ name: 'ADD_IMAGE_DEFAULTS', value: 'true' }] : []).filter(
        ({ name }) => !pod.env.some((own) => textAt(own, 'name') === name),
      ),
      ...podEnvironment(manifest, settings, facts.firstConfiguration),
      ...(manifest.spec.walVolume ? [{ name: 'PGWAL', value: WAL_MOUNT }] : []),
    ],
    envFrom: environmentSources(manifest, settings),
    resources: withDefaultResources(manifest.spec.resources, settings, 'default'),
    volumeMounts: mounts,
    readinessProbe: {
      httpGet: { path: '/readiness', port: 8008, scheme: 'HTTP' },
      periodSeconds: 2,
      failureThreshold: 6,
      timeoutSeconds: 3,
    },
    securityContext: containerSecurity(pod.runAsUser, listOf(settings.additional_pod_capabilities)),
    // This lets the status quote why the container has ended.
    ...(hasNewDefaults ? { terminationMessagePolicy: 'FallbackToLogsOnError' } : {}),
    ...(pod.livenessProbe === null ? {} : { livenessProbe: pod.livenessProbe }),
  }
  return {
    metadata: {
      labels,
      annotations: {
        ...inherited(manifest, settings, 'annotations'),
        ...settings.custom_pod_annotations,
        ...cloudIdentity(settings).podAnnotations,
        ...pod.annotations,
        // `SECOND_DEFAULTS` is the annotation by which later reconciles see that this template has the newer defaults.
        ...(hasNewDefaults ? SECOND_DEFAULTS : {}),
        ...memberRestTls(manifest).annotations,
        ...passwordAnnotation(facts.passwordChanges ?? 0),
      },
    },
    spec: {
      serviceAccountName: accountOf(manifest.name, settings),
      // A clean shutdown of the primary needs time for a checkpoint.
      terminationGracePeriodSeconds: Math.ceil((durationMs(settings.pod_terminate_grace_period) ?? 300_000) / 1000),
      securityContext: podSecurity(pod),
      ...affinity(
        manifest,
        settings,
        labelsOf(manifest, settings),
        !settings.pod_antiaffinity_preferred_during_scheduling,
      ),
      containers: [postgres, ...sidecars.map(withContainerDefaults), ...exporterContainer(manifest, settings)].map(
        (one) => withRestProbes(one, manifest),
      ),
      ...(pod.initContainers.length > 0 ? { initContainers: pod.initContainers.map(withContainerDefaults) } : {}),
      volumes,
      ...(pod.tolerations.length > 0 ? { tolerations: pod.tolerations } : {}),
      ...(pod.spread.length > 0
        ? { topologySpreadConstraints: pod.spread.map((one) => withSelector(one, labelsOf(manifest, settings))) }
        : {}),
      ...(pod.scheduler === null ? {} : { schedulerName: pod.scheduler }),
      ...(pod.priorityClass === null ? {} : { priorityClassName: pod.priorityClass }),
    },
  }
}

/** Gives a topology spread constraint the cluster's labels as its selector, unless it has a selector of its own. */
function withSelector(constraint: Json, labels: JsonObject): Json {
  return isObject(constraint) ? { labelSelector: { matchLabels: labels }, ...constraint } : constraint
}

/** Lists the `envFrom` of a member: the operator's ConfigMap and Secret for all pods, the Secret about the source of a clone, and the user's own. */
export function environmentSources({ name, spec }: Manifest, settings: Settings): readonly Json[] {
  const { pod_environment_configmap: map, pod_environment_secret: secret } = settings
  return [
    ...(map === '' ? [] : [{ configMapRef: { name: map.split('/').at(-1) ?? map } }]),
    ...(secret === '' ? [] : [{ secretRef: { name: secret } }]),
    { secretRef: { name: originSecretOf(name), optional: true } },
    // `spec.envFrom` comes last, because Kubernetes lets the later source of a variable win.
    ...spec.pod.envFrom,
  ]
}

interface SidecarsAndVolumes {
  readonly containers: readonly JsonObject[]
  readonly volumes: readonly Json[]
  /** These are the mounts of the PostgreSQL container. */
  readonly mounts: readonly Json[]
}

/**
 * Builds the sidecars and volumes. An additional volume goes to PostgreSQL unless it has `targetContainers`. Every sidecar mounts the data and
 * the WAL.
 */
function sidecarsAndVolumes(manifest: Manifest, settings: Settings): SidecarsAndVolumes {
  const { pod, volume } = manifest.spec
  const data = {
    name: 'pgdata',
    mountPath: DATA_MOUNT,
    ...(volume.subPath === null ? {} : { [volume.isSubPathExpr ? 'subPathExpr' : 'subPath']: volume.subPath }),
  }
  const wal = manifest.spec.walVolume ? [{ name: VOLUMES.wal.name, mountPath: WAL_MOUNT }] : []
  const tls = tlsFiles(manifest)
  const rest = memberRestTls(manifest)
  const identity = cloudIdentity(settings)
  const targets = (added: JsonObject): readonly string[] => {
    const named = Array.isArray(added['targetContainers']) ? (added['targetContainers'] as readonly string[]) : []
    return named.length === 0 ? ['postgres'] : named
  }
  const mountsFor = (container: string): readonly Json[] =>
    pod.volumes
      .filter((added) => targets(added).some((target) => target === container || target === 'all'))
      .map(({ name, mountPath, subPath, isSubPathExpr }) => ({
        name: name as Json,
        mountPath: mountPath as Json,
        ...(typeof subPath === 'string' ? { [isSubPathExpr ? 'subPathExpr' : 'subPath']: subPath } : {}),
      }))
  const mounts = [
    data,
    ...wal,
    ...(pod.sharedMemory ? [{ name: 'dshm', mountPath: '/dev/shm' }] : []),
    // `SCRATCH` has the empty volumes for /run and /tmp. A user's own volume at such a path takes precedence.
    ...SCRATCH.mounts.filter(
      ({ mountPath }) => !mountsFor('postgres').some((own) => textAt(own, 'mountPath') === mountPath),
    ),
    ...tls.mounts,
    ...rest.mounts,
    ...identity.mounts,
    ...mountsFor('postgres'),
  ]
  return {
    mounts,
    volumes: [
      ...(pod.sharedMemory ? [{ name: 'dshm', emptyDir: { medium: 'Memory' } }] : []),
      ...SCRATCH.volumes,
      ...tls.volumes,
      ...rest.volumes,
      ...identity.volumes,
      ...pod.volumes.map(({ name, volumeSource }) => ({
        name: name as Json,
        ...(isObject(volumeSource) ? volumeSource : {}),
      })),
    ],
    containers: pod.sidecars.map((sidecar) => ({
      ...sidecar,
      env: [
        ...sidecarEnvironment(manifest, settings).filter(
          ({ name }) => !listAt(sidecar, 'env').some((own) => textAt(own, 'name') === name),
        ),
        ...listAt(sidecar, 'env'),
      ],
      volumeMounts: withOwnMounts([data, ...wal, ...identity.mounts, ...mountsFor(textAt(sidecar, 'name'))], sidecar),
    })),
  }
}

/** Merges the given mounts with the container's own. At the same path, the container's own mount wins. */
function withOwnMounts(given: readonly Json[], container: JsonObject): readonly Json[] {
  const mounts = [...given, ...listAt(container, 'volumeMounts')]
  return [...new Map(mounts.map((mount) => [textAt(mount, 'mountPath'), mount])).values()]
}

/** The variables that every sidecar gets, unless it sets them itself. They include the superuser's login. */
function sidecarEnvironment(manifest: Manifest, settings: Settings): readonly JsonObject[] {
  const user = settings.super_username
  const from = (name: string, fieldPath: string): JsonObject => ({ name, valueFrom: { fieldRef: { fieldPath } } })
  return [
    from('POD_NAME', 'metadata.name'),
    from('POD_NAMESPACE', 'metadata.namespace'),
    { name: 'CLUSTER_NAME', value: manifest.name },
    { name: 'POSTGRES_USER', value: user },
    {
      name: 'POSTGRES_PASSWORD',
      valueFrom: { secretKeyRef: { name: secretOf(manifest, user, settings), key: 'password' } },
    },
  ]
}
