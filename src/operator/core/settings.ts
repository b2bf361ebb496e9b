// The operator's own settings, with the key names of Zalando's postgres-operator. An invalid value falls back to the default, except for settings
// that protect data, with which the operator refuses to start.

import * as v from 'valibot'
import { isObject, type Json, type JsonObject, parseJson } from '../../cluster/text/json.ts'
import { type Output, object, orAbsent, read, type Schema } from '../../cluster/text/schema.ts'
import { parseBool, parseInteger, shortForm } from '../../cluster/text/values.ts'
import { SIDECAR } from './kinds/cluster.ts'
import { converted, entriesOf, type FieldProblem, mapValues, passed, plainText } from './kinds/field.ts'
import type { Texts } from './kinds/parts.ts'
import type { Kinds } from './kubernetes.ts'
import { WINDOW } from './manifest/windows.ts'

const UNITS_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 }

/**
 * Reads `5m`, `90s` or `1h30m`.
 * @returns `null` if the text is no duration
 */
export function durationMs(text: string): number | null {
  if (!/^(\d{1,9}(ms|s|m|h))+$/.test(text)) return null
  const parts = [...text.matchAll(/(\d+)(ms|s|m|h)/g)]
  return parts.reduce((sum, [, count, unit]) => sum + Number(count) * (UNITS_MS[unit as string] as number), 0)
}

/** The message of an issue says what was expected. */
type Setting<T> = v.OptionalSchema<Schema<T>, T>

function setting<T>(usual: T, expected: string, parse: (given: Json) => T | null | undefined): Setting<T> {
  const parsed = converted((given): unknown => parse(given as Json))
  return v.optional(v.pipe(parsed, v.nonNullish(v.any(), expected)), usual)
}

function such(base: Setting<string>, holds: (text: string) => boolean, expected: string): Setting<string> {
  return v.optional(v.pipe(base.wrapped, v.check(holds, expected)), base.default)
}

/** A pod with a malformed value would not start. The value is trimmed, because a YAML block scalar ends with a line break. */
function shaped(base: Setting<string>, form: RegExp, expected: string): Setting<string> {
  return v.optional(v.pipe(base.wrapped, v.trim(), v.regex(form, expected)), base.default)
}

const scalar = (given: Json): string | null => (typeof given === 'object' ? null : plainText(given))
const text = (usual = ''): Setting<string> => setting(usual, 'a text', scalar)
/** It may be written as a list, and is kept as a comma-separated text. */
const list = (usual = ''): Setting<string> =>
  setting(usual, 'a text', (given) => (Array.isArray(given) ? given.map(plainText).join(',') : scalar(given)))
const flag = (usual: boolean): Setting<boolean> => setting(usual, 'true or false', parseBool)
const integer = (usual: number): Setting<number> => setting(usual, 'a whole number', parseInteger)
const duration = (usual: string): Setting<string> =>
  such(text(usual), (given) => durationMs(given) !== null, 'a duration such as 5m')
const map = (usual: Texts = {}): Setting<Texts> =>
  setting(usual, 'a map, or a text such as application:spilo,team:a', parseMap)
const maps = <T>(item: Schema<T>): Setting<readonly T[]> =>
  setting<readonly T[]>([], 'a map, or a list of maps', (given) => {
    const items = Array.isArray(given) ? given : [isObject(given) ? given : parseMap(given)]
    return read(v.array(item), items) as readonly T[] | null
  })
const areWindows = (given: string): boolean => entriesOf(given).every((one) => WINDOW.test(one))
const HBA_OPTION = shaped(text(), /^[^\p{Cc}"\\#]+$/u, 'one line without ", \\ and #')

const name = orAbsent(v.string())
/** Names a Secret with infrastructure roles, and the keys to read from it. */
const ROLE_SOURCE = object({
  secretname: name,
  userkey: name,
  passwordkey: name,
  rolekey: name,
  defaultuservalue: name,
  defaultrolevalue: name,
  template: orAbsent(v.boolean()),
})
export type RoleSource = Output<typeof ROLE_SOURCE>

const SETTINGS = {
  docker_image: text(),
  docker_image_versions: shaped(list(), /^$|^\d\d(\s*,\s*\d\d)*$/, 'major versions, such as 18,17'),
  image_pull_secrets: shaped(
    list(),
    /^$|^[-.a-z0-9]+(\s*,\s*[-.a-z0-9]+)*$/,
    'names of Secrets, such as registry,mirror',
  ),
  cluster_labels: map({ application: 'spilo' }),
  cluster_name_label: text('cluster-name'),
  pod_role_label: text('spilo-role'),
  super_username: text('postgres'),
  replication_username: text('standby'),
  secret_name_template: text('{username}.{cluster}.credentials.{tprkind}.{tprgroup}'),
  pdb_name_format: text('postgres-{cluster}-pdb'),
  kubernetes_use_configmaps: flag(true),
  pod_service_account_name: text('postgres-pod'),
  pod_terminate_grace_period: duration('5m'),
  pod_management_policy: text('parallel'),
  pod_environment_configmap: text(),
  pod_environment_secret: text(),
  wal_s3_bucket: text(),
  wal_gs_bucket: text(),
  major_version_upgrade_mode: text('manual'),
  storage_resize_mode: text('pvc'),
  enable_pod_disruption_budget: flag(true),
  enable_pod_antiaffinity: flag(true),
  pod_antiaffinity_topology_key: text('kubernetes.io/hostname'),
  enable_finalizers: flag(true),
  delete_annotation_name_key: text(),
  delete_annotation_date_key: text(),
  enable_secrets_deletion: flag(false),
  enable_persistent_volume_claim_deletion: flag(false),
  enable_database_access: flag(true),
  enable_patroni_failsafe_mode: flag(true),
  enable_master_load_balancer: flag(false),
  enable_replica_load_balancer: flag(false),
  enable_master_pooler_load_balancer: flag(false),
  enable_replica_pooler_load_balancer: flag(false),
  custom_service_annotations: map(),
  watched_namespace: text(),
  inherited_labels: list(),
  inherited_annotations: list(),
  spilo_runasuser: integer(0),
  spilo_runasgroup: integer(-1),
  spilo_fsgroup: integer(-1),
  platform_assigns_user: flag(false),
  connection_pooler_number_of_instances: integer(2),
  connection_pooler_mode: text('transaction'),
  connection_pooler_max_db_connections: integer(60),
  custom_pod_annotations: map(),
  cluster_domain: text('cluster.local'),
  enable_password_rotation: flag(false),
  password_rotation_interval: integer(90),
  password_rotation_user_retention: integer(180),
  enable_maintenance_windows: flag(true),
  external_traffic_policy: text('Cluster'),
  pod_priority_class_name: text(),
  min_cpu_limit: text(),
  min_memory_limit: text(),
  max_cpu_request: text(),
  max_memory_request: text(),
  set_memory_request_to_limit: flag(false),
  min_instances: integer(-1),
  max_instances: integer(-1),
  default_cpu_request: text(),
  default_memory_request: text(),
  default_cpu_limit: text(),
  default_memory_limit: text(),
  connection_pooler_default_cpu_request: text(),
  connection_pooler_default_memory_request: text(),
  connection_pooler_default_cpu_limit: text(),
  connection_pooler_default_memory_limit: text(),
  pod_antiaffinity_preferred_during_scheduling: flag(true),
  node_readiness_label: map(),
  node_readiness_label_merge: such(text('OR'), (word) => word === 'AND' || word === 'OR', 'AND or OR'),
  toleration: map(),
  drain_taints: list('karpenter.sh/disrupted,karpenter.sh/disruption,ToBeDeletedByClusterAutoscaler'),
  maintenance_windows: such(list(), areWindows, 'windows such as 01:00-06:00,Sat:22:00-04:00'),
  persistent_volume_claim_retention_policy: setting(
    {},
    'when_deleted and when_scaled, each retain or delete',
    retentionPolicy,
  ),
  enable_owner_references: flag(false),
  enable_lazy_spilo_upgrade: flag(false),
  enable_team_id_clustername_prefix: flag(false),
  downscaler_annotations: list(),
  ignored_annotations: list(),
  db_hosted_zone: text(),
  master_dns_name_format: text('{cluster}.{namespace}.{hostedzone}'),
  replica_dns_name_format: text('{cluster}-repl.{namespace}.{hostedzone}'),
  enable_sidecars: flag(true),
  enable_init_containers: flag(true),
  sidecars: maps(SIDECAR),
  additional_pod_capabilities: list(),
  pod_service_account_definition: maps(passed<Kinds['ServiceAccount']>()),
  irsa_role_arn: text(),
  kube_iam_role: text(),
  gcp_credentials: text(),
  wal_az_storage_account: text(),
  additional_secret_mount: text(),
  additional_secret_mount_path: text('/meta/credentials'),
  enable_cross_namespace_secret: flag(false),
  additional_owner_roles: list(),
  protected_role_names: list(),
  enable_teams_api: flag(false),
  teams_api_url: shaped(text(), /^https?:\/\/[^\s?#]+$/, 'an http or https URL without a query'),
  oauth_token_secret_name: text('postgresql-operator'),
  team_admin_role: text('admin'),
  enable_admin_role_for_users: flag(true),
  team_api_role_configuration: map({ log_statement: 'all' }),
  enable_team_superuser: flag(false),
  postgres_superuser_teams: list(),
  enable_team_member_deprecation: flag(false),
  role_deletion_suffix: shaped(text('_deleted'), /^[\w.-]{1,32}$/, 'at most 32 letters, digits and _.-'),
  enable_postgres_team_crd: flag(false),
  enable_postgres_team_crd_superusers: flag(false),
  pam_role_name: shaped(text('zalandos'), /^[\w.-]{1,63}$/, 'the name of a role'),
  pam_module: shaped(text(), /^[^\s"'\\#]+$/, 'one word'),
  pam_configuration: HBA_OPTION,
  oauth_validator_library: shaped(text(), /^[^\s"'\\#,]+$/, 'one library'),
  oauth_issuer: shaped(text(), /^https:\/\/[^\s"\\#]+$/, 'an https URL'),
  oauth_scope: HBA_OPTION,
  infrastructure_roles_secret_name: text(),
  infrastructure_roles_secrets: maps(ROLE_SOURCE),
  logical_backup_docker_image: text(),
  logical_backup_schedule: text('30 00 * * *'),
  logical_backup_job_prefix: text('logical-backup-'),
  logical_backup_provider: text('s3'),
  logical_backup_s3_bucket: text(),
  logical_backup_s3_bucket_prefix: text('spilo'),
  logical_backup_s3_region: text(),
  logical_backup_s3_endpoint: text(),
  logical_backup_s3_sse: text(),
  logical_backup_s3_retention_time: text(),
  logical_backup_s3_access_key_id: text(),
  logical_backup_s3_secret_access_key: text(),
  logical_backup_google_application_credentials: text(),
  logical_backup_azure_storage_account_name: text(),
  logical_backup_azure_storage_container: text(),
  logical_backup_azure_storage_account_key: text(),
  logical_backup_cronjob_environment_secret: text(),
  logical_backup_cpu_request: text(),
  logical_backup_memory_request: text(),
  logical_backup_cpu_limit: text(),
  logical_backup_memory_limit: text(),
  postgres_exporter_image: text(),
  enable_secure_new_clusters: flag(true),
  enable_network_policy: flag(false),
  network_policy_namespaces: list(),
  operator_namespace: text(),
  debug_logging: flag(false),
  resync_period: duration('30m'),
  repair_period: duration('5m'),
  workers: integer(8),
}

/** These settings apply to all clusters. They come from an `OperatorConfiguration`, or from a ConfigMap with the same keys. */
export type Settings = { readonly [Key in keyof typeof SETTINGS]: (typeof SETTINGS)[Key]['default'] }

/** An `OperatorConfiguration` groups its keys: its `kubernetes.pod_role_label` is the ConfigMap's `pod_role_label`. */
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
  'logical_backup',
  'teams_api',
  'logging_rest_api',
]

/** Settings that guard data or limit the authors of manifests. Falling back to a default, or ignoring a misspelt key, could delete a volume. */
const PROTECTIVE =
  /delet(?!ion_(wait_timeout|suffix))|protect|retention_pol|finalizer|disruption|maintenance_win|^enable_(sidecars|init_containers|database_access|network_policy|team_id_\w+)$|^(min|max)_instances$/

export interface SettingsOutcome {
  readonly settings: Settings
  /** The values of these keys are invalid, so they have their defaults. */
  readonly problems: readonly FieldProblem[]
  /** This operator does not know these keys, although Zalando's may. */
  readonly unknown: readonly string[]
  /** Settings that guard data or limit manifests, and are misspelt or invalid. With any of them the operator must not start. */
  readonly refusals: readonly FieldProblem[]
}

type TextParser = (text: string) => Json | undefined

/**
 * @param document the section `configuration` of the object, or the data of the ConfigMap
 * @param parse reads a map or list that is written as text
 */
export function parseSettings(document: JsonObject, parse: TextParser = parseJson): SettingsOutcome {
  const grouped = GROUPS.flatMap((group) => {
    const part = document[group]
    return isObject(part) ? Object.entries(part) : []
  })
  const flat = new Map([...Object.entries(document).filter(([key]) => !GROUPS.includes(key)), ...grouped])
  const problems: FieldProblem[] = []
  const choosesClaimDeletion = (flat.get('enable_persistent_volume_claim_deletion') ?? '') !== ''
  const values = mapValues(SETTINGS as Record<string, Setting<unknown>>, (schema, key) => {
    const defaultValue = schema.default
    const given = flat.get(key)
    flat.delete(key)
    // An empty text means the default, except for `team_admin_role`, where it means that there is no such role.
    if (given === '' && key === 'team_admin_role') return given
    if (given === undefined || given === null || given === '') return defaultValue
    // A ConfigMap has only texts. One that begins with a bracket or has several lines may be a list or a map, and is parsed as such.
    const structure = typeof given === 'string' && /^\s*[[{]|\n/.test(given) ? parse(given) : undefined
    const isStructured = Array.isArray(structure) || (isObject(structure) && typeof defaultValue === 'object')
    const result = v.safeParse(schema, isStructured ? structure : given, { abortPipeEarly: true })
    if (result.success) return result.output
    problems.push({ key, message: `is ${shortForm(given)}: expected ${result.issues[0].message}` })
    return defaultValue
  })
  // Each known key was deleted from `flat` above.
  const unknown = [...flat.keys()]
  const refusals = [
    ...problems.filter(({ key }) => PROTECTIVE.test(key)),
    ...unknown
      .filter((key) => PROTECTIVE.test(key))
      .map((key) => ({ key, message: 'is unknown: check its spelling, or remove it' })),
  ]
  const settings = values as Settings
  // `when_deleted: delete` is the other way to ask for the deletion of a cluster's claims.
  const enable_persistent_volume_claim_deletion = choosesClaimDeletion
    ? settings.enable_persistent_volume_claim_deletion
    : settings.persistent_volume_claim_retention_policy['when_deleted'] === 'delete'
  return { settings: { ...settings, enable_persistent_volume_claim_deletion }, problems, unknown, refusals }
}

function retentionPolicy(given: Json): Texts | undefined {
  const policy = parseMap(given)
  const isKnown = (entry: readonly string[]): boolean => /^when_(deleted|scaled):(retain|delete)$/.test(entry.join(':'))
  return policy && Object.entries(policy).every(isKnown) ? policy : undefined
}

/** Reads a map, or a text such as `application:spilo,team:a`. Returns `undefined` for anything else. */
function parseMap(given: Json): Texts | undefined {
  if (isObject(given)) return mapValues(given, plainText)
  if (typeof given !== 'string') return undefined
  // A comma within quotes separates no pairs, as in search_path:'data,public'.
  const pairs = given.split(/,(?=(?:[^']*'[^']*')*[^']*$)/).map((pair) => pair.split(':').map((part) => part.trim()))
  return pairs.every((pair) => pair.length === 2) ? Object.fromEntries(pairs as [string, string][]) : undefined
}

export const DEFAULT_SETTINGS: Settings = parseSettings({}).settings

export const gracePeriodSeconds = (settings: Settings): number =>
  Math.ceil((durationMs(settings.pod_terminate_grace_period) ?? 300_000) / 1000)
