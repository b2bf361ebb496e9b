/* The rows of the settings table (key.ts) for the sections `postgresql` and `bootstrap`. */
import { isObject } from '../../cluster/text/json.ts'
import { dictionary, either, integerInRange, list, schemaOf, string, strings, withSchema } from '../validation/check.ts'
import { address, listen } from '../validation/network.ts'
import { binary, binDir, dataDir } from '../validation/server-files.ts'
import { type Key, section, sectionWithVariables } from './key.ts'

const TOOL_OPTIONS_SCHEMA = { type: ['array', 'object'], items: { type: ['string', 'object'] } } as const

/** Accepts a list of lines, or one text that may hold several lines. */
export const linesCheck = withSchema((value, context) => (typeof value === 'string' ? [] : strings(value, context)), {
  anyOf: [schemaOf(strings), schemaOf(string)],
})
const optionList = list(either(string, dictionary))
/** Accepts the options of a program such as pg_basebackup: a mapping, or a list of texts and mappings. */
export const toolOptions = withSchema((value, context) => (isObject(value) ? [] : optionList(value, context)), {
  anyOf: [schemaOf(optionList), schemaOf(dictionary)],
})

const ROLES = { primary: 'a primary', replica: 'a replica', standby_leader: 'a standby leader' }
/** Builds the variants of a key that apply only in one role, such as `pg_hba_replica`. */
const keysPerRole = (key: string, meaning: (role: string) => string, type: 'mapping' | 'strings'): readonly Key[] =>
  section(
    'postgresql',
    'reload',
    Object.fromEntries(Object.entries(ROLES).map(([role, words]) => [`${key}_${role}`, [meaning(words), { type }]])),
  )

/** Builds the keys of one user under `postgresql.authentication`. */
const userKeys = (name: string, whose: string, defaultText?: string): readonly Key[] =>
  sectionWithVariables(`postgresql.authentication.${name}`, 'reload', {
    username: [`User name ${whose}.`, { mandatory: true, ...(defaultText && { defaultText }) }],
    password: ['Its password.', { defaultText: defaultText ?? 'none is sent' }],
    ...Object.fromEntries(LIBPQ_KEYS.map(([key, meaning]) => [key, [meaning, { type: 'string' }]] as const)),
  })

const LIBPQ_KEYS: readonly (readonly [string, string])[] = [
  ['sslmode', 'As in libpq: `disable`, `allow`, `prefer`, `require`, `verify-ca`, `verify-full`.'],
  ['sslcert', 'As in libpq: file with the client certificate.'],
  ['sslkey', 'As in libpq: file with its key.'],
  ['sslpassword', 'As in libpq: password of the key.'],
  ['sslrootcert', 'As in libpq: CA file.'],
  ['sslcrl', 'As in libpq: file with revoked certificates.'],
  ['sslcrldir', 'As in libpq: directory with revoked certificates.'],
  ['gssencmode', 'As in libpq: `disable`, `prefer`. The agent has no GSSAPI, and does not connect with `require`.'],
  ['channel_binding', 'As in libpq: `disable`, `prefer`, `require`.'],
  ['sslnegotiation', 'As in libpq: `postgres`, `direct`.'],
  ['require_auth', 'As in libpq: the methods that the server may ask for, such as `scram-sha-256`.'],
  ['ssl_min_protocol_version', 'As in libpq: `TLSv1.2`, `TLSv1.3`.'],
]

/** The keys of the section `postgresql`. */
export const POSTGRESQL_KEYS: readonly Key[] = [
  ...section('postgresql', 'reload', {
    listen: [
      'Addresses and port of PostgreSQL: `address[,address…]:port`.',
      { change: 'PostgreSQL', check: listen({ defaultPort: 5432, severalHosts: true }), mandatory: true, env: 'text' },
    ],
    connect_address: [
      'Advertised address and port.',
      { defaultText: 'the address of this host', check: address, mandatory: true, env: 'text' },
    ],
    proxy_address: [
      'Address and port of a pooler in front of this PostgreSQL, published as `proxy_url`.',
      { check: address, env: 'text' },
    ],
    data_dir: [
      'The data directory.',
      { change: 'agent', type: 'string', check: dataDir, mandatory: true, env: 'text' },
    ],
    wal_dir: [
      'An existing directory on a [separate disk for the WAL](troubleshooting.md#a-separate-disk-for-the-wal). `pg_wal` moves there when PostgreSQL next starts.',
      { change: 'PostgreSQL' },
    ],
    config_dir: [
      'Directory of the PostgreSQL configuration.',
      { defaultText: '`data_dir`', change: 'agent', type: 'string', env: 'text' },
    ],
    config_base_name: [
      '`<name>.conf` is written, and includes `<name>.base.conf`.',
      { default: 'postgresql', change: 'agent', type: 'string' },
    ],
    bin_dir: [
      'Directory of the PostgreSQL binaries.',
      {
        defaultText: 'looked up in `PATH`',
        change: 'agent',
        schema: { type: 'string' },
        check: binDir,
        checksIfMissing: true,
        env: 'text',
      },
    ],
    database: ['Database that the agent connects to.', { default: 'postgres', change: 'agent', type: 'string' }],
    pgpass: [
      'File that the agent writes for programs that need a password.',
      { defaultText: '`$HOME/pgpass`', change: 'agent', type: 'string', env: 'text' },
    ],
    use_unix_socket: [
      'The agent connects to its own server through a Unix socket.',
      { default: false, type: 'boolean' },
    ],
    use_unix_socket_repl: ['So do connections for replication.', { default: false, type: 'boolean' }],
    parameters:
      'Parameters of PostgreSQL; those that must be alike in the cluster count only in the dynamic configuration.',
  }),
  ...section('postgresql.parameters', 'PostgreSQL', {
    unix_socket_directories: 'Where its Unix sockets are.',
  }),
  ...keysPerRole('parameters', (role) => `Parameters over those, while this member is ${role}.`, 'mapping'),
  ...section('postgresql', 'reload', {
    pg_hba: ['The lines of pg_hba.conf.', { defaultText: 'the file stays as it is', check: linesCheck }],
    pg_hosts: [
      'The lines of pg_hosts.conf, from PostgreSQL 19 on. PostgreSQL reports a wrong line only in its log.',
      { defaultText: 'the file stays as it is', check: linesCheck },
    ],
    pg_ident: ['The lines of pg_ident.conf.', { defaultText: 'the file stays as it is', check: linesCheck }],
  }),
  ...keysPerRole('pg_hba', (role) => `The lines of pg_hba.conf while this member is ${role}.`, 'strings'),
  ...keysPerRole('pg_hosts', (role) => `The lines of pg_hosts.conf while this member is ${role}.`, 'strings'),
  ...keysPerRole('pg_ident', (role) => `The lines of pg_ident.conf while this member is ${role}.`, 'strings'),
  ...section('postgresql', 'reload', {
    custom_conf: ['A file that is included instead of `<name>.base.conf`.', { type: 'string' }],
    recovery_conf: [
      'Further recovery parameters of standbys, such as `restore_command`.',
      { default: {}, type: 'mapping' },
    ],
    krbsrvname: ['Name of the Kerberos service.', { type: 'string' }],
    create_replica_methods: ['Replica creation methods, tried in order.', { default: ['basebackup'], type: 'strings' }],
    create_replica_method: ['Older spelling of it.', { type: 'strings' }],
    basebackup: ['Options of pg_basebackup: a list or a mapping.', { check: toolOptions }],
    rewind: ['Options of pg_rewind: a list or a mapping.', { check: toolOptions }],
    size_memory: [
      "The agent derives `shared_buffers`, `effective_cache_size`, `maintenance_work_mem` and `work_mem` from its host's memory, unless `parameters` sets them.",
      { default: false, type: 'boolean' },
    ],
    use_pg_rewind: ['A diverged member is repaired with pg_rewind.', { default: false }],
    remove_data_directory_on_rewind_failure: [
      'Reinitializes the member if pg_rewind fails.',
      { default: false, type: 'boolean' },
    ],
    remove_data_directory_on_diverged_timelines: [
      'Reinitializes a diverged member that cannot be rewound.',
      { default: false, type: 'boolean' },
    ],
    pg_ctl_timeout: [
      'Seconds that a start may take before the agent goes on with its cycle.',
      { default: 60, check: integerInRange(0) },
    ],
    pre_promote: [
      'Command that runs before a promotion; if it fails, the member does not become primary.',
      { type: 'string' },
    ],
    before_stop: [
      'Command that runs before each stop. An immediate stop or a manual failover waits at most `retry_timeout` for it.',
      { type: 'string' },
    ],
    use_slots: ['Has no effect here: see the dynamic configuration.', { type: 'boolean' }],
  }),
  ...userKeys(
    'superuser',
    "of the agent in PostgreSQL. Without it, `PGUSER` or else the name of the agent's operating system user",
  ),
  ...userKeys('replication', 'of standbys and base backups'),
  ...userKeys('rewind', 'of pg_rewind', 'those of the superuser'),
  ...section(
    'postgresql.bin_name',
    'reload',
    Object.fromEntries(
      ['pg_ctl', 'initdb', 'pg_controldata', 'pg_basebackup', 'postgres', 'pg_isready', 'pg_rewind'].map((tool) => [
        tool,
        [`Another name of the program ${tool}.`, { default: tool, type: 'string', check: binary, env: 'text' }],
      ]),
    ),
  ),
  ...section('postgresql.callbacks', 'reload', {
    on_start: ['Command after a start; it gets action, role and scope.', { type: 'string' }],
    on_stop: ['Command after a stop.', { type: 'string' }],
    on_restart: ['Command after a restart.', { type: 'string' }],
    on_reload: ['Command after a reload.', { type: 'string' }],
    on_role_change: ['Command after this member has become primary, or no longer is.', { type: 'string' }],
  }),
  ...section('postgresql.<method>', 'reload', {
    command: [
      'Command of a method in `create_replica_methods`.',
      { defaultText: 'the name of the method', type: 'string' },
    ],
    keep_data: ['The data directory is not emptied before.', { default: false, type: 'boolean' }],
    no_leader: ['The method also works while no member is running.', { default: false, type: 'boolean' }],
    no_params: [
      'The command gets no `--scope`, `--role`, `--datadir`, `--connstring`.',
      { default: false, type: 'boolean' },
    ],
    '<name>': ['Passed on as `--<name>=<value>`.', { type: 'string' }],
  }),
]

export const BOOTSTRAP_KEYS: readonly Key[] = section('bootstrap', 'new cluster', {
  dcs: 'The first dynamic configuration of a new cluster.',
  method: ['Bootstrap method: `initdb`, or the name of a section with a `command`.', { default: 'initdb' }],
  initdb: [
    'Options of initdb: a list or a mapping. Checksums are on without `no-data-checksums`, and logins [need a password](security.md#access-to-a-new-database) without `auth`.',
    { schema: TOOL_OPTIONS_SCHEMA, check: toolOptions },
  ],
  members: [
    'Members that must all be present and empty before a cluster is created, by name or by the host of their REST address. `matriarchctl bootstrap` creates it without the absent ones.',
    { defaultText: 'with Raft, the agents at `raft.partner_addrs`', type: 'strings' },
  ],
  post_bootstrap: ['Command that runs after bootstrap; it gets a connection string.', { type: 'string' }],
  post_init: ['Another spelling of it.', { type: 'string' }],
  pg_hba: ['Lines for pg_hba.conf, where `postgresql.pg_hba` is not set.', { default: [], type: 'strings' }],
  '<method>.command': ['Command that makes the data directory.', { type: 'string' }],
  '<method>.no_params': ['It gets no `--scope` and `--datadir`.', { default: false, type: 'boolean' }],
  '<method>.keep_existing_recovery_conf': [
    'Recovery settings that it leaves are kept.',
    { default: false, type: 'boolean' },
  ],
  '<method>.recovery_conf': ['Recovery parameters for the first start.', { type: 'mapping' }],
  '<method>.<name>': ['Passed on as `--<name>=<value>`.', { type: 'string' }],
})
