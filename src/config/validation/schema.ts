/** Builds the checks of `--validate-config` and the JSON Schema from the settings table. */
import { isObject, type JsonObject, sectionOf } from '../../cluster/text/json.ts'
import { KEYS } from '../keys/all.ts'
import type { Key } from '../keys/key.ts'
import { isWitness, STORE_KINDS } from '../sections/section-store.ts'
import { allOf, type Check, type Context, type Issue, mapping, type Rule, schemaOf } from './check.ts'

const MANDATORY_SECTIONS = /^(?:restapi|bootstrap\.dcs|postgresql(?:\.authentication(?:\.replication|\.superuser)?)?)$/

const ETCD_ADDRESSES = ['host', 'hosts', 'srv', 'srv_suffix', 'url', 'proxy']
/** Sections that need at least one of these keys. */
const ANY_OF: Readonly<Record<string, readonly string[]>> = {
  'bootstrap.dcs.standby_cluster': ['host', 'port', 'restore_command'],
  consul: ['host', 'url'],
  etcd: ETCD_ADDRESSES,
  etcd3: ETCD_ADDRESSES,
}

/**
 * The order in which errors are reported (spec configuration.md 9.3). In each section the keys listed here come first, and the others follow in the
 * order of the settings table. So a new key needs no entry here.
 */
const REPORTED_FIRST: Readonly<Record<string, string>> = {
  '': `name scope site thread_pool_size thread_stack_size log ctl restapi bootstrap consul etcd etcd3 exhibitor
    kubernetes raft zookeeper citus postgresql`,
  log: 'type level traceback_level format dateformat dir static_fields loggers max_queue_size file_num file_size',
  restapi: 'thread_pool_size',
  bootstrap: 'dcs initdb',
  'bootstrap.dcs': `ttl loop_wait retry_timeout maximum_lag_on_failover restore_command_timeout maximum_lag_on_syncnode
    member_slots_ttl primary_start_timeout primary_stop_timeout synchronous_node_count synchronous_mode
    synchronous_mode_strict synchronous_cross_site postgresql`,
  'bootstrap.dcs.postgresql': 'parameters use_slots pg_hba pg_ident pg_hosts pg_ctl_timeout use_pg_rewind rewind',
  'bootstrap.dcs.postgresql.parameters': `max_connections max_locks_per_transaction max_prepared_transactions
    max_replication_slots`,
  'bootstrap.dcs.standby_cluster': 'host port restore_command',
  consul: `host url port scheme token cacert cert key dc service_check_interval service_check_tls_server_name verify
    register_service checks service_tags`,
  etcd: 'host hosts srv srv_suffix',
  etcd3: 'host hosts srv srv_suffix',
  kubernetes: `labels bypass_api_service use_endpoints namespace scope_label role_label leader_label_value
    follower_label_value standby_leader_label_value tmp_role_label cacert pod_ip ports retriable_http_codes`,
  raft: `self_addr bind_addr witness partner_addrs data_dir password cacert cert key min_timeout max_timeout
    connection_timeout append_entries_period leader_fallback_timeout`,
  zookeeper: 'hosts use_ssl verify',
  citus: 'database',
  postgresql: `listen connect_address proxy_address authentication data_dir wal_dir bin_name bin_dir parameters
    pg_hba pg_ident pg_hosts pg_ctl_timeout use_pg_rewind rewind`,
  'postgresql.authentication': 'replication',
  tags: 'nofailover nosync clonefrom noloadbalance nostream',
}

/** The rules for the keys of a section. A section without a checked key is not checked. */
function rulesBelow(section: string): Record<string, Rule> {
  const prefix = section === '' ? '' : `${section}.`
  const checked = KEYS.filter(({ path, rule }) => rule && path.startsWith(prefix))
  const names = checked.map(({ path }) => path.slice(prefix.length).split('.')[0] ?? '')
  const ordered = new Set([...(REPORTED_FIRST[section]?.split(/\s+/) ?? []), ...names])
  return Object.fromEntries([...ordered].map((name) => [name, ruleAt(prefix + name)]))
}

/** The rule for a dotted path: a plain key's own rule, or for a section a check of all its keys. */
function ruleAt(path: string): Rule {
  const rules = rulesBelow(path)
  const own = KEYS.find((key) => key.path === path)?.rule
  if (own && Object.keys(rules).length === 0) return own
  const check = mapping(rules, ANY_OF[path])
  return { check: path === 'tags' ? allOf(exclusiveTags, check) : check, mandatory: MANDATORY_SECTIONS.test(path) }
}

/** Refuses a pair of tags that set the same thing in two ways. */
const exclusiveTags: Check = (value) =>
  [
    ['nofailover', 'failover_priority'],
    ['nosync', 'sync_priority'],
  ].flatMap((pair): Issue[] => {
    if (!isObject(value) || !pair.every((tag) => tag in value)) return []
    const message = `Multiple of (${pair.map((tag) => `'${tag}'`).join(', ')}) provided`
    return [{ path: [], valueText: '', message, kind: 'value' }]
  })

/** Everything that is wrong with a local configuration. It needs one of the DCS sections (`STORE_KINDS`), and of a witness only those are checked. */
export async function configurationIssues(document: JsonObject, context: Context): Promise<readonly Issue[]> {
  const stores = Object.fromEntries(STORE_KINDS.map((kind) => [kind, ruleAt(kind)]))
  return mapping(isWitness(document) ? stores : rulesBelow(''), STORE_KINDS)(document, context)
}

/** Returns the checks of `--validate-config` as a JSON Schema for editors, without the checks of the machine, such as files and ports. */
export function configurationSchema(): JsonObject {
  const { anyOf = [], ...rest } = schemaOf(mapping(rulesBelow(''), STORE_KINDS))
  const head = {
    $schema: 'https://json-schema.org/draft/2020-12/schema',
    title: 'Configuration of a member (patroni.yml)',
  }
  // A path with a placeholder in angle brackets names no fixed key, so it is left out.
  return KEYS.filter(({ path }) => !path.includes('<')).reduce<JsonObject>(withKey, { ...head, anyOf, ...rest })
}

/** Adds a key's documentation to the schema, and its type where no check gives one. */
function withKey(schema: JsonObject, { path, meaning, default: value, schema: own }: Key): JsonObject {
  const documentation = { description: meaning, ...(value === undefined ? {} : { default: value }) }
  return changedAt(schema, path.split('.'), (checked) => ({ ...own, ...checked, ...documentation }))
}

/** Returns the schema with `change` applied to the property at this path. Missing sections on the way are created. */
function changedAt(
  schema: JsonObject,
  [key = '', ...rest]: readonly string[],
  change: (schema: JsonObject) => JsonObject,
): JsonObject {
  const properties = sectionOf(schema, 'properties')
  const inner = sectionOf(properties, key)
  const changed = rest.length === 0 ? change(inner) : changedAt({ type: 'object', ...inner }, rest, change)
  return { ...schema, properties: { ...properties, [key]: changed } }
}
