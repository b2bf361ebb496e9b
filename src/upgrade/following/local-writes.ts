import { quoteLiteral } from '../../cluster/text/sql.ts'
import type { Slots } from '../core/record.ts'
import { NO_TIMEOUTS_OR_SAMPLING, queryColumn, type Rows, type Server, ServerRefused, versionOf } from '../server.ts'
import { closedPosition, SIDE_COMMENT, storedLsnSql, storeInSideComment, UPGRADE_ROLE } from './side.ts'

// During a major upgrade by logical replication, one of the two clusters is closed to clients. A superuser can still write to it, and no
// subscription carries such a local write to the other cluster. The slots that are kept for a rollback reveal it, because its transaction has no
// replication origin. The writes are recorded (`storeInSideComment`) in a JSON comment in that cluster's catalog (`SIDE_COMMENT`).

/** Maps each table, as `database: table`, to the LSN of its last local commit. */
type Writes = Readonly<Record<string, string>>

const TABLES_MAX = 20
/** A slot allows one reader at a time, so the agent and `matriarchctl` take turns. */
const TAKE_READER_LOCK = `${NO_TIMEOUTS_OR_SAMPLING}; SET LOCAL statement_timeout = '10min'; SET LOCAL lock_timeout = '5min'; SET LOCAL jit = off;
  SELECT pg_catalog.pg_advisory_xact_lock(5527, 2)`
const SLOT_IN_USE = '55006'
/** These errors mean that the session was refused, was ended, or did not get its turn. A later attempt can succeed. */
const TRANSIENT_ERRORS = /^(08|28|53300|55P03|57P)/
const RECORDED_WRITES = `coalesce(${SIDE_COMMENT}::jsonb->'local_writes', '{}')`

/**
 * Advances the slots of a cluster that is closed to clients past all its WAL so far, because what the other cluster has sent must not be sent back.
 * Any writes in that WAL that did not come from the other cluster are recorded first. It does nothing if the cluster is open, or is no longer at this
 * `step` of the upgrade.
 * @throws {ServerRefused}
 */
export async function skipOwnWal(server: Server, slots: Slots, step: number): Promise<void> {
  const position = await closedPosition(server, step)
  if (position === null) return
  for (const [database, slot] of await slotsBehind(server, slots, position)) {
    const writes = await decodeLocalWrites(server, database, slot, position)
    if (writes === null) continue
    if (Object.keys(writes).length > 0)
      await storeInSideComment(
        server,
        'local_writes',
        `(SELECT jsonb_object_agg(key, value) FROM (SELECT * FROM jsonb_each_text(${RECORDED_WRITES} || ${quoteLiteral(JSON.stringify(writes))}::jsonb)
          ORDER BY value::pg_lsn DESC LIMIT ${TABLES_MAX}) AS latest)`,
      )
    await queryUnderReaderLock(
      server,
      database,
      `SELECT pg_catalog.pg_replication_slot_advance(slot_name, '${position}') FROM pg_catalog.pg_replication_slots
       WHERE slot_name = '${slot}' AND NOT active AND confirmed_flush_lsn < '${position}'`,
    )
  }
}

/**
 * Returns the tables that were written to directly on this cluster while it was closed to clients, since both clusters were last found equal. It
 * changes nothing.
 * @param slots empty for the cluster that serves the clients
 * @throws {ServerRefused}
 */
export async function localWrites(server: Server, slots: Slots, step: number): Promise<readonly string[]> {
  const tables: string[] = []
  const position = await closedPosition(server, step)
  if (position !== null)
    for (const [database, slot] of await slotsBehind(server, slots, position))
      tables.push(...Object.keys((await decodeLocalWrites(server, database, slot, position)) ?? {}))
  // The recorded writes are read last, because the agent may have advanced a slot in the meantime.
  const sql = `SELECT key FROM jsonb_each_text(${RECORDED_WRITES}) WHERE value::pg_lsn > ${storedLsnSql('verified_lsn')}`
  const recorded = await queryColumn(server, sql)
  return [...new Set([...tables, ...recorded])].sort()
}

/**
 * Records that the clusters were found equal, so that local writes up to the LSN `position` are no longer reported.
 * @throws {ServerRefused}
 */
export async function clearLocalWrites(server: Server, position: string): Promise<void> {
  await storeInSideComment(server, 'verified_lsn', quoteLiteral(position))
}

/** The databases and their slots that have not been confirmed up to the LSN `position`. */
async function slotsBehind(
  server: Server,
  slots: Slots,
  position: string,
): Promise<readonly (readonly [string, string])[]> {
  const sql = `SELECT slot_name FROM pg_catalog.pg_replication_slots WHERE confirmed_flush_lsn < '${position}'`
  const behind = await queryColumn(server, sql)
  return Object.entries(slots).filter(([, slot]) => behind.includes(slot))
}

/**
 * Peeks at the slot's changes up to `position`, and returns the tables of the transactions without a replication origin.
 * @returns `null` if the other cluster still reads the slot
 */
async function decodeLocalWrites(
  server: Server,
  database: string,
  slot: string,
  position: string,
): Promise<Writes | null> {
  // From PostgreSQL 16 on, pgoutput can leave out replicated transactions by itself. The query below filters them in any version.
  const onlyLocal = (await versionOf(server)) < 160_000 ? '' : `, 'origin', 'none'`
  // O, C, I, U, D and T are pgoutput's messages Origin, Commit, Insert, Update, Delete and Truncate. Commits before `closed_lsn` are ignored,
  // because a restart can set a slot back to an LSN at which this cluster still served clients.
  const sql = `WITH messages AS (
      SELECT xid, lsn, chr(get_byte(data, 0)) AS kind, substr(data, CASE chr(get_byte(data, 0)) WHEN 'T' THEN 7 ELSE 2 END, 4) AS relation
      FROM pg_logical_slot_peek_binary_changes('${slot}', '${position}', NULL, 'proto_version', '1', 'publication_names', '${UPGRADE_ROLE}'${onlyLocal})),
    commits AS (SELECT xid, lsn FROM messages AS own WHERE kind = 'C' AND lsn > greatest(${storedLsnSql('closed_lsn')}, ${storedLsnSql('verified_lsn')})
      AND NOT EXISTS (SELECT FROM messages WHERE kind = 'O' AND xid = own.xid))
    SELECT * FROM (SELECT DISTINCT ON (relation) ('x' || encode(relation, 'hex'))::bit(32)::bigint::regclass::text AS name, commits.lsn
      FROM commits JOIN messages USING (xid) WHERE kind IN ('I', 'U', 'D', 'T') ORDER BY relation, commits.lsn DESC) AS tables
    ORDER BY lsn DESC LIMIT ${TABLES_MAX}`
  try {
    // The planner would choose a nested loop, because it expects a few messages where there can be millions.
    const rows = await queryUnderReaderLock(server, database, `SET LOCAL enable_nestloop = off; ${sql}`)
    return Object.fromEntries(rows.map(([table, lsn]) => [`${database}: ${table}`, String(lsn)]))
  } catch (error) {
    if (!(error instanceof ServerRefused) || error.sqlState === null || TRANSIENT_ERRORS.test(error.sqlState))
      throw error
    // WAL that cannot be decoded is skipped too, or it would fill the disk. It counts as a local write, which `upgrade verify` can clear.
    return error.sqlState === SLOT_IN_USE ? null : { [`${database}: unknown tables (${error.message})`]: position }
  }
}

function queryUnderReaderLock(server: Server, database: string, sql: string): Promise<Rows> {
  const whole = `${TAKE_READER_LOCK}; ${sql}`
  return server.rowsInOwnSession?.(database, whole) ?? server.rows(database, whole)
}
