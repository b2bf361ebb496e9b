import { SCHEDULE_FORMS } from '../../cluster/backup-plan.ts'
import type { JsonObject } from '../../cluster/json.ts'
import { CROSS_SITE_MODES } from '../../cluster/sites.ts'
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

/**
 * The dynamic configuration: in the store, the same for all members. In the file these keys stand only under
 * `bootstrap.dcs`, for a new cluster.
 */
export const CLUSTER_KEYS: readonly Key[] = [
  ...section('bootstrap.dcs', 'reload', {
    ttl: ['Leader lease, in seconds: at least 20, or 5 with the lease guard.', { default: 30 }],
    loop_wait: ['Maximum interval between HA cycles, in seconds.', { default: 10 }],
    retry_timeout: ['Timeout of DCS and PostgreSQL operations, including retries, in seconds.', { default: 10 }],
    maximum_lag_on_failover: ['Maximum replication lag of a failover candidate, in bytes.', { default: 1_048_576 }],
    maximum_lag_on_syncnode: [
      'Replication lag, in bytes, above which a synchronous standby is replaced; 0 or less: never.',
      { default: -1 },
    ],
    max_timelines_history: ['Timeline history entries kept in the DCS; 0: all.', { default: 0, type: 'integer' }],
    check_timeline: ['A replica on an older timeline does not become primary.', { default: false, type: 'boolean' }],
    primary_start_timeout: [
      'Seconds that a crashed primary may take to start before another takes over.',
      { default: 300 },
    ],
    master_start_timeout: ['Older spelling of it.', { type: 'integer' }],
    primary_stall_timeout: [
      'Seconds that a running primary may make no progress before it fails over; at least 20, or 0 to only report. Default: the greater of `ttl` and 20, or of `ttl` and an explicit `primary_start_timeout`.',
      { type: 'integer' },
    ],
    primary_stop_timeout: [
      'Seconds that a primary may take to stop, in synchronous mode; then it is killed; 0: as long as it makes progress.',
      { default: 0 },
    ],
    master_stop_timeout: ['Older spelling of it.', { type: 'integer' }],
    primary_race_backoff: [
      'Seconds that replicas delay the leader race while WAL still arrives.',
      { default: 0, type: 'integer' },
    ],
    synchronous_mode: [
      'Synchronous replication: `on` waits for chosen standbys, `quorum` for any `synchronous_node_count`.',
      { default: false },
    ],
    synchronous_mode_strict: ['Commits block while no synchronous standby is available.', { default: false }],
    synchronous_node_count: ['Number of synchronous standbys.', { default: 1 }],
    synchronous_cross_site: [`The sites of synchronous standbys: ${CROSS_SITE_MODES.join(', ')}.`, { default: 'any' }],
    failsafe_mode: [
      'During a DCS outage the primary keeps running while all members consent.',
      { default: false, type: 'boolean' },
    ],
    fast_failover: [
      'The replicas replace a lost primary after `fast_failover_timeout` instead of `ttl`.',
      { default: false, schema: { type: 'boolean' } },
    ],
    fast_failover_timeout: [
      'Seconds without a heartbeat after which the replicas revoke the leader key, from 1 to 10.',
      { default: 1.5, schema: { type: 'number' } },
    ],
    pause: ['Maintenance mode, without automatic failover: `matriarchctl pause`.', { default: false, type: 'boolean' }],
    member_slots_ttl: ['Slot retention for an absent member; seconds, or with a unit.', { default: '30min' }],
    slots: [
      'Replication slots that are kept through a failover: name to attributes.',
      { default: {}, type: 'mapping' },
    ],
    permanent_slots: ['Another spelling of it.', { type: 'mapping' }],
    permanent_replication_slots: ['Another spelling of it.', { type: 'mapping' }],
    'slots.<name>.type': [
      '`physical` or `logical`.',
      { otherwise: 'logical with `database` and `plugin`', type: 'string' },
    ],
    'slots.<name>.database': ['Database of a logical slot.', { type: 'string' }],
    'slots.<name>.plugin': ['Output plugin of a logical slot.', { type: 'string' }],
    'slots.<name>.cluster_type': ['Only in a cluster of this type: `primary`, `standby`.', { type: 'string' }],
    acknowledged_slot_gaps: ['Slot name to the LSN of a gap that is accepted.', { default: {}, type: 'mapping' }],
    manage_synchronized_standby_slots: [
      'In synchronous mode `synchronized_standby_slots` names the synchronous standbys; PostgreSQL 17+.',
      { default: false, type: 'boolean' },
    ],
    ignore_slots: [
      'Slots that are left alone: a list of mappings with `name`, `type`, `database`, `plugin`.',
      { default: [], schema: { type: 'array', items: { type: 'object' } } },
    ],
  }),
  ...section('bootstrap.dcs.routing', 'reload', {
    hold_limit: [
      'Seconds that a primary waits before a planned stop until poolers with `matriarch router` hold their clients.',
      { schema: { type: 'number' }, default: 5 },
    ],
    max_lag: [
      'Maximum replication lag of a standby that serves readers, such as `10MB`.',
      { schema: { type: ['integer', 'string'] }, default: '10MB' },
    ],
    required: [
      'Routers that must hold their clients before a switchover or primary restart.',
      { default: [], schema: { type: 'array', items: { type: 'string' } } },
    ],
  }),
  ...section('bootstrap.dcs.backup', 'reload', {
    tool: ['Backup tool: `pgbackrest` or `wal-g`.', { default: 'pgbackrest', type: 'string' }],
    command: [
      'Starts the tool, which has its own file for the repository.',
      { otherwise: 'the name of the tool', type: 'string' },
    ],
    keep_full: [
      'WAL-G retention: full backups to keep. Without this and `keep_days` nothing is deleted.',
      { type: 'integer' },
    ],
    keep_days: ['WAL-G retention: PITR window in days.', { type: 'integer' }],
    stanza: ['Name of the cluster in the repository of pgBackRest.', { otherwise: '`scope`', type: 'string' }],
    repository: [
      'Number of the pgBackRest repository that gets the backups.',
      { otherwise: 'the lowest', type: 'integer' },
    ],
    external: [
      'A job of yours makes the scheduled backups; the agents only monitor and test them.',
      { default: false, type: 'boolean' },
    ],
    full: [`When a full backup is due: ${SCHEDULE_FORMS}.`, { default: 'sunday 02:00', type: 'string' }],
    incremental: ['Schedule of incremental backups; unset: none.', { type: 'string' }],
    test_restore: ['Schedule of restore tests on a replica; unset: none.', { type: 'string' }],
  }),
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
  ...section('bootstrap.dcs.postgresql', 'reload', {
    use_slots: ['Standbys have replication slots.', { default: true }],
    use_pg_rewind: ['As in the file, for all members.', { default: false }],
    pg_hba: 'As in the file, for all members.',
    pg_ident: 'As in the file, for all members.',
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
