/* The rows of the settings table (key.ts) for the dynamic configuration. */
import { BACKUP_SETTINGS } from '../../cluster/settings/backup-plan.ts'
import { DEFAULT_LOCKS } from '../../cluster/settings/lock-table.ts'
import type { FileRule, Setting } from '../../cluster/settings/setting.ts'
import { POSTGRESQL_SETTINGS, ROUTING_SETTINGS, SETTINGS } from '../../cluster/settings/setting-table.ts'
import { boolean, booleanLike, type Check, INT_MAX, integerInRange, port, text } from '../validation/check.ts'
import { type Key, section } from './key.ts'
import { linesCheck, toolOptions } from './postgresql.ts'

/** 262143 is PostgreSQL's upper limit for the number of its processes (MAX_BACKENDS). */
const processCount = integerInRange(0, 262143)

/** Converts the rows from which the agent reads its cluster settings (setting-table.ts) into keys of this table. */
function settingKeys(path: string, rows: Readonly<Record<string, Setting>>): readonly Key[] {
  return Object.entries(rows).map(([name, row]) => ({
    path: `${path}.${name}`,
    meaning: row.meaning,
    change: 'reload',
    default: row.default,
    defaultText: row.otherwise,
    schema: row.schema,
    rule: row.inFile ? { check: settingCheck(name, row, row.inFile) } : null,
    env: null,
  }))
}

/** Builds the check of a value in the configuration file. The kind `boolean-or` accepts a boolean or one more word, such as `quorum`. */
function settingCheck(key: string, { parse, expected }: Setting, rule: FileRule): Check {
  switch (rule.kind) {
    case 'whole':
      return integerInRange(rule.least, Number.POSITIVE_INFINITY, rule)
    case 'boolean':
      return boolean
    case 'boolean-or':
      return booleanLike(`invalid value for ${key}`, rule.word)
    case 'text':
      return text((value) => (parse(value) === undefined ? `expected ${expected}` : null))
  }
}

/**
 * The dynamic configuration, which is in the DCS and the same for all members. In the file these keys appear only under `bootstrap.dcs`,
 * for a new cluster.
 */
export const CLUSTER_KEYS: readonly Key[] = [
  ...settingKeys('bootstrap.dcs', SETTINGS),
  ...section('bootstrap.dcs', 'reload', {
    'slots.<name>.type': [
      '`physical` or `logical`.',
      { defaultText: 'logical with `database` and `plugin`', type: 'string' },
    ],
    'slots.<name>.database': ['Database of a logical slot.', { type: 'string' }],
    'slots.<name>.plugin': ['Output plugin of a logical slot.', { type: 'string' }],
    'slots.<name>.cluster_type': ['Only in a cluster of this type: `primary`, `standby`.', { type: 'string' }],
    'slots.<name>.expendable': [
      'The agent stops retaining WAL for the slot before the disk fills, and reports the gap.',
      { defaultText: 'false', type: 'boolean' },
    ],
  }),
  ...settingKeys('bootstrap.dcs.routing', ROUTING_SETTINGS),
  ...settingKeys('bootstrap.dcs.backup', BACKUP_SETTINGS),
  ...section('bootstrap.dcs.upgrade', 'reload', {
    peer: ['`matriarchctl upgrade` writes this section: the cluster of the new version.', { type: 'string' }],
    step: ['Revision of this section.', { type: 'integer' }],
    clients: ['The active cluster: `old` or `new`.', { type: 'string' }],
    moving: ['A cutover is in progress.', { type: 'boolean' }],
    wait_ms: ['How long the cutover waits for open transactions.', { type: 'integer' }],
    force: ['The cutover terminates open transactions.', { type: 'boolean' }],
    owns_wal_writer_delay: ['The upgrade has set `wal_writer_delay`, and removes it at its end.', { type: 'boolean' }],
    routed_as: ['The name by which routers know the cluster since an earlier upgrade.', { type: 'string' }],
    slots: ['The replication slot of each database.', { type: 'mapping' }],
    of: ['In the new cluster: the one that it follows.', { type: 'string' }],
    finished: ['Rollback is no longer possible.', { schema: { type: ['boolean', 'integer'] } }],
  }),
  ...section('bootstrap.dcs.upgrade_in_place', 'reload', {
    phase: [
      '`matriarchctl upgrade in-place` and the agents write this section: how far the upgrade is.',
      { type: 'string' },
    ],
    step: ['Revision of this section.', { type: 'integer' }],
    old: ['Major version, programs and system identifier before the upgrade.', { type: 'mapping' }],
    new: ['The same after it.', { type: 'mapping' }],
    leader: ['The member that converts its data.', { type: 'string' }],
    kept: ['The replica that keeps the old data for rollback.', { type: 'string' }],
    ready: ['Replicas that do not take over while the leader converts.', { schema: { type: 'array' } }],
    adopted: ['`demote-cluster --rejoin` has taken this section over from the partner site.', { type: 'boolean' }],
    last_checkpoint: ["Timeline, position and time of the old primary's shutdown checkpoint.", { type: 'string' }],
    links: ['Digest of the list from which the replicas link their files.', { type: 'string' }],
    replicas: [
      'For each replica, whether it has linked its files or takes a whole copy, and why.',
      { type: 'mapping' },
    ],
    reason: ['Why the upgrade was aborted.', { type: 'string' }],
  }),
  ...section('bootstrap.dcs', 'reload', {
    cluster_swap: ['Written by `matriarchctl swap-clusters` while it runs.', { type: 'mapping' }],
    site_promotion: [
      'Written by `matriarchctl promote-cluster` and the agents: the `number` of the last promotion of a site, and its `kind`, which is `production`, `drill` or `unstated`.',
      { type: 'mapping' },
    ],
    former_standby_cluster: [
      'Settings of `standby_cluster` that `swap-clusters` keeps for the way back.',
      { type: 'mapping' },
    ],
  }),
  ...section('bootstrap.dcs.standby_cluster', 'reload', {
    host: 'Remote primary of a standby cluster; several hosts are separated by commas.',
    port: ['Port of the remote primary.', { check: port }],
    primary_slot_name: 'Replication slot on the remote primary.',
    create_replica_methods: ['Methods for cloning the standby leader.', { default: ['basebackup'] }],
    restore_command: 'Command that fetches WAL from the archive.',
    archive_cleanup_command: 'Command that removes WAL from the archive.',
    recovery_min_apply_delay: 'Apply delay of the standby leader.',
    rejoined: [
      'Written by `demote-cluster --rejoin` and the agents. A member that is not in this list sets its data aside and is reinitialized.',
      { schema: { type: 'array' } },
    ],
    upgraded: [
      'Written by `demote-cluster --rejoin` after a major upgrade of the partner: its `system` identifier, and the members whose old data reinitializing `replaces`.',
      { type: 'mapping' },
    ],
  }),
  ...section('bootstrap.dcs.partner_site', 'reload', {
    host: 'PostgreSQL hosts of the other site, separated by commas. A returning site stays closed if they were promoted.',
    port: ['Their port, or one for each host.', { default: 5432, schema: { type: ['integer', 'string'] } }],
    primary_slot_name: 'Replication slot there, through which this site streams when it returns as a standby.',
    keep_open: [
      'With `true`, this site takes writes even if its partner was promoted, which risks split-brain. `status` warns while it is set, and `demote-cluster --rejoin` removes it.',
      { default: false, type: 'boolean' },
    ],
    expect_backups: [
      'With `true`, `status` warns while this site is production without backups; with `false` it says nothing. `promote-cluster` and `swap-clusters` set it to `true` if it is unset.',
      { type: 'boolean' },
    ],
  }),
  ...settingKeys('bootstrap.dcs.postgresql', POSTGRESQL_SETTINGS),
  ...section('bootstrap.dcs.postgresql', 'reload', {
    size_memory: ['As in the file, for all members.', { default: false, type: 'boolean' }],
    use_pg_rewind: ['As in the file, for all members.', { default: false }],
    pg_hba: ['As in the file, for all members.', { check: linesCheck }],
    pg_ident: ['As in the file, for all members.', { check: linesCheck }],
    pg_hosts: ['As in the file, for all members.', { check: linesCheck }],
    basebackup: ['As in the file, for all members.', { check: toolOptions }],
    rewind: ['As in the file, for all members.', { check: toolOptions }],
    pg_ctl_timeout: ['As in the file, for all members.', { default: 60, check: integerInRange(0) }],
    parameters: 'Parameters of PostgreSQL, for all members.',
  }),
  ...section('bootstrap.dcs.postgresql.parameters', 'PostgreSQL', {
    wal_level: [
      'What is written to the WAL.',
      { default: 'hot_standby', schema: { examples: ['replica', 'logical'] } },
    ],
    hot_standby: ['Standbys answer queries; always on.', { default: 'on', type: 'boolean' }],
    max_connections: ['Maximum concurrent connections.', { default: 100, check: integerInRange(1, 262143) }],
    max_wal_senders: ['Maximum WAL sender processes.', { default: 10, check: processCount }],
    wal_keep_segments: [
      'WAL files that are kept, before PostgreSQL 13.',
      { default: 8, change: 'reload', schema: { type: 'integer', minimum: 1 } },
    ],
    wal_keep_size: [
      'WAL that is kept, from PostgreSQL 13 on; at least 16MB.',
      { default: '128MB', change: 'reload', type: 'string' },
    ],
    max_prepared_transactions: ['Maximum prepared transactions.', { default: 0, check: processCount }],
    max_locks_per_transaction: [
      'Lock table size per transaction. PostgreSQL 19 needs twice the value for the same number of locks, so a new cluster on 19 gets 128 in its dynamic configuration.',
      { default: DEFAULT_LOCKS, check: integerInRange(10, INT_MAX) },
    ],
    track_commit_timestamp: ['Records commit timestamps.', { default: 'off', type: 'boolean' }],
    max_replication_slots: ['Maximum replication slots.', { default: 10, check: processCount }],
    max_worker_processes: ['Maximum background workers.', { default: 8, check: processCount }],
    wal_log_hints: ['Hint bits are written to the WAL, as pg_rewind needs it.', { default: 'on', type: 'boolean' }],
  }),
]
