import { isObject, type Json, type JsonObject } from '../../cluster/json.ts'
import { parseBool, parseInteger, shortForm } from '../../cluster/values.ts'
import { type FieldProblem, plainText } from './manifest/reader.ts'

/** How the operator treats all clusters: an `OperatorConfiguration`, or a ConfigMap with the same keys (spec appliance-and-operator.md 3.15). */
export type Settings = {
  readonly [Key in keyof typeof DEFAULTS]: (typeof DEFAULTS)[Key] extends boolean
    ? boolean
    : (typeof DEFAULTS)[Key] extends number
      ? number
      : (typeof DEFAULTS)[Key] extends string
        ? string
        : Readonly<Record<string, string>>
}

const DEFAULTS = {
  docker_image: '',
  cluster_labels: { application: 'spilo' },
  cluster_name_label: 'cluster-name',
  pod_role_label: 'spilo-role',
  super_username: 'postgres',
  replication_username: 'standby',
  secret_name_template: '{username}.{cluster}.credentials.{tprkind}.{tprgroup}',
  pdb_name_format: 'postgres-{cluster}-pdb',
  kubernetes_use_configmaps: true,
  pod_service_account_name: 'postgres-pod',
  pod_terminate_grace_period: '5m',
  pod_management_policy: 'parallel',
  pod_environment_configmap: '',
  pod_environment_secret: '',
  wal_s3_bucket: '',
  wal_gs_bucket: '',
  major_version_upgrade_mode: 'manual',
  storage_resize_mode: 'pvc',
  enable_pod_disruption_budget: true,
  enable_pod_antiaffinity: true,
  pod_antiaffinity_topology_key: 'kubernetes.io/hostname',
  enable_finalizers: true,
  delete_annotation_name_key: '',
  delete_annotation_date_key: '',
  enable_secrets_deletion: true,
  enable_persistent_volume_claim_deletion: true,
  enable_database_access: true,
  enable_patroni_failsafe_mode: true,
  enable_master_load_balancer: false,
  enable_replica_load_balancer: false,
  enable_master_pooler_load_balancer: false,
  enable_replica_pooler_load_balancer: false,
  custom_service_annotations: {},
  watched_namespace: '',
  inherited_labels: '',
  inherited_annotations: '',
  spilo_runasuser: 0,
  spilo_runasgroup: -1,
  spilo_fsgroup: -1,
  connection_pooler_number_of_instances: 2,
  connection_pooler_mode: 'transaction',
  connection_pooler_max_db_connections: 60,
  custom_pod_annotations: {},
  cluster_domain: 'cluster.local',
  enable_password_rotation: false,
  password_rotation_interval: 90,
  password_rotation_user_retention: 180,
  enable_maintenance_windows: true,
  external_traffic_policy: 'Cluster',
  pod_priority_class_name: '',
  min_cpu_limit: '',
  min_memory_limit: '',
  max_cpu_request: '',
  max_memory_request: '',
  min_instances: -1,
  max_instances: -1,
  default_cpu_request: '',
  default_memory_request: '',
  default_cpu_limit: '',
  default_memory_limit: '',
  resync_period: '30m',
  repair_period: '5m',
  workers: 8,
}

const UNITS_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 }

/** Reads `5m`, `90s`, `1h30m`. @returns `null` where it is none */
export function durationMs(text: string): number | null {
  if (!/^(\d{1,9}(ms|s|m|h))+$/.test(text)) return null
  const parts = [...text.matchAll(/(\d+)(ms|s|m|h)/g)]
  return parts.reduce((sum, [, count, unit]) => sum + Number(count) * (UNITS_MS[unit as string] as number), 0)
}

/** Groups of the object: `configuration.kubernetes.pod_role_label` and `pod_role_label` of the ConfigMap are the same. */
const GROUPS = [
  'users',
  'kubernetes',
  'postgres_pod_resources',
  'timeouts',
  'load_balancer',
  'connection_pooler',
  'aws_or_gcp',
  'debug',
  'patroni',
  'major_version_upgrade',
]

export interface SettingsOutcome {
  readonly settings: Settings
  /** These keys have their default value. */
  readonly problems: readonly FieldProblem[]
  /** Keys that others know and we do not. */
  readonly unknown: readonly string[]
}

/** @param document the section `configuration` of the object, or the data of the ConfigMap */
export function parseSettings(document: JsonObject): SettingsOutcome {
  const grouped = GROUPS.flatMap((group) => {
    const part = document[group]
    return isObject(part) ? Object.entries(part) : []
  })
  const flat = new Map([...Object.entries(document).filter(([key]) => !GROUPS.includes(key)), ...grouped])
  const problems: FieldProblem[] = []
  const read = Object.entries(DEFAULTS).map(([key, value]) => {
    const given = flat.get(key)
    flat.delete(key)
    if (given === undefined || given === null || given === '') return [key, value] as const
    const understood = like(value, given, key)
    if (typeof understood === 'object' && 'expected' in understood) {
      problems.push({ key, message: `is ${shortForm(given)}: expected ${understood.expected}` })
      return [key, value] as const
    }
    return [key, understood] as const
  })
  return { settings: Object.fromEntries(read) as unknown as Settings, problems, unknown: [...flat.keys()] }
}

type Value = string | number | boolean | Readonly<Record<string, string>>

/** The value in the form of the default one. */
function like(value: Value, given: Json, key: string): Value | { readonly expected: string } {
  if (typeof value === 'boolean') return parseBool(given) ?? { expected: 'true or false' }
  if (typeof value === 'number') return parseInteger(given) ?? { expected: 'a whole number' }
  if (typeof value === 'object')
    return mapOf(given) ?? { expected: 'a map, or a text such as application:spilo,team:a' }
  if (Array.isArray(given) && key.startsWith('inherited_')) return given.map(plainText).join(',')
  if (typeof given === 'object') return { expected: 'a text' }
  const text = plainText(given)
  const isDuration = durationMs(value) !== null && !key.includes('name')
  return isDuration && durationMs(text) === null ? { expected: 'a duration such as 5m' } : text
}

function mapOf(given: Json): Readonly<Record<string, string>> | undefined {
  if (isObject(given)) return Object.fromEntries(Object.entries(given).map(([key, value]) => [key, plainText(value)]))
  if (typeof given !== 'string') return undefined
  const pairs = given.split(',').map((pair) => pair.split(':').map((part) => part.trim()))
  return pairs.every((pair) => pair.length === 2) ? Object.fromEntries(pairs as [string, string][]) : undefined
}

export const DEFAULT_SETTINGS: Settings = parseSettings({}).settings
