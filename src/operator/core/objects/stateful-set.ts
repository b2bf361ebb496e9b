/*
 * Builds the StatefulSet of a cluster's members from its manifest. Any change of the pod template replaces all pods. So the builder also looks at the
 * running template (`before`): a cluster keeps the defaults that it was created with, and an upgrade of the operator replaces no pod.
 */
import { passwordAnnotation } from '../databases/applied-passwords.ts'
import type { AdditionalVolume } from '../kinds/cluster.ts'
import { asMap, entriesOf } from '../kinds/field.ts'
import type { Container, EnvFromSource, EnvVar, PodTemplate, Texts, Volume, VolumeMount } from '../kinds/parts.ts'
import { containersOf, fromSecret, objectOf, type StatefulSet } from '../kubernetes.ts'
import type { Manifest } from '../manifest/manifest.ts'
import { withPodOptions } from '../manifest/pod-options.ts'
import { accountOf, inherited, labelsOf, secretOf } from '../names.ts'
import { originSecretOf } from '../origin/clone.ts'
import { gracePeriodSeconds, type Settings } from '../settings.ts'
import { claimTemplates } from '../storage/claims.ts'
import { DATA_MOUNT, VOLUMES, WAL_MOUNT } from '../storage/spec.ts'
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
  readonly before?: PodTemplate | undefined
  /** How often the system passwords that members hold have changed. A new count replaces the pods. */
  readonly passwordChanges?: number
}

/** The update strategy is `OnDelete`: the operator replaces the pods one by one, because Kubernetes does not know which is the leader. */
export function statefulSet(manifest: Manifest, settings: Settings, facts: StatefulSetFacts): StatefulSet {
  const { name, namespace, spec } = manifest
  const labels = labelsOf(manifest, settings)
  return objectOf('StatefulSet', {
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
  })
}

/**
 * Kubernetes deletes volume claims regardless of the cluster's deletion protection (`isGuarded`), so a protected cluster retains them. So does a
 * cluster that is or will be scaled to 0. A StatefulSet with an owner reference goes with the CRD, so it retains them
 * too, and the operator deletes them with the manifest.
 */
function claimRetention({ spec, isGuarded }: Manifest, settings: Settings, replicas: number): Texts {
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

function podTemplate(manifest: Manifest, settings: Settings, facts: StatefulSetFacts): Required<PodTemplate> {
  const { pod, team } = manifest.spec
  const hasNewDefaults = hasSecondDefaultsOrLater(manifest, facts.before)
  const withContainerDefaults = (container: Container): Container => {
    const runsWithoutSecurityContext = containersOf(facts.before).some(
      ({ name, securityContext }) => name === container.name && !securityContext,
    )
    // With the first defaults, a container that already runs without a security context gets none. With the newer ones, each container gets a
    // security context and default resources.
    if (!hasNewDefaults) return withSecurity(container, runsWithoutSecurityContext)
    const resources = withDefaultResources(asMap(container.resources), settings, 'default')
    return withSecurity({ ...container, resources }, false)
  }
  const matchLabels = labelsOf(manifest, settings)
  const image = manifest.spec.image ?? settings.docker_image
  const { sidecars, volumes, mounts } = sidecarsAndVolumes(withKeysVolume(manifest, image, facts.before), settings)
  const postgres: Container = {
    name: 'postgres',
    image,
    imagePullPolicy: 'IfNotPresent',
    ports: [
      { name: 'restapi', containerPort: 8008, protocol: 'TCP' },
      { name: 'postgresql', containerPort: 5432, protocol: 'TCP' },
    ],
    env: [
      ...(hasNewDefaults ? [{ name: 'ADD_IMAGE_DEFAULTS', value: 'true' }] : []).filter(
        ({ name }) => !pod.env.some((own) => own.name === name),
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
    securityContext: containerSecurity(pod.runAsUser, entriesOf(settings.additional_pod_capabilities)),
    // This lets the status quote why the container has ended.
    ...(hasNewDefaults ? { terminationMessagePolicy: 'FallbackToLogsOnError' } : {}),
    ...(pod.livenessProbe === null ? {} : { livenessProbe: pod.livenessProbe }),
  }
  return {
    metadata: {
      labels: { ...inherited(manifest, settings, 'labels'), ...matchLabels, ...(team ? { team } : {}) },
      annotations: {
        ...inherited(manifest, settings, 'annotations'),
        ...settings.custom_pod_annotations,
        ...cloudIdentity(settings).podAnnotations,
        ...pod.annotations,

        ...(hasNewDefaults ? SECOND_DEFAULTS : {}),
        ...memberRestTls(manifest).annotations,
        ...passwordAnnotation(facts.passwordChanges ?? 0),
      },
    },
    spec: {
      serviceAccountName: accountOf(manifest.name, settings),
      // A clean shutdown of the primary needs time for a checkpoint.
      terminationGracePeriodSeconds: gracePeriodSeconds(settings),
      securityContext: podSecurity(pod),
      ...affinity(manifest, settings, matchLabels, !settings.pod_antiaffinity_preferred_during_scheduling),
      containers: [postgres, ...sidecars.map(withContainerDefaults), ...exporterContainer(manifest, settings)].map(
        (one) => withRestProbes(one, manifest),
      ),
      ...(pod.initContainers.length > 0 ? { initContainers: pod.initContainers.map(withContainerDefaults) } : {}),
      volumes,
      ...(pod.tolerations.length > 0 ? { tolerations: pod.tolerations } : {}),
      ...(pod.spread.length > 0
        ? { topologySpreadConstraints: pod.spread.map((one) => ({ labelSelector: { matchLabels }, ...one })) }
        : {}),
      ...(pod.scheduler === null ? {} : { schedulerName: pod.scheduler }),
      ...(pod.priorityClass === null ? {} : { priorityClassName: pod.priorityClass }),
    },
  }
}

/** Lists the `envFrom` of a member: the operator's ConfigMap and Secret for all pods, the Secret about the source of a clone, and the user's own. */
export function environmentSources({ name, spec }: Manifest, settings: Settings): readonly EnvFromSource[] {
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
  readonly sidecars: readonly Container[]
  readonly volumes: readonly Volume[]
  /** These are the mounts of the PostgreSQL container. */
  readonly mounts: readonly VolumeMount[]
}

/**
 * Builds the sidecars and volumes. An additional volume goes to PostgreSQL unless it has `targetContainers`. Every sidecar mounts the data and
 * the WAL.
 */
function sidecarsAndVolumes(manifest: Manifest, settings: Settings): SidecarsAndVolumes {
  const { pod, volume } = manifest.spec
  const data = { name: VOLUMES.data.name, mountPath: DATA_MOUNT, ...subPathOf(volume) }
  const wal = manifest.spec.walVolume ? [{ name: VOLUMES.wal.name, mountPath: WAL_MOUNT }] : []
  const tls = tlsFiles(manifest)
  const rest = memberRestTls(manifest)
  const identity = cloudIdentity(settings)
  const mountsFor = (container: string): readonly VolumeMount[] =>
    pod.volumes
      .filter(({ targetContainers: targets = [] }) =>
        targets.length === 0 ? container === 'postgres' : targets.includes(container) || targets.includes('all'),
      )
      .map(({ name = '', mountPath = '', ...added }) => ({ name, mountPath, ...subPathOf(added) }))
  const mounts = [
    data,
    ...wal,
    ...(pod.hasShmVolume ? [{ name: 'dshm', mountPath: '/dev/shm' }] : []),
    // A user's own volume at /run or /tmp takes precedence.
    ...SCRATCH.mounts.filter(({ mountPath }) => !mountsFor('postgres').some((own) => own.mountPath === mountPath)),
    ...tls.mounts,
    ...rest.mounts,
    ...identity.mounts,
    ...mountsFor('postgres'),
  ]
  return {
    mounts,
    volumes: [
      ...(pod.hasShmVolume ? [{ name: 'dshm', emptyDir: { medium: 'Memory' } }] : []),
      ...SCRATCH.volumes,
      ...tls.volumes,
      ...rest.volumes,
      ...identity.volumes,
      ...pod.volumes.map(({ name = '', volumeSource }) => ({ name, ...volumeSource })),
    ],
    sidecars: pod.sidecars.map((sidecar) => ({
      ...sidecar,
      env: [
        ...sidecarEnvironment(manifest, settings).filter(({ name }) => !sidecar.env?.some((own) => own.name === name)),
        ...(sidecar.env ?? []),
      ],
      volumeMounts: withOwnMounts([data, ...wal, ...identity.mounts, ...mountsFor(sidecar.name ?? '')], sidecar),
    })),
  }
}

function subPathOf({ subPath = null, isSubPathExpr }: AdditionalVolume): Pick<VolumeMount, 'subPath' | 'subPathExpr'> {
  return subPath === null ? {} : isSubPathExpr ? { subPathExpr: subPath } : { subPath }
}

/** Merges the given mounts with the container's own. At the same path, the container's own mount wins. */
function withOwnMounts(given: readonly VolumeMount[], container: Container): readonly VolumeMount[] {
  const mounts = [...given, ...(container.volumeMounts ?? [])]
  return [...new Map(mounts.map((mount) => [mount.mountPath ?? '', mount])).values()]
}

/** The variables that every sidecar gets, unless it sets them itself. They include the superuser's login. */
function sidecarEnvironment(manifest: Manifest, settings: Settings): readonly EnvVar[] {
  const user = settings.super_username
  const from = (name: string, fieldPath: string): EnvVar => ({ name, valueFrom: { fieldRef: { fieldPath } } })
  return [
    from('POD_NAME', 'metadata.name'),
    from('POD_NAMESPACE', 'metadata.namespace'),
    { name: 'CLUSTER_NAME', value: manifest.name },
    { name: 'POSTGRES_USER', value: user },
    { name: 'POSTGRES_PASSWORD', ...fromSecret(secretOf(manifest, user, settings)) },
  ]
}

/** The image reads the files of this volume again when they change, and prefers them to the variables of the same names. */
const KEYS_VOLUME = { name: 'backup-keys', mountPath: '/etc/backup-keys' } as const

/**
 * Mounts the storage credentials as a volume, through which a corrected Secret reaches running pods. Pods that have the credentials only as
 * variables get the volume with their next image, so that an upgrade of the operator replaces no pod.
 * @param before the current pod template, or a pod
 */
function withKeysVolume(manifest: Manifest, image: string, before: PodTemplate | undefined): Manifest {
  const { backup, pod } = manifest.spec
  const keys = backup?.secrets.filter(({ variable }) => variable !== null) ?? []
  const [container] = before?.spec?.containers ?? []
  const has = (list: 'env' | 'volumeMounts', name: string | null): boolean =>
    (container?.[list] ?? []).some((one) => one.name === name)
  // The pods already have this image and all the variables, so the volume would be the only reason to replace them.
  const wouldReplacePods =
    container?.image === image &&
    keys.every(({ variable }) => has('env', variable)) &&
    !has('volumeMounts', KEYS_VOLUME.name)
  // One of the user's own volumes has that name or path.
  const isTaken = pod.volumes.some(
    ({ name, mountPath }) => name === KEYS_VOLUME.name || mountPath === KEYS_VOLUME.mountPath,
  )
  if (keys.length === 0 || wouldReplacePods || isTaken) return manifest
  const sources = keys.map(({ name, key, variable }) => ({ secret: { name, items: [{ key, path: variable ?? '' }] } }))
  const volumes = [...pod.volumes, { ...KEYS_VOLUME, volumeSource: { projected: { sources } } }]
  return { ...manifest, spec: { ...manifest.spec, pod: { ...pod, volumes } } }
}
