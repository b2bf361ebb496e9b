/**
 * Builds the configuration files that the agent generates for the user to complete: a sample, or one that describes a running PostgreSQL server.
 * `FIXME` marks the values that only the user knows.
 */

import { DEFAULT_LOCKS, MAX_LOCKS, needsMoreLocks } from '../cluster/settings/lock-table.ts'
import { isObject, type Json, type JsonObject, sectionOf } from '../cluster/text/json.ts'
import { textForm } from '../cluster/text/values.ts'
import { sectionAt } from './document-path.ts'
import { checkedDynamicParameters, DEFAULT_PARAMETERS, isEnforced } from './enforced-parameters.ts'
import { mergePatch } from './merge.ts'
import { EARLY_LOG } from './sections/section-log.ts'
import { compareCodePoints } from './yaml/code-points.ts'
import { printYaml } from './yaml/yaml-print.ts'

export const FIXME = '#FIXME'

export interface Host {
  readonly name: string
  readonly address: string
}

/** Returns the base of every generated configuration, with the environment merged over it (spec configuration.md 10.1). */
export function baseConfiguration(host: Host, environment: JsonObject): JsonObject {
  const own: JsonObject = {
    scope: FIXME,
    name: host.name,
    restapi: { listen: `${host.address}:8008`, connect_address: `${host.address}:8008` },
    log: {
      type: 'plain',
      level: 'INFO',
      traceback_level: 'ERROR',
      format: EARLY_LOG.format,
      max_queue_size: 1000,
    },
    postgresql: {
      data_dir: FIXME,
      listen: `${host.address}:5432`,
      connect_address: `${host.address}:5432`,
      bin_dir: '',
      authentication: {
        superuser: { username: 'postgres', password: FIXME },
        replication: { username: 'replicator', password: FIXME },
      },
    },
    tags: {
      failover_priority: 1,
      sync_priority: 1,
      noloadbalance: false,
      clonefrom: true,
      nostream: false,
    },
  }
  const merged = mergePatch(own, environment)
  const dcs = {
    ttl: 30,
    loop_wait: 10,
    retry_timeout: 10,
    postgresql: { use_slots: true, parameters: DEFAULT_PARAMETERS },
  }
  // The defaults replace any `bootstrap.dcs` that the environment has.
  return mergePatch({ ...merged, bootstrap: { ...sectionOf(merged, 'bootstrap'), dcs: null } }, { bootstrap: { dcs } })
}

const PASSWORD_METHOD = 'scram-sha-256'

/** Returns the sample for a new cluster: `base` with rewind and pg_hba rules. `serverVersion` is a `server_version_num`, such as 150018. */
export function sampleConfiguration(base: JsonObject, serverVersion: number): JsonObject {
  const walKeep = serverVersion < 130000 ? { wal_keep_segments: 8 } : { wal_keep_size: '128MB' }
  // PostgreSQL 19 and later need twice the `max_locks_per_transaction` for the same number of locks.
  const locks = needsMoreLocks(null, Math.floor(serverVersion / 10_000)) ? { [MAX_LOCKS]: 2 * DEFAULT_LOCKS } : {}
  const authentication = {
    rewind: { username: 'rewind_user', password: FIXME },
    ...sectionAt(base, ['postgresql', 'authentication']),
  }
  const clients = [
    'all all',
    `replication ${textForm(sectionOf(authentication, 'replication')['username'] ?? 'replicator')}`,
  ]
  const rules = clients.map((client) => `host ${client} all ${PASSWORD_METHOD}`)
  return mergePatch(base, {
    postgresql: { parameters: { password_encryption: PASSWORD_METHOD }, authentication, pg_hba: rules },
    bootstrap: {
      dcs: { postgresql: { use_pg_rewind: true, parameters: { ...walKeep, ...locks, wal_level: 'replica' } } },
    },
  })
}

/** One row of pg_settings that is copied into the configuration. */
export interface ServerSetting {
  readonly name: string
  readonly value: string
}

/** What was found out about a running server (spec configuration.md 10.3). */
export interface RunningServer {
  readonly settings: readonly ServerSetting[]
  readonly superuser: JsonObject
  readonly port: string
  readonly binDir: string
  readonly pgHba: readonly string[]
  readonly pgIdent: readonly string[]
  readonly pgHosts?: readonly string[]
}

/** These parameters name commands or files of one host, so they go into the member's file and not into `bootstrap.dcs`. */
const STAYS_LOCAL = new Set(
  (
    'archive_command restore_command archive_cleanup_command recovery_end_command ssl_passphrase_command hba_file ' +
    'ident_file hosts_file config_file'
  ).split(' '),
)

/**
 * Returns `base` with the settings of a running server.
 * @param environment the document of `PATRONI_*` variables
 */
export function runningConfiguration(base: JsonObject, server: RunningServer, environment: JsonObject): JsonObject {
  const valueOf = (name: string): string => server.settings.find((one) => one.name === name)?.value ?? ''
  // These parameters become keys of their own below, such as `data_dir` and `listen`.
  const hasOwnKey = ({ name }: ServerSetting): boolean =>
    ['data_directory', 'cluster_name', 'listen_addresses', 'port'].includes(name)
  const rest = server.settings.filter((one) => !hasOwnKey(one))
  const entries = (settings: readonly ServerSetting[]): JsonObject =>
    Object.fromEntries(settings.map(({ name, value }) => [name, value]))
  const shared = entries(rest.filter(({ name }) => !STAYS_LOCAL.has(name)))
  // A standalone server may have a value that is too low for a cluster, such as no kept WAL. The default replaces such a value.
  const tooLow = new Set(checkedDynamicParameters(shared).findings.map(({ path }) => path.at(-1)))
  const usable = Object.fromEntries(Object.entries(shared).filter(([name]) => !tooLow.has(name)))
  const hostAddress = textForm(sectionOf(base, 'postgresql')['connect_address'] ?? '').replace(/:\d+$/, '')
  const address = outwardAddress(valueOf('listen_addresses')) ?? hostAddress
  const merged = mergePatch(base, {
    ...(valueOf('cluster_name') === '' ? {} : { scope: valueOf('cluster_name').replaceAll('/', '-') }),
    postgresql: {
      data_dir: valueOf('data_directory'),
      listen: `${valueOf('listen_addresses')}:${valueOf('port')}`,
      connect_address: `${address}:${server.port}`,
      bin_dir: server.binDir,
      parameters: entries(rest.filter(({ name }) => STAYS_LOCAL.has(name))),
      // Without `pg_hba` the server keeps its own pg_hba.conf, whereas an empty list would refuse all clients.
      ...(server.pgHba.length > 0 ? { pg_hba: server.pgHba } : {}),
      ...(server.pgIdent.length > 0 ? { pg_ident: server.pgIdent } : {}),
      ...(server.pgHosts?.length ? { pg_hosts: server.pgHosts } : {}),
    },
    bootstrap: { dcs: { postgresql: { parameters: usable } } },
  })
  const replication = sectionAt(environment, ['postgresql', 'authentication', 'replication'])
  const authentication = {
    superuser: server.superuser,
    replication: { username: FIXME, password: FIXME, ...replication },
  }
  return { ...merged, postgresql: { ...sectionOf(merged, 'postgresql'), authentication } }
}

/** Returns the first non-loopback address at which the server listens. Returns `null` if it listens at all addresses, or only on loopback. */
function outwardAddress(listenAddresses: string): string | null {
  const hosts = listenAddresses.split(',').map((host) => host.trim())
  if (hosts.some((host) => ['*', '0.0.0.0', '::'].includes(host))) return null
  const found = hosts.find((host) => !/^(localhost|::1|127\..*|)$/.test(host))
  return found === undefined ? null : found.includes(':') ? `[${found}]` : found
}

/** Whether a setting is copied from a running server even if it has its default value. */
export function isAlwaysCopied(name: string): boolean {
  return isEnforced(name) || ['hba_file', 'ident_file', 'hosts_file', 'config_file', 'data_directory'].includes(name)
}

const SECTIONS =
  'scope namespace name log restapi ctl citus consul etcd etcd3 exhibitor kubernetes raft zookeeper bootstrap postgresql watchdog tags'
const BOOTSTRAP_COMMENT = `# This section describes a new cluster. Editing it changes nothing in a cluster that exists.
`
const DCS_COMMENT = `  # The member that creates the cluster copies these settings to the DCS, as the first dynamic configuration.
  # After that, change them with edit-config.
`

/** Prints the sections in a fixed order, with an empty line before each mapping (spec configuration.md 10.4). */
export function printGenerated(document: JsonObject): string {
  return SECTIONS.split(' ')
    .filter((section) => section in document)
    .map((section) => {
      const value = document[section] ?? null
      const lead = isObject(value) ? '\n' : ''
      return lead + (section === 'bootstrap' ? printBootstrap(value) : printYaml({ [section]: value }))
    })
    .join('')
}

function printBootstrap(value: Json): string {
  const { dcs, ...rest } = isObject(value) ? value : {}
  const first = ['loop_wait', 'retry_timeout', 'ttl']
  const ordered = Object.entries(isObject(dcs) ? dcs : {}).sort(([a], [b]) => {
    const rank = (key: string): number => (first.includes(key) ? first.indexOf(key) : first.length)
    return rank(a) - rank(b) || compareCodePoints(a, b)
  })
  const indented = (text: string, by: number): string => text.replace(/^(?=.)/gm, ' '.repeat(by))
  const parts = ordered.map(([key, one]) => indented(printYaml({ [key]: one }), 4)).join('')
  const others = Object.keys(rest).length > 0 ? indented(printYaml(rest), 2) : ''
  return `${BOOTSTRAP_COMMENT}bootstrap:\n${DCS_COMMENT}  dcs:\n${parts}${others}`
}
