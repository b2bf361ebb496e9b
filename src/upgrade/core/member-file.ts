/*
 * A logical upgrade runs a second cluster, of the new major version, beside the old one. `matriarchctl upgrade member` derives the configuration file
 * of a new member from an old member's, with a scope, name, ports and data directory of its own.
 */
import { needsMoreLocks, withDoubledLocks } from '../../cluster/settings/lock-table.ts'
import { type Json, type JsonObject, sectionOf } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'
import { MAX_ORIGINS_PARAMETER, ORIGINS_FIRST_MAJOR, originsFor } from './capacity.ts'
import { slotSection } from './settings.ts'

export interface NewMember {
  /** `from` and `to` are the old and the new major version. */
  readonly from: number
  readonly to: number
  /** The scope of the old cluster. */
  readonly old: string
  readonly binDir: string
  /** If it is `null`, the directory is beside that of the old version. */
  readonly dataDir: string | null
  /** The ports of PostgreSQL and of the REST API. If one is `null`, the old port plus one is used. */
  readonly port: number | null
  readonly restPort: number | null
  /** The dynamic configuration of the old cluster. */
  readonly dynamic: JsonObject
  /** The logical slots of the upgrade, one for each database. */
  readonly slots: Readonly<Record<string, string>>
  /** The parameters of the old server, from any of its files. */
  readonly parameters?: JsonObject
  /** The superuser of the old cluster has an MD5 password hash. */
  readonly hashesByMd5?: boolean
  /** The bootstrap command that creates the data of the first member. */
  readonly command: string
}

/** These keys are not copied, because they belong to the old version, its archive or its place on the host. */
const OLD_CLUSTER_KEYS = [
  // The callbacks would announce the new cluster's leader as the primary while the old cluster still serves the clients.
  'callbacks',
  'config_dir',
  'custom_conf',
  'create_replica_methods',
  'recovery_conf',
  'pgbackrest',
  'wal_e',
  'proxy_address',
]
const ARCHIVE = /^(archive_|restore_command$)/

export function newScope(old: string, to: number): string {
  return `${old}-${to}`
}

/**
 * Derives the configuration of a new member from that of an old member on the same host. The new member does not archive, because the archive
 * belongs to the old version.
 */
export function newMemberDocument(document: JsonObject, member: NewMember): JsonObject {
  const { to, from, old, binDir, command } = member
  const postgresql = sectionOf(document, 'postgresql')
  const restapi = sectionOf(document, 'restapi')
  // From 14 on, the default is SCRAM. The agents would hash their passwords again, and a pooler with the old hashes could not log in.
  const hashing = member.hashesByMd5 ? { password_encryption: 'md5' } : {}
  const parameters = { ...hashing, ...withoutArchive(sectionOf(postgresql, 'parameters')) }
  const dataDir = member.dataDir ?? newDataDir(textForm(postgresql['data_dir'] ?? ''), from, to)
  // The virtual IP and the watchdog device stay with the old member on this host.
  const { virtual_ip: _address, watchdog: _watchdog, bootstrap: _bootstrap, ...others } = document
  const kept = withoutOldClusterKeys(postgresql)
  const pgpass = postgresql['pgpass']
  return {
    ...others,
    scope: newScope(old, to),
    name: `${textForm(document['name'] ?? '')}-${to}`,
    restapi: { ...restapi, ...addresses(restapi, member.restPort, 8008) },
    bootstrap: { dcs: newDynamicConfig(member), method: 'upgrade', upgrade: { command, no_params: true } },
    postgresql: {
      ...kept,
      ...addresses(postgresql, member.port, 5432),
      ...(typeof pgpass === 'string' ? { pgpass: `${pgpass}-${to}` } : {}),
      data_dir: dataDir,
      bin_dir: binDir,
      parameters,
    },
    ...logOf(document, to),
  }
}

/**
 * The new cluster gets the limits that its version needs. From 18 on, that is a replication origin for each database. An upgrade to 19 doubles
 * `max_locks_per_transaction`, and unlike an in-place upgrade also doubles a value that the user has set.
 */
function newDynamicConfig({ dynamic: before, old, slots, parameters, from, to }: NewMember): JsonObject {
  const dynamic = needsMoreLocks(from, to) ? withDoubledLocks(before, 'any value') : before
  // The old cluster's backups, pause, permanent slots and in-place upgrade do not carry over. The only slots are those of the upgrade.
  const { backup: _backup, pause: _pause, slots: _slots, upgrade_in_place: _inPlace, ...others } = dynamic
  const postgresql = withoutOldClusterKeys(sectionOf(dynamic, 'postgresql'))
  const origins = to < ORIGINS_FIRST_MAJOR ? {} : { [MAX_ORIGINS_PARAMETER]: originsFor(Object.keys(slots).length) }
  return {
    ...others,
    postgresql: {
      ...postgresql,
      parameters: { ...origins, ...parameters, ...withoutArchive(sectionOf(postgresql, 'parameters')) },
    },
    slots: slotSection(slots),
    upgrade: { of: old },
  }
}

function withoutOldClusterKeys(postgresql: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(postgresql).filter(([key]) => !OLD_CLUSTER_KEYS.includes(key)))
}

function withoutArchive(parameters: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(parameters).filter(([name]) => !ARCHIVE.test(name)))
}

/** A path such as `/var/lib/postgresql/15/main` gets its version replaced. Any other path gets the new version appended. */
function newDataDir(dataDir: string, from: number, to: number): string {
  const parts = dataDir.split('/')
  const at = parts.indexOf(String(from))
  return at < 0 ? `${dataDir}-${to}` : parts.with(at, String(to)).join('/')
}

function addresses(section: JsonObject, port: number | null, defaultPort: number): JsonObject {
  const found = Object.entries(section).filter(([key]) => key === 'listen' || key === 'connect_address')
  return Object.fromEntries(found.map(([key, value]) => [key, withPort(value, port, defaultPort)]))
}

/** Gives an address the new port, or else its old port plus one. */
function withPort(value: Json, port: number | null, defaultPort: number): Json {
  const [, host = '', known] = /^(.*?)(?::(\d+))?$/.exec(textForm(value)) ?? []
  return `${host}:${port ?? (known === undefined ? defaultPort : Number(known)) + 1}`
}

function logOf(document: JsonObject, to: number): JsonObject {
  const log = sectionOf(document, 'log')
  return typeof log['dir'] === 'string' ? { log: { ...log, dir: `${log['dir']}-${to}` } } : {}
}
