import { join, resolve } from 'node:path'
import { isObject, type JsonObject } from '../../cluster/text/json.ts'
import { parseBool, parseReal } from '../../cluster/text/values.ts'
import type { PgUser, PostgresqlConfig } from '../types.ts'
import { checkedParameterNames } from '../validation/parameter-names.ts'
import type { Section } from './section.ts'

/** The facts of the agent's host against which relative paths and `~` are resolved. */
export interface Place {
  readonly cwd: string
  readonly home: string
  /** The host's memory, for `size_memory`. */
  readonly memoryBytes?: number
}

/** The mappings of the section that are not replica methods. */
const OWN_MAPPINGS = new Set([
  'parameters',
  'parameters_primary',
  'parameters_replica',
  'parameters_standby_leader',
  'authentication',
  'bin_name',
  'callbacks',
  'recovery_conf',
  'rewind',
  'citus',
])

/** Section `postgresql` as merged (spec configuration.md 3.6). */
export function postgresqlConfig(postgresql: Section, place: Place): PostgresqlConfig {
  const authentication = postgresql.section('authentication')
  const dataDir = resolve(place.cwd, postgresql.required('data_dir'))
  const walDir = postgresql.text('wal_dir')
  const replication = userConfig(authentication.section('replication'))
  if (replication.username === null) authentication.section('replication').fatal('username', 'is not defined.')
  const methods = postgresql.list('create_replica_methods') ?? []
  const olderSpelling = postgresql.list('create_replica_method') ?? []
  for (const role of ['primary', 'replica', 'standby_leader'])
    checkedParameterNames(postgresql.section(`parameters_${role}`))
  return {
    listen: postgresql.required('listen'),
    connectAddress: postgresql.address('connect_address'),
    proxyAddress: postgresql.address('proxy_address'),
    dataDir,
    walDir: walDir ? resolve(place.cwd, walDir) : null,
    configDir: resolve(place.cwd, postgresql.text('config_dir') ?? dataDir),
    configBaseName: postgresql.textOrDefault('config_base_name'),
    binDir: postgresql.text('bin_dir') ?? '',
    binName: postgresql.textMap('bin_name'),
    database: postgresql.textOrDefault('database'),
    pgpass: postgresql.text('pgpass') ?? join(place.home, 'pgpass'),
    useUnixSocket: postgresql.flag('use_unix_socket'),
    useUnixSocketRepl: postgresql.flag('use_unix_socket_repl'),
    parameters: checkedParameterNames(postgresql.section('parameters')),
    pgHba: postgresql.list('pg_hba'),
    pgIdent: postgresql.list('pg_ident'),
    pgHosts: postgresql.list('pg_hosts'),
    customConf: postgresql.text('custom_conf'),
    recoveryConf: postgresql.mapping('recovery_conf'),
    superuser: userConfig(authentication.section('superuser')),
    replication,
    rewind: authentication.get('rewind') === undefined ? null : userConfig(authentication.section('rewind')),
    krbsrvname: postgresql.text('krbsrvname'),
    callbacks: postgresql.textMap('callbacks'),
    createReplicaMethods: [methods, olderSpelling, ['basebackup']].find((list) => list.length > 0) ?? [],
    methodSections: methodSections(postgresql.document),
    basebackup: postgresql.get('basebackup') ?? null,
    rewindOptions: postgresql.get('rewind') ?? null,
    useRewind: postgresql.permits('use_pg_rewind'),
    removeOnRewindFailure: postgresql.permits('remove_data_directory_on_rewind_failure'),
    removeOnDivergedTimelines: postgresql.permits('remove_data_directory_on_diverged_timelines'),
    pgCtlTimeoutMs:
      (parseReal(postgresql.get('pg_ctl_timeout')) ?? Number(postgresql.defaultOf('pg_ctl_timeout'))) * 1000,
    prePromote: postgresql.text('pre_promote'),
    beforeStop: postgresql.text('before_stop'),
    useSlots: parseBool(postgresql.get('use_slots')) ?? true,
    section: postgresql.document,
  }
}

/** One user of `postgresql.authentication`. Its other keys, such as `sslmode`, become connection options. */
function userConfig(user: Section): PgUser {
  const options = Object.keys(user.document).filter((key) => key !== 'username' && key !== 'password')
  return {
    username: user.text('username'),
    password: user.text('password'),
    options: Object.fromEntries(
      options.flatMap((key) => {
        const value = user.text(key)
        return value === null ? [] : [[key, value]]
      }),
    ),
  }
}

/** Every other mapping in the section is taken for the settings of a replica method of that name, such as `pgbackrest`. */
function methodSections(section: JsonObject): Readonly<Record<string, JsonObject>> {
  const mappings = Object.entries(section).filter((entry): entry is [string, JsonObject] => isObject(entry[1]))
  return Object.fromEntries(mappings.filter(([name]) => !OWN_MAPPINGS.has(name)))
}
