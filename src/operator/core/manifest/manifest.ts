// A cluster's manifest as the operator uses it: the written `spec` with its defaults, grouped by what it configures.

import type { RoleFlag } from '../../../cluster/provisioning/roles.ts'
import { setsParameter } from '../../../cluster/settings/default-replication.ts'
import type { Json, JsonObject } from '../../../cluster/text/json.ts'
import { type BackupParts, backupPartsOf } from '../backups/section.ts'
import { preparedDatabasesOf } from '../databases/prepared.ts'
import type { WrittenSpec } from '../kinds/cluster.ts'
import { asMap, type FieldProblem, withoutUnset } from '../kinds/field.ts'
import type { Frozen, Resources, Texts } from '../kinds/parts.ts'
import type { ObjectName } from '../kubernetes.ts'
import { cloneSpecOf } from '../origin/clone.ts'
import type { Settings } from '../settings.ts'
import { claimSpecOf } from '../storage/spec.ts'
import { windowsOf } from './windows.ts'

/**
 * How a password is rotated. `new login` creates a role with the date in its name, while the previous role goes on working. With `in place` the old
 * password stops working at once.
 */
export type RotationWay = 'new login' | 'in place' | 'never'

/** A parsed object of the kind `postgresql`, which describes the desired state of one cluster. */
export interface Manifest extends ObjectName {
  readonly uid: string
  readonly generation: number
  readonly annotations: Texts
  readonly labels: Texts
  /** The object has a deletion timestamp, and waits for the operator's finalizer. */
  readonly isDeleted: boolean
  /** The conditions, such as an annotation, that must still be met before the cluster is removed. */
  readonly deletionAwaits: readonly string[]
  /** Deletion protection applies, or the settings demand annotations before the cluster may be deleted. */
  readonly isGuarded: boolean
  readonly spec: ClusterSpec
  /** The operator does not support these fields. It ignores them, and the status says so. */
  readonly ignored: readonly string[]
}

export type ManifestOutcome =
  | { readonly kind: 'manifest'; readonly manifest: Manifest }
  | { readonly kind: 'invalid'; readonly problems: readonly FieldProblem[] }

export type ClusterSpec = Frozen<ReturnType<typeof clusterSpecOf>>
export type PoolerSpec = NonNullable<ClusterSpec['pooler']>
export type StandbySpec = NonNullable<ClusterSpec['standby']>
export type TlsSpec = NonNullable<ClusterSpec['pod']['tls']>
export type ServiceSpec = ClusterSpec['services']['primary']
export type BootstrapScript = ClusterSpec['bootstrapSql'][number]

export interface RoleGrants {
  readonly memberOf: readonly string[]
  readonly parameters: Texts
}

const LOG_TO_STDOUT: Texts = { logging_collector: 'off', log_destination: 'stderr' }
const toMap = <T>(entries: Readonly<Record<string, T>> = {}): ReadonlyMap<string, T> => new Map(Object.entries(entries))
const rotated = (way: RotationWay, users: readonly string[] = []): [string, RotationWay][] =>
  users.map((user) => [user, way])

export function clusterSpecOf(written: WrittenSpec, name: string, settings: Settings) {
  const { postgresql, volume, patroni = {}, monitoring = {}, standby } = written
  const backup = written.backup ? backupPartsOf(written.backup) : null
  return {
    team: written.teamId ?? '',
    instances: written.numberOfInstances,
    version: postgresql.version,
    parameters: { ...(monitoring.logToStdout && LOG_TO_STDOUT), ...postgresql.parameters } as Texts,
    image: written.dockerImage ?? null,
    volume: { ...claimSpecOf(volume), isSubPathExpr: volume.isSubPathExpr ?? false, subPath: volume.subPath ?? null },
    walVolume: written.walVolume ? claimSpecOf(written.walVolume) : null,
    /** A pod cannot start without these objects. The rest of `spec.backup` goes into `pod` and `patroni`. */
    backup: backup && { secrets: backup.secrets, claim: backup.claim },
    resources: (written.resources ?? {}) as Resources,
    patroni: { initdb: patroni.initdb ?? {}, pgHba: patroni.pg_hba ?? null, dynamic: dynamicConfigOf(written, backup) },
    users: toMap<readonly RoleFlag[]>(written.users),
    userSecrets: toMap(written.userSecrets),
    bootstrapSql: (written.bootstrapSQL ?? []).flatMap(({ database, configMapKeyRef, secretKeyRef }, i) => {
      const [source, kind] = [configMapKeyRef ?? secretKeyRef, configMapKeyRef ? 'ConfigMap' : 'Secret'] as const
      return source ? [{ field: `spec.bootstrapSQL[${i}]`, database, kind, ...source }] : []
    }),
    /** Maps each database to its owner. */
    databases: toMap(written.databases),
    prepared: preparedDatabasesOf(written.preparedDatabases, name),
    /** Without a `connectionLimit`, the share of each Database follows `max_connections`. */
    databaseObjects: { namespaces: [], extensions: [], connectionLimit: null, ...written.databaseObjects },
    /** For a user in several lists, the later list wins. The operator's settings decide for users in none. */
    rotation: new Map([
      ...rotated('new login', written.usersWithSecretRotation),
      ...rotated('in place', written.usersWithInPlaceSecretRotation),
      ...rotated('never', written.usersIgnoringSecretRotation),
    ]),
    windows: windowsOf(written.maintenanceWindows, settings),
    services: {
      primary: serviceOf(written, 'Master', written.masterNodePort, written.masterServiceAnnotations),
      replica: serviceOf(written, 'Replica', written.replicaNodePort, written.replicaServiceAnnotations),
      allowedSourceRanges: written.allowedSourceRanges ?? [],
    },
    pod: podOf(written, backup),
    pooler: poolerOf(written, settings),
    /** A standby cluster follows a server, a WAL-G archive, or both. */
    standby: standby
      ? {
          host: standby.standby_host || null,
          archive: standby.s3_wal_path || standby.gs_wal_path || null,
          port: Number(standby.standby_port ?? 5432),
          slot: standby.standby_primary_slot_name ?? null,
        }
      : null,
    clone: cloneSpecOf(written.clone),
    logicalBackup: written.enableLogicalBackup
      ? {
          schedule: written.logicalBackupSchedule || settings.logical_backup_schedule,
          retention: written.logicalBackupRetention || settings.logical_backup_s3_retention_time,
        }
      : null,
    monitoring: {
      exporterImage: monitoring.exporter ? monitoring.exporterImage || settings.postgres_exporter_image : null,
      podMonitorLabels: monitoring.podMonitor ? (monitoring.podMonitorLabels ?? {}) : null,
    },
    /** The memberships and parameters of the infrastructure roles. */
    grants: toMap<RoleGrants>(),
  }
}

/** The named fields of `spec.patroni`, its free-form `dynamicConfig` and the plan of `spec.backup` become the dynamic configuration. */
function dynamicConfigOf({ patroni = {}, postgresql }: WrittenSpec, backup: BackupParts | null): JsonObject {
  const { dynamicConfig = {} } = patroni
  // A mode would override the manifest's own list of synchronous standbys.
  const hasOwnList = [{ parameters: postgresql.parameters ?? {} }, dynamicConfig['postgresql']].some((section) =>
    setsParameter(section, 'synchronous_standby_names'),
  )
  const mode = patroni.synchronous_mode ?? (hasOwnList ? false : undefined)
  return withoutUnset<Json>({
    ...dynamicConfig,
    ttl: patroni.ttl,
    loop_wait: patroni.loop_wait,
    retry_timeout: patroni.retry_timeout,
    // Here and for the count, 0 means the default.
    maximum_lag_on_failover: patroni.maximum_lag_on_failover || undefined,
    slots: patroni.slots,
    synchronous_mode: mode,
    synchronous_mode_strict: patroni.synchronous_mode_strict ?? (mode === undefined ? undefined : false),
    synchronous_node_count: patroni.synchronous_node_count || undefined,
    failsafe_mode: patroni.failsafe_mode,
    ...(backup && { backup: { ...backup.plan, ...asMap(dynamicConfig['backup']) } }),
  })
}

type ServiceRole = `${'Master' | 'Replica'}${'' | 'Pooler'}`

/** A node port wins over a load balancer. With a `type` of `null` the operator's settings decide. */
function serviceOf(written: WrittenSpec, role: ServiceRole, nodePort?: number, annotations?: Texts) {
  const isBalanced = written[`enable${role}LoadBalancer`]
  const balanced = isBalanced === undefined ? null : isBalanced ? 'LoadBalancer' : 'ClusterIP'
  return {
    type: written[`enable${role}NodePort`] ? 'NodePort' : balanced,
    nodePort: nodePort || null,
    annotations: { ...written.serviceAnnotations, ...annotations },
  } as const
}

/** Most of these fields reach the pods unchanged. Where one is `null`, the operator's settings or `withTlsDefaults` decide. */
function podOf(written: WrittenSpec, backup: BackupParts | null) {
  const { tls } = written
  return {
    /** These apply to all pods of a cluster: members, poolers and jobs. */
    options: {
      labels: written.podLabels ?? {},
      nodeSelector: written.nodeSelector ?? {},
      pullSecrets: (written.imagePullSecrets ?? []).map(({ name = '' }) => name),
    },
    annotations: written.podAnnotations ?? {},
    env: [...(backup?.env ?? []), ...(written.env ?? [])],
    envFrom: written.envFrom ?? [],
    sidecars: written.sidecars ?? [],
    initContainers: written.initContainers ?? [],
    volumes: [...(written.additionalVolumes ?? []), ...(backup?.volume ? [backup.volume] : [])],
    tolerations: written.tolerations ?? [],
    nodeAffinity: written.nodeAffinity ?? null,
    spread: written.topologySpreadConstraints ?? [],
    scheduler: written.schedulerName ?? null,
    priorityClass: written.podPriorityClassName ?? null,
    runAsUser: written.spiloRunAsUser ?? null,
    runAsGroup: written.spiloRunAsGroup ?? null,
    fsGroup: written.spiloFSGroup ?? null,
    platformAssignsUser: written.platformAssignsUser ?? null,
    livenessProbe: written.livenessProbe ?? null,
    hasShmVolume: written.enableShmVolume ?? true,
    // Existing manifests use an empty string for a field that they leave unset.
    tls: tls?.secretName
      ? {
          secret: tls.secretName,
          certificateFile: tls.certificateFile || 'tls.crt',
          privateKeyFile: tls.privateKeyFile || 'tls.key',
          caFile: tls.caFile || null,
          caSecret: tls.caSecretName || null,
        }
      : null,
    /** Replicas and poolers verify the server's certificate. */
    verifiesServers: written.verifyServerCertificates ?? null,
    /** The REST API has TLS, and servers are verified where that is safe. */
    secureConnections: written.secureConnections ?? null,
  }
}

/** Without `enableConnectionPooler`, the section `connectionPooler` alone turns the primary's pooler on. */
function poolerOf(written: WrittenSpec, settings: Settings) {
  const { connectionPooler: pooler = {}, enableReplicaConnectionPooler: isForReplicas } = written
  const isForPrimary = written.enableConnectionPooler ?? written.connectionPooler !== undefined
  if (!isForPrimary && !isForReplicas) return null
  return {
    instances: pooler.numberOfInstances ?? Math.max(1, settings.connection_pooler_number_of_instances),
    mode: (pooler.mode ?? settings.connection_pooler_mode) === 'session' ? 'session' : 'transaction',
    services: {
      primary: isForPrimary ? serviceOf(written, 'MasterPooler', written.masterPoolerNodePort) : null,
      replica: isForReplicas ? serviceOf(written, 'ReplicaPooler', written.replicaPoolerNodePort) : null,
    },
    /** PgBouncer logs in as this user to look up the passwords of clients. */
    user: pooler.user ?? 'pooler',
    /** The lookup returns the passwords of these users although they are privileged. */
    privilegedUsers: pooler.privilegedUsers ?? null,
    /** All pooler pods together open at most this many connections to each database. */
    maxConnections: pooler.maxDBConnections ?? settings.connection_pooler_max_db_connections,
    parameters: pooler.parameters ?? {},
    resources: (pooler.resources ?? {}) as Resources,
  }
}
