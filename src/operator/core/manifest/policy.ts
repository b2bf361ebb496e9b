/*
 * The operator's settings limit what a manifest may ask for, and supply its defaults. A field that is dropped, changed or without effect is added to
 * `ignored`, which the status shows. A conflict that cannot be resolved makes the manifest invalid.
 */

import { rightsOf } from '../../../cluster/provisioning/roles.ts'
import { usersOf } from '../databases/roles.ts'
import { rotationWay } from '../databases/rotation.ts'
import { entriesOf, type FieldProblem } from '../kinds/field.ts'
import type { Resources } from '../kinds/parts.ts'
import type { Cluster } from '../kubernetes.ts'
import { EXPORTER_USER, secretOf } from '../names.ts'
import { whyUnverified } from '../objects/connections.ts'
import type { Settings } from '../settings.ts'
import type { ClusterSpec, Manifest, ManifestOutcome } from './manifest.ts'
import { parseManifest } from './parse-manifest.ts'
import { effectivePodOptions } from './pod-options.ts'
import { settablePoolerParameters } from './pooler-parameters.ts'
import { amountOf } from './quantity.ts'

export function acceptedManifest(object: Cluster, settings: Settings): ManifestOutcome {
  const parsed = parseManifest(object, settings)
  return parsed.kind === 'manifest' ? applyOperatorPolicy(parsed.manifest, settings) : parsed
}

/**
 * Applies to a manifest the limits and defaults that the operator's settings give all clusters. A negative `max_instances`, `spilo_runasgroup` or
 * `spilo_fsgroup` means "not set", and so does a `spilo_runasuser` below 1.
 */
export function applyOperatorPolicy(manifest: Manifest, settings: Settings): ManifestOutcome {
  const { spec, notes: dropped } = withoutForbidden(manifest.spec, settings)
  const systemUsers = [settings.super_username, settings.replication_username]
  const problems: FieldProblem[] = []
  if (
    spec.pooler &&
    (systemUsers.includes(spec.pooler.user) || usersOf({ ...spec, pooler: null }).has(spec.pooler.user))
  ) {
    const message = `is ${spec.pooler.user}: expected a user for the pooler alone, since it may read the passwords of others`
    problems.push({ key: 'spec.connectionPooler.user', message })
  }
  if (spec.monitoring.exporterImage && spec.users.has(EXPORTER_USER))
    problems.push({ key: `spec.users.${EXPORTER_USER}`, message: 'is the user of spec.monitoring.exporter: remove it' })
  if (settings.enable_team_id_clustername_prefix && !manifest.name.startsWith(`${spec.team.toLowerCase()}-`)) {
    const message = `is ${manifest.name}: enable_team_id_clustername_prefix expects spec.teamId and "-" at its beginning`
    problems.push({ key: 'metadata.name', message })
  }
  problems.push(...secretNameClashes({ ...manifest, spec }, settings))
  if (problems.length > 0) return { kind: 'invalid', problems }
  const maxInstances = settings.max_instances < 0 ? Number.POSITIVE_INFINITY : settings.max_instances
  const instances = Math.min(maxInstances, Math.max(settings.min_instances, spec.instances))
  const instancesNote = `spec.numberOfInstances (min_instances and max_instances of the operator make it ${instances})`
  const { resources, notes } = boundResources(spec.resources, settings)
  const { options, notes: podOptionNotes } = effectivePodOptions(spec.pod.options, settings)
  const ignored = [
    ...manifest.ignored,
    ...(instances === spec.instances ? [] : [instancesNote]),
    ...notes,
    ...dropped,
    ...podOptionNotes,
    ...withoutEffect(spec, settings),
  ]
  const pod = {
    ...spec.pod,
    options,
    runAsUser: spec.pod.runAsUser ?? (settings.spilo_runasuser > 0 ? settings.spilo_runasuser : null),
    runAsGroup: spec.pod.runAsGroup ?? (settings.spilo_runasgroup < 0 ? null : settings.spilo_runasgroup),
    fsGroup: spec.pod.fsGroup ?? (settings.spilo_fsgroup < 0 ? null : settings.spilo_fsgroup),
    platformAssignsUser: spec.pod.platformAssignsUser ?? settings.platform_assigns_user,
    priorityClass: spec.pod.priorityClass ?? (settings.pod_priority_class_name || null),
    tolerations:
      spec.pod.tolerations.length === 0 && Object.keys(settings.toleration).length > 0
        ? [settings.toleration]
        : spec.pod.tolerations,
    sidecars: [
      ...spec.pod.sidecars,
      ...settings.sidecars.filter(({ name }) => !spec.pod.sidecars.some((own) => own.name === name)),
    ],
  }

  return { kind: 'manifest', manifest: { ...manifest, ignored, spec: { ...spec, instances, resources, pod } } }
}

/** Drops what the settings do not allow the author of a manifest. */
function withoutForbidden(spec: ClusterSpec, settings: Settings): { spec: ClusterSpec; notes: readonly string[] } {
  const notes: string[] = []
  const allowed = <T>(items: readonly T[], isAllowed: boolean, note: string): readonly T[] => {
    if (!isAllowed && items.length > 0) notes.push(note)
    return isAllowed ? items : []
  }
  const { sidecars, initContainers } = spec.pod
  const pod = {
    ...spec.pod,
    sidecars: allowed(sidecars, settings.enable_sidecars, 'spec.sidecars (enable_sidecars is false)'),
    initContainers: allowed(
      initContainers,
      settings.enable_init_containers,
      'spec.initContainers (enable_init_containers is false)',
    ),
  }
  const protectedRoles = entriesOf(settings.protected_role_names)
  const users = [...spec.users].flatMap((user) =>
    allowed([user], !protectedRoles.includes(user[0]), `spec.users.${user[0]} (it is in protected_role_names)`),
  )
  // Pod templates refer to the Secrets of the system users, the pooler and the exporter, so those keep their default names.
  const applicationUsers = usersOf({ ...spec, users: new Map(users), pooler: null })
  const systemUsers = [
    settings.super_username,
    settings.replication_username,
    ...(spec.monitoring.exporterImage ? [EXPORTER_USER] : []),
  ]
  const userSecrets = [...spec.userSecrets].flatMap(([user, secret]) =>
    allowed(
      [[user, secret] as const],
      !systemUsers.includes(user) && rightsOf(applicationUsers.get(user) ?? ['nologin']).includes('login'),
      `spec.userSecrets.${user} (expected a user of the application)`,
    ),
  )
  const { parameters, notes: poolerNotes } = settablePoolerParameters(spec.pooler?.parameters ?? {})
  const pooler = spec.pooler && { ...spec.pooler, parameters }
  return {
    spec: { ...spec, pod, pooler, users: new Map(users), userSecrets: new Map(userSecrets) },
    notes: [...notes, ...poolerNotes],
  }
}

const BOUNDS = [
  ['limits', 'cpu', 'min_cpu_limit'],
  ['limits', 'memory', 'min_memory_limit'],
  ['requests', 'cpu', 'max_cpu_request'],
  ['requests', 'memory', 'max_memory_request'],
] as const

/** Raises limits to the operator's minimum, and lowers requests to its maximum. */
function boundResources(given: Resources, settings: Settings): { resources: Resources; notes: readonly string[] } {
  let resources = given
  const notes: string[] = []
  for (const [part, name, key] of BOUNDS) {
    const [value, bound] = [given[part]?.[name] ?? '', settings[key]]
    const isBeyond = part === 'limits' ? amountOf(value) < amountOf(bound) : amountOf(value) > amountOf(bound)
    if (amountOf(value) === 0 || !(amountOf(bound) > 0) || !isBeyond) continue
    resources = { ...resources, [part]: { ...resources[part], [name]: bound } }
    notes.push(`spec.resources.${part}.${name} (${key} of the operator makes it ${bound})`)
  }
  return { resources, notes }
}

/** These are the minimum values of PostgreSQL parameters. For a smaller value, the agents use their default instead. */
const PARAMETER_MINIMUMS = {
  max_connections: 25,
  max_wal_senders: 3,
  max_replication_slots: 4,
  max_locks_per_transaction: 32,
  max_worker_processes: 2,
}

const SET_BY_AGENTS =
  /^(port|listen_addresses|cluster_name|config_file|primary_(conninfo|slot_name)|recovery_target.*)$/i

/** The manifest's PostgreSQL parameters that have no effect, because the agents set them. */
function overriddenParameters({ parameters, patroni }: ClusterSpec): readonly string[] {
  const isSynchronous = patroni.dynamic['synchronous_mode'] !== false
  return Object.keys(parameters).filter(
    (name) => SET_BY_AGENTS.test(name) || (isSynchronous && name.toLowerCase() === 'synchronous_standby_names'),
  )
}

/** Lists the fields that are valid but do nothing in this cluster, each with the reason. */
function withoutEffect(spec: ClusterSpec, settings: Settings): readonly string[] {
  const tooLow = Object.entries(PARAMETER_MINIMUMS).filter(([name, least]) => Number(spec.parameters[name]) < least)
  const users = usersOf(spec)
  // The manifest asks to rotate the password of a user that does not exist, or that is never rotated, such as a system user.
  const unrotated = [...spec.rotation].filter(
    ([user, way]) => way !== 'never' && (!users.has(user) || rotationWay(user, spec, settings) === 'never'),
  )
  const { primary, replica, allowedSourceRanges } = spec.services
  const services = [primary, replica, ...Object.values(spec.pooler?.services ?? {})]
  const isUnfiltered = allowedSourceRanges.length > 0 && services.some((service) => service?.type === 'NodePort')
  const inOtherNamespace = settings.enable_cross_namespace_secret
    ? []
    : spec.prepared.filter((one) => one.secretNamespace)
  const lacksImage = spec.logicalBackup !== null && settings.logical_backup_docker_image === ''
  const verificationObstacle =
    spec.pod.secureConnections && spec.pod.verifiesServers === null ? whyUnverified(spec) : null
  return [
    ...(verificationObstacle
      ? [`spec.secureConnections for PostgreSQL (with ${verificationObstacle}, set spec.verifyServerCertificates)`]
      : []),
    ...(isUnfiltered ? ['spec.allowedSourceRanges (Kubernetes does not filter the clients of a NodePort)'] : []),
    ...(spec.bootstrapSql.length > 0 && !settings.enable_database_access
      ? ['spec.bootstrapSQL (enable_database_access is false)']
      : []),
    ...(lacksImage ? ['spec.enableLogicalBackup (logical_backup_docker_image is not set)'] : []),
    ...inOtherNamespace.map(
      ({ name }) => `spec.preparedDatabases.${name}.secretNamespace (enable_cross_namespace_secret is false)`,
    ),
    ...tooLow.map(([name, least]) => `spec.postgresql.parameters.${name} (expected at least ${least})`),
    ...overriddenParameters(spec).map((name) => `spec.postgresql.parameters.${name} (the agents set it)`),
    ...unrotated.map(([user]) => `the rotation of ${user} (expected a user of the application)`),
  ]
}

/** Two users can end up with the same Secret, because `_` becomes `-` in a Secret's name. */
function secretNameClashes(manifest: Manifest, settings: Settings): readonly FieldProblem[] {
  const logins = [...usersOf(manifest.spec)].flatMap(([user, flags]) =>
    rightsOf(flags).includes('login') ? [user] : [],
  )
  const firstUserOf = new Map<string, string>()
  const defaultSecrets = [settings.super_username, settings.replication_username, ...logins].map(
    (user) => ['spec.users', user, secretOf(manifest, user, settings)] as const,
  )
  const namedSecrets = [...manifest.spec.userSecrets].flatMap(([user, { name }]) =>
    name === undefined ? [] : [['spec.userSecrets', user, name] as const],
  )
  return [...defaultSecrets, ...namedSecrets].flatMap(([key, user, secret]) => {
    const first = firstUserOf.get(secret) ?? user
    firstUserOf.set(secret, first)
    const message = `has ${first} and ${user}, who would share the password in the Secret ${secret}: rename one`
    return first === user ? [] : [{ key, message }]
  })
}
