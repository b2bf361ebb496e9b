/*
 * Chooses the major version that a container runs, and builds the `postgresql` section of its agent's configuration from the container's variables.
 */
import { joinHostPort } from '../cluster/text/host-port.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { textAt } from '../config/document-path.ts'
import type { Certificates } from './certificates.ts'
import type { Container, ImageFacts } from './container.ts'
import type { HumanLogin } from './human-login.ts'
import type { Users } from './users.ts'
import type { Variables } from './variables.ts'

/** Debian installs the programs of a major version here. */
const binDir = (major: string): string => `/usr/lib/postgresql/${major}/bin`

/** These are preloaded if the image has them, because databases that use them need them from the first start. */
const PRELOADED = ['pg_stat_statements', 'pg_cron', 'pg_stat_kcache', 'pgextwlist', 'set_user', 'timescaledb']

/**
 * PostgreSQL's own logical decoding plugins, which are the default of `output_plugin_libraries`. Current minor releases refuse any plugin that this
 * parameter does not list.
 */
const OWN_PLUGINS = ['pgoutput', 'test_decoding']
/** These plugins are allowed too, if the image has them. */
const ADDED_PLUGINS = ['wal2json', 'pglogical', 'pglogical_output', 'decoderbufs']

/**
 * Returns the major version to run. That of existing data always wins, because no other can open them. Otherwise the user's `bin_dir` decides, then
 * `PGVERSION`, and by default the image's newest version.
 */
export function chosenMajor(variables: Variables, facts: ImageFacts, userConfig: JsonObject): string {
  const [newest = ''] = facts.majors
  const asked = variables.text('PGVERSION')
  if (facts.dataMajor !== null) {
    if (!facts.majors.includes(facts.dataMajor))
      variables.problems.push(
        `PGDATA: the data are of PostgreSQL ${facts.dataMajor}, and this image has ${facts.majors.join(', ')}`,
      )
    return facts.dataMajor
  }
  const ofBinDir = /^\/usr\/lib\/postgresql\/(\d+)\/bin\/?$/.exec(textAt(userConfig, ['postgresql', 'bin_dir']))?.[1]
  const major = ofBinDir ?? asked ?? newest
  if (facts.majors.includes(major)) return major
  if (ofBinDir)
    variables.problems.push(`SPILO_CONFIGURATION: postgresql.bin_dir: this image has ${facts.majors.join(', ')}`)
  else variables.reportInvalid('PGVERSION', `one of the versions in this image (${facts.majors.join(', ')})`)
  return newest
}

export interface ServerRequest {
  readonly users: Users
  readonly certificates: Certificates
  /** The parameters and pg_hba rules that let people log in with a token. */
  readonly login: HumanLogin
  readonly archiveCommand: string | null
}

export function serverSection(
  variables: Variables,
  { facts, places, major }: Container,
  { users, certificates, login, archiveCommand }: ServerRequest,
): JsonObject {
  const port = variables.integer('PGPORT', [1, 65535]) ?? 5432

  const isInKubernetes = variables.text('KUBERNETES_SERVICE_HOST') !== null
  const libraries = PRELOADED.filter((name) => facts.libraries[major]?.includes(name))
  const restrictsPlugins = facts.majorsRestrictingPlugins?.includes(major) ?? false
  const plugins = ADDED_PLUGINS.filter((name) => restrictsPlugins && facts.libraries[major]?.includes(name))
  const { caFile, crlFile } = certificates
  const walDir = variables.path('PGWAL')
  return {
    listen: `*:${port}`,
    connect_address: variables.text('PG_CONNECT_ADDRESS') ?? joinHostPort(facts.address, String(port)),
    data_dir: places.data,
    ...(walDir === null ? {} : { wal_dir: walDir }),
    bin_dir: binDir(major),
    pgpass: `${places.run}/pgpass-agent`,
    // Otherwise a new member waits minutes for a spread checkpoint, even for a database that was just created.
    basebackup: [{ checkpoint: 'fast' }],
    use_unix_socket: true,
    use_unix_socket_repl: true,
    authentication: {
      superuser: { ...users.superuser },
      replication: { ...users.replication },
    },
    parameters: {
      unix_socket_directories: '/run/postgresql',
      archive_command: archiveCommand ?? '/bin/true',
      shared_buffers: `${Math.max(16, Math.floor(facts.memoryMb / (isInKubernetes ? 5 : 4)))}MB`,
      logging_collector: 'on',
      log_destination: 'csvlog',
      log_directory: '../pg_log',
      log_filename: 'postgresql-%u.log',
      // The log quotes statements and rows. A sidecar reads it through the pod's group.
      log_file_mode: '0640',
      log_rotation_age: '1d',
      log_truncate_on_rotation: 'on',
      ssl: 'on',
      ssl_cert_file: certificates.certificate,
      ssl_key_file: certificates.key,
      ...(caFile ? { ssl_ca_file: caFile } : {}),
      ...(crlFile ? { ssl_crl_file: crlFile } : {}),
      shared_preload_libraries: libraries.join(','),
      ...(plugins.length > 0 ? { output_plugin_libraries: [...OWN_PLUGINS, ...plugins].join(',') } : {}),
      'pg_stat_statements.track_utility': 'off',
      ...(libraries.includes('pg_cron') ? { 'cron.database_name': 'postgres' } : {}),
      ...login.parameters,
    },
    // The token rules precede those for localhost, where connections through `kubectl port-forward` come from.
    pg_hba: [...login.hbaRules, ...accessRules(users.replication.username, variables.text('ALLOW_NOSSL') !== null)],
  }
}

/** The method `md5` accepts both MD5 and SCRAM hashes, and existing databases have both. */
function accessRules(replication: string, isPlainAllowed: boolean): readonly string[] {
  return [
    'local all all trust',
    'host all all 127.0.0.1/32 md5',
    'host all all ::1/128 md5',
    `local replication ${replication} trust`,
    `hostssl replication ${replication} all md5`,
    ...(isPlainAllowed ? ['host all all all md5'] : ['hostnossl all all all reject', 'hostssl all all all md5']),
  ]
}
