import { BACKUP_SETTINGS } from '../../cluster/backup-plan.ts'
import type { JsonObject } from '../../cluster/json.ts'
import type { Setting } from '../../cluster/setting.ts'
import { POSTGRESQL_SETTINGS, ROUTING_SETTINGS, SETTINGS } from '../../cluster/setting-table.ts'
import { ENFORCED_PARAMETERS, enforcedDefault } from '../enforced-parameters.ts'
import { type Key, section } from './key.ts'

const BOOLEAN = { type: 'boolean' } as const
const PARAMETERS: Readonly<Record<string, readonly [meaning: string, schema: JsonObject]>> = {
  wal_level: ['What is written to the WAL.', { examples: ['replica', 'logical'] }],
  hot_standby: ['Standbys answer queries; always on.', BOOLEAN],
  max_connections: ['Maximum concurrent connections.', {}],
  max_wal_senders: ['Maximum WAL sender processes.', {}],
  wal_keep_segments: ['WAL files that are kept, before PostgreSQL 13.', { type: 'integer', minimum: 1 }],
  wal_keep_size: ['WAL that is kept, from PostgreSQL 13 on; at least 16MB.', { type: 'string' }],
  max_prepared_transactions: ['Maximum prepared transactions.', {}],
  max_locks_per_transaction: ['Lock table size per transaction.', {}],
  track_commit_timestamp: ['Records commit timestamps.', BOOLEAN],
  max_replication_slots: ['Maximum replication slots.', {}],
  max_worker_processes: ['Maximum background workers.', {}],
  wal_log_hints: ['Hint bits are written to the WAL, as pg_rewind needs it.', BOOLEAN],
}

const NOT_RESTARTED = ['wal_keep_segments', 'wal_keep_size']

function settingKeys(path: string, rows: Readonly<Record<string, Setting>>): readonly Key[] {
  return Object.entries(rows).map(([name, { meaning, default: value, otherwise, schema }]) => ({
    path: `${path}.${name}`,
    meaning,
    change: 'reload',
    default: value,
    otherwise,
    schema,
  }))
}

/**
 * The dynamic configuration: in the store, the same for all members. In the file these keys stand only under
 * `bootstrap.dcs`, for a new cluster.
 */
export const CLUSTER_KEYS: readonly Key[] = [
  ...settingKeys('bootstrap.dcs', SETTINGS),
  ...section('bootstrap.dcs', 'reload', {
    'slots.<name>.type': [
      '`physical` or `logical`.',
      { otherwise: 'logical with `database` and `plugin`', type: 'string' },
    ],
    'slots.<name>.database': ['Database of a logical slot.', { type: 'string' }],
    'slots.<name>.plugin': ['Output plugin of a logical slot.', { type: 'string' }],
    'slots.<name>.cluster_type': ['Only in a cluster of this type: `primary`, `standby`.', { type: 'string' }],
    'slots.<name>.expendable': [
      'The agent gives the slot up before its WAL fills the disk, and reports the gap.',
      { otherwise: 'false', type: 'boolean' },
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
    reason: ['Why the upgrade was aborted.', { type: 'string' }],
  }),
  ...section('bootstrap.dcs', 'reload', {
    cluster_swap: ['Written by `matriarchctl swap-clusters` while it runs.', { type: 'mapping' }],
    former_standby_cluster: [
      'Settings of `standby_cluster` that `swap-clusters` keeps for the way back.',
      { type: 'mapping' },
    ],
  }),
  ...section('bootstrap.dcs.standby_cluster', 'reload', {
    host: 'Remote primary of a standby cluster; several hosts are separated by commas.',
    port: 'Port of the remote primary.',
    primary_slot_name: 'Replication slot on the remote primary.',
    create_replica_methods: ['Methods for cloning the standby leader.', { default: ['basebackup'] }],
    restore_command: 'Command that fetches WAL from the archive.',
    archive_cleanup_command: 'Command that removes WAL from the archive.',
    recovery_min_apply_delay: 'Apply delay of the standby leader.',
  }),
  ...settingKeys('bootstrap.dcs.postgresql', POSTGRESQL_SETTINGS),
  ...section('bootstrap.dcs.postgresql', 'reload', {
    use_pg_rewind: ['As in the file, for all members.', { default: false }],
    pg_hba: 'As in the file, for all members.',
    pg_ident: 'As in the file, for all members.',
    pg_hosts: 'As in the file, for all members.',
    basebackup: 'As in the file, for all members.',
    rewind: 'As in the file, for all members.',
    pg_ctl_timeout: ['As in the file, for all members.', { default: 60 }],
    parameters: 'Parameters of PostgreSQL, for all members.',
  }),
  ...section(
    'bootstrap.dcs.postgresql.parameters',
    'PostgreSQL',
    Object.fromEntries(
      ENFORCED_PARAMETERS.flatMap((name) => {
        const told = PARAMETERS[name]
        if (!told) return []
        const [meaning, schema] = told
        const change = NOT_RESTARTED.includes(name) ? 'reload' : 'PostgreSQL'
        return [[name, [meaning, { default: enforcedDefault(name), change, schema }]] as const]
      }),
    ),
  ),
]
