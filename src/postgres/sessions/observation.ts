/*
 * The status query of the HA cycle, and the parsing of its one row into an `Observation`: the role, the WAL positions, the WAL senders and receiver,
 * the slots, the archiver, and what sessions wait for.
 */

import type { Instant } from '../../cluster/time.ts'
import type { ArchiveAttempt, ArchiverFacts } from '../../cluster/wal/archiving.ts'
import { DISCARDS_WAL } from '../../cluster/wal/archiving.ts'
import { type Lsn, maxLsn, parseLsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { parseTimeline, UNKNOWN_TIMELINE } from '../../cluster/wal/timeline.ts'
import type { Observation, OpenTransaction, ServerActivity, SlotFact, WalSender } from '../../ports/postgres-sql.ts'
import { ownAddresses } from '../../system/own-addresses.ts'
import { parseConninfo } from '../connection/conninfo.ts'
import type { SqlRow } from '../connection/sql.ts'
import { NOT_THE_SERVERS_SLOT } from '../former-primary/conflict-slot.ts'
import type { ServerVersion } from '../version.ts'
import { isWriteLimit, writeLimitQuery } from './write-refusal.ts'

const DEFAULT_SEGMENT_BYTES = 16 * 1024 * 1024
/** The OID of the catalog `pg_database`, with which the query gets the name of a slot's database without a join. */
const PG_DATABASE_OID = 1262

/** The REST API's timestamp format: ISO 8601 with a blank, microseconds and the offset. */
const TIMESTAMP_FORMAT = `'YYYY-MM-DD HH24:MI:SS.USTZH:TZM'`

/** Before PostgreSQL 14, processes report their wait events only with `track_activities`. */
const TRACKED_WAIT = `CASE WHEN pg_catalog.current_setting('track_activities')::bool THEN wait_event ELSE 'untracked' END`

/**
 * How far the status query may use system catalogs, which another session can lock. `read` includes the few facts that only `pg_database` and
 * `pg_db_role_setting` have. `cache` leaves those out, and uses only the session's catalog cache. `avoid` also leaves out the roles of the WAL
 * senders, because a role that the session has not seen yet is read from `pg_authid`.
 */
export type CatalogUse = 'read' | 'cache' | 'avoid'

/**
 * The status query, which the agent sends to its server in every cycle.
 * Positions come as text, lists as JSON, so that no number can lose digits on the way.
 *
 * It calls the functions behind the statistics views, because those views join catalogs that VACUUM FULL or REINDEX can lock. Names come from the
 * session's cache. The sessions are listed once, because with hundreds of them that is most of the query's cost.
 */
export function observationQuery(version: ServerVersion, catalogs: CatalogUse = 'read'): string {
  const ifCatalogsAreRead = (expression: string): string => (catalogs === 'read' ? expression : 'NULL')
  // Chooses `expression` from the server version `first` on, and `otherwise` for older servers.
  const since = (first: ServerVersion, expression: string, otherwise: string): string =>
    version >= first ? expression : otherwise
  return `
WITH activity AS (SELECT pid, backend_type, usesysid, application_name, client_addr, query_start, wait_event_type, wait_event
  FROM pg_catalog.pg_stat_get_activity(NULL))
SELECT r.in_recovery,
  CASE WHEN NOT r.in_recovery THEN pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_insert_lsn()) END AS wal_file,
  CASE WHEN r.in_recovery THEN '0/0' ELSE pg_catalog.pg_current_wal_flush_lsn()::text END AS primary_lsn,
  CASE WHEN r.in_recovery THEN '0/0' ELSE pg_catalog.pg_current_wal_insert_lsn()::text END AS insert_lsn,
  pg_catalog.pg_last_wal_receive_lsn()::text AS received_lsn,
  pg_catalog.pg_last_wal_replay_lsn()::text AS replayed_lsn,
  pg_catalog.to_char(pg_catalog.pg_last_xact_replay_timestamp(), ${TIMESTAMP_FORMAT}) AS replayed_at,
  CASE WHEN r.in_recovery THEN pg_catalog.pg_is_wal_replay_paused() ELSE false END AS replay_paused,
  r.in_recovery AND EXISTS (SELECT FROM activity WHERE wait_event = 'RecoveryApplyDelay') AS replay_delayed,
  pg_catalog.to_char(pg_catalog.pg_postmaster_start_time(), ${TIMESTAMP_FORMAT}) AS started_at,
  w.status AS receiver_status, w.slot_name::text AS receiver_slot,
  CASE WHEN w.receive_start_lsn <= pg_catalog.pg_last_wal_replay_lsn() THEN w.received_tli END AS receiver_timeline,
  w.latest_end_lsn::text AS receiver_latest_end, w.conninfo AS receiver_conninfo,
  ${since(130000, 'w.written_lsn::text', 'NULL::text')} AS written_lsn,
  pg_catalog.current_setting('synchronous_standby_names') AS synchronous_standby_names,
  pg_catalog.current_setting('synchronous_commit') AS synchronous_commit,
  pg_catalog.current_setting('restore_command') AS restore_command,
  pg_catalog.current_setting('primary_conninfo') AS primary_conninfo,
  pg_catalog.pg_conf_load_time()::text AS configuration_loaded_at,
  (SELECT pg_catalog.json_build_object(
    'is_on', (m.mode = 'always' OR (m.mode = 'on' AND NOT r.in_recovery)) AND NOT ${DISCARDS_WAL},
    'archived_count', archived_count, 'archived_file', last_archived_wal,
    'archived_at', pg_catalog.date_part('epoch', last_archived_time),
    'failed_file', last_failed_wal, 'failed_at', pg_catalog.date_part('epoch', last_failed_time),
    'segment_bytes', pg_catalog.pg_size_bytes(pg_catalog.current_setting('wal_segment_size')))
    FROM pg_catalog.pg_stat_archiver, pg_catalog.current_setting('archive_mode') m(mode)) AS archiver,
  CASE WHEN NOT r.in_recovery THEN ${ifCatalogsAreRead(writeLimitQuery(version))} END AS write_limit,
  clients.*, others.*, pg_catalog.date_part('epoch', pg_catalog.clock_timestamp()) AS server_time,
  (SELECT pg_catalog.txid_snapshot_xmax(s) - (SELECT pg_catalog.count(*) FROM pg_catalog.txid_snapshot_xip(s))
    FROM pg_catalog.txid_current_snapshot() s)::text AS ended_xids,
  ${since(150000, ifCatalogsAreRead('(SELECT pg_catalog.sum(pg_catalog.pg_stat_get_db_sessions(oid)) FROM pg_catalog.pg_database)'), 'NULL')}::text AS sessions,
  ${since(150000, ifCatalogsAreRead('(SELECT pg_catalog.sum(checksum_failures) FROM pg_catalog.pg_stat_database)'), 'NULL')}::text AS checksum_failures,
  (SELECT coalesce(pg_catalog.json_agg(s), '[]'::json) FROM (
    SELECT pid, application_name, ${catalogs === 'avoid' ? 'NULL' : 'pg_catalog.pg_get_userbyid(usesysid)'} AS user_name, client_addr, w.state, sync_state,
      (SELECT pg_catalog.min(slot_name::text) FROM pg_catalog.pg_get_replication_slots() WHERE active_pid = pid) AS slot_name,
      reply_time, sync_priority, write_lsn::text AS write_lsn, flush_lsn::text AS flush_lsn, replay_lsn::text AS replay_lsn
    FROM pg_catalog.pg_stat_get_wal_senders() w JOIN activity a USING (pid)) s) AS wal_senders,
  (SELECT coalesce(pg_catalog.json_agg(s), '[]'::json) FROM (
    SELECT slot_name::text AS name, slot_type AS type, plugin::text AS plugin, active,
      (pg_catalog.pg_identify_object_as_address(${PG_DATABASE_OID}, datoid, 0)).object_names[1] AS database,
      restart_lsn::text AS restart_lsn, confirmed_flush_lsn::text AS confirmed_flush_lsn,
      xmin::text AS xmin, catalog_xmin::text AS catalog_xmin,
      ${since(130000, 'wal_status', 'NULL::text')} AS wal_status,
      ${since(170000, 'failover', 'false')} AS failover, ${since(170000, 'synced', 'false')} AS synced
    FROM pg_catalog.pg_get_replication_slots() WHERE NOT temporary AND ${NOT_THE_SERVERS_SLOT}) s) AS slots
FROM (SELECT pg_catalog.pg_is_in_recovery() AS in_recovery) r, pg_catalog.pg_stat_get_wal_receiver() w,
  (SELECT pg_catalog.max(pg_catalog.lower(wait_event)) FILTER (
      WHERE pg_catalog.lower(wait_event) IN ('syncrep', 'walsync', 'walwrite', 'walwritelock')) AS commits_wait_for,
    pg_catalog.date_part('epoch', pg_catalog.max(query_start) FILTER (WHERE wait_event = 'SyncRep' AND wait_event_type = 'IPC')) AS newest_waiting_commit,
    pg_catalog.json_object_agg(pg_catalog.host(client_addr), pg_catalog.date_part('epoch', query_start) ORDER BY query_start NULLS FIRST)
      FILTER (WHERE wait_event = 'SyncRep' AND wait_event_type = 'IPC' AND NOT client_addr << '127.0.0.0/8') AS waiting_commits,
    pg_catalog.bool_or(wait_event_type = 'IO') AS waits_for_io,
    pg_catalog.bool_or(wait_event = 'relation') AS waits_for_relation,
    (pg_catalog.max(query_start) FILTER (WHERE application_name NOT LIKE 'Patroni%'))::text AS last_statement_at,
    pg_catalog.current_setting('max_connections')::int - pg_catalog.current_setting('superuser_reserved_connections')::int
      - ${since(160000, "pg_catalog.current_setting('reserved_connections')::int", '0')} - pg_catalog.count(*)::int AS free_connections
    FROM activity WHERE backend_type = 'client backend') clients,
  (SELECT pg_catalog.max(wait_event) FILTER (WHERE backend_type = 'startup') AS startup_wait,
    pg_catalog.max(${since(140000, 'wait_event', TRACKED_WAIT)}) FILTER (WHERE backend_type = 'checkpointer') AS checkpointer_wait,
    pg_catalog.max(pid) FILTER (WHERE backend_type = 'checkpointer') AS checkpointer_pid
    FROM activity) others`
}

/** The oldest open transactions of clients. The server's own processes have no client port. */
export const OPEN_TRANSACTIONS = `SELECT pid, pg_catalog.pg_get_userbyid(usesysid)::text AS user_name, application_name, state,
    (1000 * extract(epoch FROM pg_catalog.clock_timestamp() - xact_start))::bigint::text AS age_ms
  FROM pg_catalog.pg_stat_get_activity(NULL)
  WHERE xact_start IS NOT NULL AND client_port IS NOT NULL AND pid <> pg_catalog.pg_backend_pid()
  ORDER BY xact_start LIMIT 10`

export function readTransaction(row: SqlRow): OpenTransaction {
  return {
    pid: Number(row['pid']),
    user: text(row['user_name']) ?? '',
    application: text(row['application_name']) ?? '',
    state: text(row['state']) ?? '',
    ageMs: Math.max(0, Number(row['age_ms'])),
  }
}

/**
 * The sessions and transactions that the agent itself has caused. They are subtracted from the server's counters, so that only clients count as
 * activity.
 */
export interface OwnActivity {
  readonly sessions: number
  readonly transactions: number
}

/** @returns `null` where the row is not what `observationQuery` asks for */
export function readObservation(row: SqlRow, at: Instant, own: OwnActivity): Observation | null {
  if (typeof row['in_recovery'] !== 'boolean' || !Array.isArray(row['wal_senders']) || !Array.isArray(row['slots']))
    return null
  const receiverStatus = text(row['receiver_status'])
  return {
    at,
    inRecovery: row['in_recovery'],
    // The name of the current WAL file shows a promotion at once, whereas the control file waits for a checkpoint.
    timeline: parseTimeline(Number.parseInt(text(row['wal_file'])?.slice(0, 8) ?? '', 16)) ?? UNKNOWN_TIMELINE,
    primaryLsn: position(row['primary_lsn']) ?? ZERO_LSN,
    insertLsn: position(row['insert_lsn']) ?? ZERO_LSN,
    // `received_lsn` is what the WAL receiver has flushed. From PostgreSQL 13 on, `written_lsn` also shows what it has written but not yet flushed.
    receivedLsn: maxLsn(position(row['received_lsn']), position(row['written_lsn'])),
    replayedLsn: position(row['replayed_lsn']) ?? ZERO_LSN,
    replayedAt: text(row['replayed_at']),
    replayPaused: row['replay_paused'] === true,
    ...(row['replay_delayed'] === true ? { replayDelayed: true } : {}),
    postmasterStartTime: text(row['started_at']) ?? '',
    walReceiver:
      receiverStatus === null
        ? null
        : {
            status: receiverStatus,
            slotName: text(row['receiver_slot']),
            // Until the WAL receiver has received something, its timeline is only the one that it asked for, so none is reported. A standby is also
            // not yet on the receiver's timeline while the stream begins beyond its replay position. The query checks that case: see `fork-gap.ts`.
            timeline: row['receiver_latest_end'] === null ? null : parseTimeline(row['receiver_timeline']),
            latestEndLsn: position(row['receiver_latest_end']),
            conninfo: text(row['receiver_conninfo']),
            sender: senderOf(text(row['receiver_conninfo'])),
          },
    configuredSender: senderOf(text(row['primary_conninfo'])),
    walSenders: row['wal_senders'].map((one) => walSender(one as SqlRow)),
    slots: row['slots'].map((one) => slotFact(one as SqlRow)),
    commitsWaitFor: waitOf(text(row['commits_wait_for'])),
    activity: activity(row, own),
    ...(isWriteLimit(row['write_limit']) ? { writeLimit: row['write_limit'] } : {}),
    ...(Number(row['checksum_failures']) > 0 ? { checksumFailures: Number(row['checksum_failures']) } : {}),
    synchronousStandbyNames: text(row['synchronous_standby_names']) ?? '',
    synchronousCommit: text(row['synchronous_commit']) ?? 'on',
    hasRestoreCommand: (text(row['restore_command']) ?? '') !== '',
    archiver: archiver(row['archiver']),
    configurationLoadedAt: text(row['configuration_loaded_at']),
  }
}

/** @param waiting for each client address, when its newest statement began whose commit waits */
function newestRemoteCommit(waiting: unknown): number | null {
  if (!waiting) return null
  const own = ownAddresses()
  return (
    Math.max(0, ...Object.entries(waiting).map(([address, at]) => (own.includes(address) ? 0 : Number(at)))) || null
  )
}

function activity(row: SqlRow, own: OwnActivity): ServerActivity {
  const minusOwn = (count: unknown, ours: number): string =>
    typeof count === 'string' ? `${Number(count) - ours}` : ''
  return {
    freeConnections: Number(row['free_connections']),
    ...(row['waits_for_relation'] === true && { waitsForRelation: true }),
    waitsForIo: row['waits_for_io'] === true,
    startupWait: text(row['startup_wait']),
    checkpointerPid: Number(row['checkpointer_pid']) || null,
    checkpointerWait: text(row['checkpointer_wait']),
    serverTime: Number(row['server_time']),
    newestWaitingCommit: Number(row['newest_waiting_commit']) || null,
    newestRemoteCommit: newestRemoteCommit(row['waiting_commits']),
    endedXids: minusOwn(row['ended_xids'], own.transactions),
    // An opaque value that changes when a client runs a statement or opens a session.
    clientMark: `${text(row['last_statement_at'])} ${minusOwn(row['sessions'], own.sessions)}`,
  }
}

function archiver(value: unknown): ArchiverFacts | null {
  if (typeof value !== 'object' || value === null) return null
  const row = value as SqlRow
  const attempt = (name: string): ArchiveAttempt | null => {
    const file = text(row[`${name}_file`])
    const at = row[`${name}_at`]
    return file !== null && typeof at === 'number' ? { file, atMs: at * 1000 } : null
  }
  return {
    isOn: row['is_on'] === true,
    archivedCount: Number(row['archived_count'] ?? 0),
    lastArchived: attempt('archived'),
    lastFailed: attempt('failed'),
    segmentBytes: Number(row['segment_bytes']) || DEFAULT_SEGMENT_BYTES,
  }
}

/**
 * Says what commits wait for. A commit that waits for a standby has already been flushed to the local disk. So if some sessions wait for the disk
 * and others for a standby, the disk is the cause. The query's max() picks the disk's wait event, because it sorts after `syncrep`.
 */
function waitOf(event: string | null): 'disk' | 'standby' | null {
  return event === null ? null : event === 'syncrep' ? 'standby' : 'disk'
}

/** The host and port that a connection string names; `null`: it names no host. */
function senderOf(conninfo: string | null): { readonly host: string; readonly port: string } | null {
  const { host, port = '5432' } = (conninfo === null ? null : parseConninfo(conninfo)) ?? {}
  return host ? { host, port } : null
}

function walSender(row: SqlRow): WalSender {
  return {
    pid: Number(row['pid']),
    applicationName: text(row['application_name']) ?? '',
    userName: text(row['user_name']),
    clientAddr: text(row['client_addr']),
    slotName: text(row['slot_name']),
    state: text(row['state']) ?? '',
    syncState: text(row['sync_state']) ?? '',
    syncPriority: Number(row['sync_priority'] ?? 0),
    repliedAt: text(row['reply_time']),
    writeLsn: position(row['write_lsn']),
    flushLsn: position(row['flush_lsn']),
    replayLsn: position(row['replay_lsn']),
  }
}

function slotFact(row: SqlRow): SlotFact {
  return {
    name: text(row['name']) ?? '',
    type: row['type'] === 'logical' ? 'logical' : 'physical',
    database: text(row['database']),
    plugin: text(row['plugin']),
    active: row['active'] === true,
    restartLsn: position(row['restart_lsn']),
    confirmedFlushLsn: position(row['confirmed_flush_lsn']),
    xmin: text(row['xmin']),
    catalogXmin: text(row['catalog_xmin']),
    failover: row['failover'] === true,
    synced: row['synced'] === true,
    walStatus: text(row['wal_status']),
  }
}

function text(value: unknown): string | null {
  return typeof value === 'string' ? value : null
}

function position(value: unknown): Lsn | null {
  return parseLsn(value)
}
