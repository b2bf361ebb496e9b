import { backupPartsOf } from '../backups/section.ts'
import { infrastructureSources } from '../databases/infrastructure-roles.ts'
import { tooLongRole } from '../databases/prepared.ts'
import { preparedUsers } from '../databases/roles.ts'
import { ROTATED_NAME_MAX } from '../databases/rotation.ts'
import { type AdditionalVolume, DYNAMIC_KEYS, type WrittenSpec } from '../kinds/cluster.ts'
import { asMap, type FieldProblem, type Findings } from '../kinds/field.ts'
import { poolerName } from '../names.ts'
import { isRepositoryAddressVariable } from '../origin/repository.ts'
import type { Settings } from '../settings.ts'
import { DATA_MOUNT, VOLUMES, WAL_MOUNT } from '../storage/spec.ts'
import { hasTeams } from '../teams/login.ts'
import type { ClusterSpec } from './manifest.ts'
import { amountOf } from './quantity.ts'

const SERVICE_NAME_MAX = 63
const SECRET_NAME_MAX = 253

interface Parsed {
  readonly name: string
  readonly written: WrittenSpec
  /** The paths of the unknown fields. */
  readonly unknown: readonly string[]
  readonly spec: ClusterSpec
  readonly settings: Settings
}

/** Finds fields that are valid by themselves, but contradict other sections or the operator's settings. */
export function contradictions(parsed: Parsed): readonly FieldProblem[] {
  const findings = [ofVolumes, ofDynamicConfig, ofRoles, ofBackups, ofSizes, ofTls].flatMap((rules) => [
    ...rules(parsed),
  ])
  return [...new Map(findings.map(([key, message]) => [key + message, { key, message }])).values()]
}

const pathOf = ({ mountPath = '' }: AdditionalVolume): string => mountPath.replace(/\/+$/, '')

function* ofVolumes({ written: { additionalVolumes = [], walVolume, env }, unknown }: Parsed): Findings {
  const key = 'spec.additionalVolumes'
  for (const [i, volume] of additionalVolumes.entries()) {
    // Without `volumeSource`, Kubernetes would mount an empty directory that is deleted with the pod.
    if (!volume.volumeSource && unknown.some((path) => path.startsWith(`${key}[${i}].`)))
      yield [key, `has ${volume.name ?? ''} without a volumeSource`]
    if (pathOf(volume) === DATA_MOUNT) yield [key, `mounts ${volume.mountPath}, where the data of PostgreSQL lies`]
    if (walVolume && (volume.name === VOLUMES.wal.name || `${pathOf(volume)}/`.startsWith(`${WAL_MOUNT}/`)))
      yield [key, `uses the name ${VOLUMES.wal.name} or the path ${WAL_MOUNT} of spec.walVolume`]
  }
  if (walVolume && env?.some(({ name }) => name === 'PGWAL')) yield ['spec.env', 'has PGWAL, which spec.walVolume sets']
}

/** Keys that `dynamicConfig` must not have, each with the field of the manifest that sets it instead. */
const SET_BY_FIELD = new Map<string, string>([
  ...Object.keys(DYNAMIC_KEYS).map((key) => [key, `spec.patroni.${key}`] as const),
  ['standby_cluster', 'spec.standby'],
  ['upgrade', 'spec.postgresql.version'],
  ['upgrade_in_place', 'spec.postgresql.version'],
])

function* ofDynamicConfig({ written: { patroni } }: Parsed): Findings {
  for (const key of Object.keys(patroni?.dynamicConfig ?? {}))
    if (SET_BY_FIELD.has(key))
      yield [`spec.patroni.dynamicConfig.${key}`, `cannot be set here: use ${SET_BY_FIELD.get(key)}`]
}

function* ofRoles({ name: cluster, written, spec, settings }: Parsed): Findings {
  for (const database of spec.prepared) yield* tooLongRole(`spec.preparedDatabases.${database.name}`, database)
  for (const [user, { name = '' }] of spec.userSecrets) {
    const key = `spec.userSecrets.${user}.name`
    if (name.length > SECRET_NAME_MAX) yield [key, `is too long: expected at most ${SECRET_NAME_MAX} characters`]
    if (name.startsWith(`${cluster}.`)) yield [key, `is ${name}: the operator's own Secrets begin with "${cluster}."`]
  }
  const owners = new Set([settings.super_username, ...spec.users.keys(), ...preparedUsers(spec.prepared).keys()])
  // Infrastructure and team roles are known only at run time, so a role that the manifest does not define may still exist.
  const mayHaveOtherRoles = hasTeams(settings) || infrastructureSources(settings).length > 0
  for (const [name, owner] of spec.databases) {
    if (!/^[a-zA-Z_][-\w]{0,62}$/.test(name))
      yield [`spec.databases.${name}`, 'is no name for a database: expected letters, digits, "-" and "_"']
    else if (!mayHaveOtherRoles && !owners.has(owner))
      yield [`spec.databases.${name}`, `belongs to ${owner}, who is not in spec.users`]
  }
  for (const user of written.usersWithSecretRotation ?? [])
    if (user.length > ROTATED_NAME_MAX)
      yield ['spec.usersWithSecretRotation', `has ${user}: expected at most ${ROTATED_NAME_MAX} characters`]
  if (spec.monitoring.exporterImage === '')
    yield ['spec.monitoring.exporterImage', 'is missing, and so is the setting postgres_exporter_image']
}

function* ofBackups({ written: { backup, patroni, env = [], additionalVolumes }, unknown }: Parsed): Findings {
  if (!backup) return
  if (backup.schedule !== undefined && 'full' in asMap(patroni?.dynamicConfig?.['backup']))
    yield ['spec.backup.schedule', 'is set, and so is spec.patroni.dynamicConfig.backup.full: remove one']
  const { env: own, volume } = backupPartsOf(backup)
  // The image would have to choose between two repositories. Texts that only tune the tool may stay.
  for (const { name } of env)
    if (isRepositoryAddressVariable(name) || name === 'BACKUP_SCHEDULE' || own.some((one) => one.name === name))
      yield ['spec.env', `has ${name} beside spec.backup: configure backups in one of the two ways`]
  if (volume && additionalVolumes?.some((one) => one.name === volume.name || pathOf(one) === volume.mountPath))
    yield ['spec.additionalVolumes', `uses the name ${volume.name} or the path ${volume.mountPath} of spec.backup`]
  // If it were only ignored, a misspelt `encryptionKey` would give backups in clear text.
  for (const path of unknown) if (path.startsWith('spec.backup.')) yield [path, 'is not a known field']
}

function* ofSizes({ name, spec }: Parsed): Findings {
  const { instances, patroni, resources, pooler } = spec
  const { synchronous_mode: mode, synchronous_mode_strict: isStrict, synchronous_node_count: count } = patroni.dynamic
  const standbys = Number(count ?? 1)
  const members = `at least ${standbys + 1}, the primary and the synchronous standbys of spec.patroni`
  // Without strict mode a single member is allowed if only one standby is asked for, because it then commits alone.
  if (mode !== false && (standbys > 1 || isStrict) && instances > 0 && instances <= standbys)
    yield ['spec.numberOfInstances', `is ${instances}: expected ${members}`]
  for (const resource of ['cpu', 'memory']) {
    const [request = '', limit = ''] = [resources.requests?.[resource], resources.limits?.[resource]]
    if (amountOf(limit) > 0 && amountOf(request) > amountOf(limit))
      yield [`spec.resources.requests.${resource}`, `is ${request}: expected at most the limit, ${limit}`]
  }
  const service = poolerName(name, pooler?.services.replica ? 'replica' : 'primary')
  if (pooler && service.length > SERVICE_NAME_MAX)
    yield [
      'metadata.name',
      `is too long for a pooler: the name ${service} has more than ${SERVICE_NAME_MAX} characters`,
    ]
}

function* ofTls({ spec: { pod, standby, parameters } }: Parsed): Findings {
  if (!pod.verifiesServers) return
  const key = 'spec.verifyServerCertificates'
  if (pod.tls?.caFile === null) yield [key, 'needs spec.tls.caFile']
  if (standby?.host && !pod.tls)
    yield [key, "needs spec.tls in a standby cluster, with a caFile that covers the source's certificate"]
  for (const name of ['ssl', 'ssl_cert_file'])
    if (name in parameters) yield [key, `cannot be combined with the parameter ${name}`]
}
