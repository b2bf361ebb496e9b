import { countedHostsIn, hostsIn, ruleFields, rulesIn, withReporting } from '../../cluster/connections/listed-hosts.ts'
import { configForOtherSite, OTHER_SITE_SLOT } from '../../cluster/connections/other-site.ts'
import { slotName } from '../../cluster/connections/slot-name.ts'
import { AGENT_GRACE_MS } from '../../cluster/keys/peer-lease.ts'
import { clusterSettings, DEFAULT_TIMING } from '../../cluster/settings/settings.ts'
import { joinHostPort, splitHostPort } from '../../cluster/text/host-port.ts'
import { isObject, type JsonObject, sectionOf } from '../../cluster/text/json.ts'
import { textItems } from '../../cluster/text/values.ts'
import { at, textAt } from '../../config/document-path.ts'
import { mergePatch } from '../../config/merge.ts'
import { withoutState } from '../../config/stored-state.ts'
import type { FirstCluster } from './first-cluster.ts'
import { clientRule, countedHosts, type NewCluster, replicationSettings } from './member-file.ts'
import type { InitOptions, ReplicationMode } from './options.ts'

/*
 * For `matriarch init --standby-of`: derives the files of a standby cluster from those of the cluster that it follows, which is called the first
 * cluster. A swap is a later, planned exchange of roles between the two. This module is pure.
 */

/** These dynamic settings are not copied. They hold the first cluster's pause, its replication slots or its backup plan. */
const UNSHARED_SETTINGS = [
  'pause',
  'expect_redundancy',
  'slots',
  'permanent_slots',
  'permanent_replication_slots',
  'acknowledged_slot_gaps',
  'backup',
]
/**
 * These settings are not copied. Only one cluster may write to a backup repository, so a promoted site must neither archive into the first
 * cluster's repository nor replay what the lost site left there.
 */
const ARCHIVE_SETTINGS = [
  'archive_mode',
  'archive_command',
  'archive_library',
  'restore_command',
  'archive_cleanup_command',
]
const ROLES = ['superuser', 'replication', 'rewind']

const without = (object: JsonObject, keys: readonly string[]): JsonObject =>
  Object.fromEntries(Object.entries(object).filter(([key]) => !keys.includes(key)))
/** The addresses of the first cluster's PostgreSQL hosts, as its pg_hba rules list them. */
const serversOf = ({ dynamic }: FirstCluster): readonly string[] => hostsIn(rulesIn(dynamic))
const portOf = (file: JsonObject, path: readonly string[], defaultPort: number): number =>
  Number(splitHostPort(textAt(file, path), defaultPort).port)

/** Returns why the first cluster cannot get this standby cluster, or `null` if it can. */
export function standbyObstacle(first: FirstCluster, { cluster, hosts, witnesses }: InitOptions): string | null {
  const { path, file, dynamic, names } = first
  const scope = textAt(file, ['scope'])
  const servers = serversOf(first)
  if (
    servers.length === 0 ||
    at(file, ['postgresql', 'pg_hba']) !== undefined ||
    !isObject(file['raft']) ||
    file['citus']
  )
    return `${path}: expected a cluster made by matriarch init, with raft, without citus, and with pg_hba only in the dynamic configuration`
  const secrets = [...ROLES.map((role) => ['postgresql', 'authentication', role]), ['restapi', 'authentication']]
  const missing = secrets.find((section) => textAt(file, [...section, 'password']) === '')
  if (missing) return `${path} has no ${missing.join('.')}.password, which the standby cluster needs too`
  const { standbyCluster, clusterSwap, useSlots } = clusterSettings(dynamic, DEFAULT_TIMING)
  if (standbyCluster || clusterSwap) return `${scope} is a standby cluster, or in a swap: expected a primary cluster`
  if (!useSlots) return `${scope} has postgresql.use_slots off, and the standby cluster needs a replication slot`
  if (cluster === scope) return `--cluster "${cluster}": expected a name of its own; the first cluster has this one`
  const taken = [...servers, ...raftAddresses(first).map((address) => splitHostPort(address, null).host)]
  // The first cluster's witnesses count too, because they occupy the same configuration paths and Raft port.
  const sameAddress = [...hosts, ...witnesses].find(({ address }) => taken.includes(address))
  if (sameAddress)
    return `host "${sameAddress.name}=${sameAddress.address}": expected an address of its own; ${scope} has this one`
  // Names are compared as slot names, because each member gets a slot, and so does the other site (`OTHER_SITE_SLOT`).
  const namesake = hosts.find(({ name }) => [...names, OTHER_SITE_SLOT].some((one) => slotName(one) === slotName(name)))
  if (namesake)
    return `host "${namesake.name}=${namesake.address}": expected a name that ${scope} uses for no member and no replication slot`
  return null
}

export function replicationOf(dynamic: JsonObject): ReplicationMode {
  const { synchronousMode } = clusterSettings(dynamic, DEFAULT_TIMING)
  return synchronousMode === 'off' ? 'asynchronous' : synchronousMode === 'quorum' ? 'quorum' : 'synchronous'
}

/**
 * Adapts the configuration file of a new member to the standby cluster. The roles arrive with the data, so their passwords are the first cluster's.
 * The REST passwords are shared too, so that the same tools and routers reach both sites. Raft gets a new password, so that no agent can join the
 * wrong group. `pg_ident` and the local parameters are copied too, except those for archiving and the TLS files.
 */
export function standbyFile(file: JsonObject, cluster: NewCluster, first: FirstCluster): JsonObject {
  const login = (...path: string[]): JsonObject => {
    const given = ['username', 'password'].map((key) => [key, at(first.file, [...path, key])] as const)
    return Object.fromEntries(given.flatMap(([key, value]) => (value ? [[key, value]] : [])))
  }
  const { parameters, pg_ident } = sectionOf(first.file, 'postgresql')
  const tlsFiles = ['ssl', 'ssl_cert_file', 'ssl_key_file']
  const merged = mergePatch(file, {
    restapi: { authentication: login('restapi', 'authentication') },
    postgresql: {
      authentication: Object.fromEntries(ROLES.map((role) => [role, login('postgresql', 'authentication', role)])),
      parameters: without(isObject(parameters) ? parameters : {}, [...ARCHIVE_SETTINGS, ...tlsFiles]),
      pg_ident: pg_ident ?? null,
    },
  })
  return { ...merged, bootstrap: { ...sectionOf(file, 'bootstrap'), dcs: standbySettings(cluster, first) } }
}

/** Copies the first cluster's settings, so that a swap changes nothing for the application. */
function standbySettings(cluster: NewCluster, first: FirstCluster): JsonObject {
  const { hosts, clients, fastFailover, replication } = cluster
  const postgresql = sectionOf(first.dynamic, 'postgresql')
  const { create_replica_methods: methods } = postgresql
  const backupMethods = (Array.isArray(methods) ? textItems(methods) : []).filter((name) => name !== 'basebackup')
  // In a merge patch, `null` removes a key.
  const unset = (keys: readonly string[]): JsonObject => Object.fromEntries(keys.map((key) => [key, null]))
  // Both sections lose their archive settings. A section that has nothing else is removed.
  const withoutArchiving = ['parameters', 'recovery_conf'].map((name) => {
    const kept = without(sectionOf(postgresql, name), ARCHIVE_SETTINGS)
    return [name, Object.keys(kept).length > 0 ? unset(ARCHIVE_SETTINGS) : null] as const
  })
  const rules = rulesIn(first.dynamic)
  // The rules for the new site's clients go before the `reject` rules at the end of pg_hba, because the first matching rule wins.
  const firstTrailingReject = rules.findLastIndex((rule) => !ruleFields(rule).includes('reject')) + 1
  // Without the key, the new cluster would get the default mode instead of the first cluster's.
  const hasSameReplication =
    'synchronous_mode' in first.dynamic &&
    replication === replicationOf(first.dynamic) &&
    countedHosts(cluster).length === countedHostsIn(rules).length
  const settings = mergePatch(without(withoutState(first.dynamic), UNSHARED_SETTINGS), {
    ...(hasSameReplication ? {} : replicationSettings(cluster)),
    fast_failover_agent_grace: first.dynamic['fast_failover_agent_grace'] ?? AGENT_GRACE_MS.ofNewClusters / 1000,
    ...(fastFailover === null ? {} : { fast_failover: fastFailover }),
    // `routing.required` is not copied, because a required router that serves only the first site would block every switchover.
    ...(isObject(first.dynamic['routing']) ? { routing: { required: null } } : {}),
    postgresql: {
      ...unset(['create_replica_methods', ...backupMethods]),
      ...Object.fromEntries(withoutArchiving),
      pg_hba: rules.toSpliced(
        firstTrailingReject,
        0,
        ...clients.map(clientRule).filter((rule) => !rules.includes(rule)),
      ),
    },
  })
  const addresses = hosts.map(({ address }) => address)
  const source = {
    host: serversOf(first).join(','),
    port: portOf(first.file, ['postgresql', 'connect_address'], 5432),
    primary_slot_name: OTHER_SITE_SLOT,
  }
  // `configForOtherSite` rewrites the pg_hba rules, so that the new hosts are the cluster's own and the first cluster's are the other site.
  const own = configForOtherSite(settings, addresses)
  const reporting = cluster.reporting.map(({ address }) => address)
  const marked = mergePatch(own, { postgresql: { pg_hba: withReporting(rulesIn(own), reporting, true) } })
  return { ...marked, standby_cluster: source, partner_site: { ...source } }
}

/** Returns the first cluster's entry in the new site's `router.yml`, so that its routers follow a swap. */
export function routerPartner(first: FirstCluster): JsonObject {
  const port = String(portOf(first.file, ['restapi', 'connect_address'], 8008))
  const members = serversOf(first).map((address) => `https://${joinHostPort(address, port)}`)
  return { cluster: textAt(first.file, ['scope']), members }
}

/**
 * Returns the Raft addresses of the first cluster. Its servers are taken from its pg_hba rules, because `raft.partner_addrs` may name hosts that have
 * left since, and lack those that were added.
 */
function raftAddresses(first: FirstCluster): readonly string[] {
  const port = portOf(first.file, ['raft', 'self_addr'], 2380)
  const listed = at(first.file, ['raft', 'partner_addrs'])
  const servers = serversOf(first).map((address) => joinHostPort(address, String(port)))
  // `major` is `null` if this host has no data of the first cluster. The pg_hba rules then come from `bootstrap.dcs` and may be outdated too, so
  // `partner_addrs` is added.
  return [...new Set([...servers, ...(first.major === null && Array.isArray(listed) ? textItems(listed) : [])])]
}

/**
 * Builds the configuration with which `matriarchctl` on a host of the new site reaches the first cluster, as `swap-clusters` must. `own` is that
 * host's member configuration.
 */
export function otherSiteFile(own: JsonObject, first: FirstCluster): JsonObject {
  const { scope = null, namespace } = first.file
  const { cacert = null, cert = null, key = null } = sectionOf(own, 'raft')
  const { password } = sectionOf(first.file, 'raft')
  return {
    scope,
    ...(namespace === undefined ? {} : { namespace }),
    ctl: { cacert, authentication: at(own, ['restapi', 'authentication']) ?? null },
    raft: { partner_addrs: raftAddresses(first), ...(password === undefined ? {} : { password }), cacert, cert, key },
  }
}

/**
 * The keys of the first cluster's file that the new one lacks. They may describe one host or one site, such as a virtual IP. The dynamic settings in
 * `bootstrap.dcs` are not compared.
 */
export function keysNotCopied(first: JsonObject, own: JsonObject, prefix = ''): readonly string[] {
  return Object.entries(first).flatMap(([key, value]) => {
    const kept = own[key]
    if (kept === undefined) return [prefix + key]
    return isObject(value) && isObject(kept) && key !== 'dcs' ? keysNotCopied(value, kept, `${prefix}${key}.`) : []
  })
}
