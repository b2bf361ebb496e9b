/*
 * A logical upgrade has two clusters, its "sides", of which at most one accepts clients. This file opens and closes a side, and keeps that state in
 * the server itself. Each change names the `step` of the upgrade record in the DCS, so that a server can refuse a delayed request.
 */
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { quoteLiteral } from '../../cluster/text/sql.ts'
import { MAINTENANCE_DATABASE, queryValue, type Server } from '../server.ts'

/**
 * The database role that owns the subscriptions in both clusters (sides) of a logical upgrade. Its `COMMENT` holds the state of the side,
 * because a comment reaches every standby and no subscription carries it.
 */
export const UPGRADE_ROLE = 'matriarch_upgrade'

/** What a server knows about its cluster's part in a logical upgrade. */
export interface SideState {
  /** The `step` of the last upgrade record that was applied to this cluster. */
  readonly step: number
  readonly isOpen: boolean
}

/** The state that was read from a server. */
export interface ObservedSideState extends SideState {
  /** It is `null` if the cluster has no subscriptions. */
  readonly areSubscriptionsEnabled: boolean | null
}

/**
 * Selects the timeline of a primary, which the name of its WAL file shows from the moment of a promotion. It is needed inside DO blocks, so
 * SQL has to parse the eight hexadecimal digits. It does so by reading them as the low half of an LSN.
 */
export const CURRENT_TIMELINE_SQL = `pg_catalog.pg_wal_lsn_diff(
  pg_catalog.format('0/%s', pg_catalog.left(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_insert_lsn()), 8))::pg_lsn, '0/0')::int`

/**
 * SQL that selects the comment of `UPGRADE_ROLE`, a JSON object with the state of this side. This file uses these of its keys:
 * - `step` and `open`: the `SideState`.
 * - `timeline`: that of the last primary that is known to lack no replicated rows.
 * - `rights` and `read_only`: the ACL of each database, and the databases that were read-only anyway. Opening the side restores both.
 * - `closed_lsn` and `verified_lsn`: see `storedLsnSql`.
 * - `position`: see `recordCopyPosition`.
 */
export const SIDE_COMMENT = `(SELECT pg_catalog.shobj_description(oid, 'pg_authid') FROM pg_catalog.pg_roles WHERE rolname = '${UPGRADE_ROLE}')`
/** A transaction takes this lock if it changes the cluster's `SideState` or relies on it. Each database has its own lock. */
export const SIDE_LOCK = 'pg_catalog.pg_advisory_xact_lock(5527, 1)'

/** A statement that ends its transaction with an error if the cluster has seen a later `step` of the upgrade record. */
export function stepGuardSql(step: number): string {
  return `DO $step$ BEGIN
  PERFORM ${SIDE_LOCK};
  IF (${SIDE_COMMENT}::jsonb->>'step')::bigint > ${step} THEN RAISE EXCEPTION 'step ${step} is over'; END IF;
END $step$`
}

export const SideComment = s.lazy(() => s.snakeCase({ step: s.number, isOpen: s.named('open', s.flag) }))

/** @returns `null` if this cluster is not prepared for an upgrade */
export async function sideState(server: Server): Promise<ObservedSideState | null> {
  const enabledSql = `(SELECT bool_and(subenabled)::text FROM pg_catalog.pg_subscription WHERE subname = '${UPGRADE_ROLE}')`
  const [row] = await server.rows(MAINTENANCE_DATABASE, `SELECT ${SIDE_COMMENT} AS state, ${enabledSql} AS enabled`)
  const [comment, enabled = null] = row ?? []
  const state = s.read(SideComment, parseJson(comment ?? ''))
  return state && { ...state, areSubscriptionsEnabled: enabled === null ? null : enabled === 'true' }
}

/**
 * Whether this cluster has another primary than the one that `recordPrimaryIsComplete` has recorded. The promoted server may lack rows that its predecessor
 * had received from the other cluster and confirmed, and those rows are never sent again.
 */
export async function hasNewLeader(server: Server): Promise<boolean> {
  const sql = `SELECT ((${SIDE_COMMENT})::jsonb->>'timeline')::int <> ${CURRENT_TIMELINE_SQL} AS changed`
  return (await queryValue(server, sql))?.startsWith('t') === true
}

/**
 * Records that this primary lacks no replicated rows, because it is the first primary of the new cluster or came by a planned switchover.
 * @throws {ServerRefused}
 */
export async function recordPrimaryIsComplete(server: Server): Promise<void> {
  await storeInSideComment(server, 'timeline', CURRENT_TIMELINE_SQL)
}

/**
 * Stores a value in the comment of the upgrade's role.
 * @param value an SQL expression
 */
export async function storeInSideComment(server: Server, key: string, value: string): Promise<void> {
  await server.rows(MAINTENANCE_DATABASE, storeInCommentSql(key, value))
}

function storeInCommentSql(key: string, value: string): string {
  return `DO ${quoteLiteral(`BEGIN
  PERFORM ${SIDE_LOCK};
  EXECUTE format('COMMENT ON ROLE ${UPGRADE_ROLE} IS %L', ${SIDE_COMMENT}::jsonb || jsonb_build_object('${key}', ${value}));
END`)}`
}

/**
 * Builds SQL for the LSN at which the clients of this cluster last stopped writing (`closed_lsn`), or at which it was last found equal to the other
 * cluster (`verified_lsn`).
 */
export function storedLsnSql(key: 'closed_lsn' | 'verified_lsn'): string {
  return `coalesce(${SIDE_COMMENT}::jsonb->>'${key}', '0/0')::pg_lsn`
}

/**
 * Opens or closes the cluster for clients. A cluster that has seen a later `step` of the upgrade record refuses an earlier one, so that a delayed
 * request does no harm. A closed cluster keeps clients out by the CONNECT privilege. Superusers still get in, but their transactions are
 * read-only by default.
 * @throws {ServerRefused}
 */
export async function setSide(server: Server, { step, isOpen }: SideState): Promise<void> {
  await server.rows(MAINTENANCE_DATABASE, sideSql({ step, isOpen }))
}

/** A role that may read any file is taken for the agents' pg_rewind user, which standbys need even while the cluster is closed to clients. */
const READS_FILES = `pg_catalog.has_function_privilege(oid, 'pg_catalog.pg_read_binary_file(text, bigint, bigint, boolean)', 'EXECUTE')`
/** The ACL of a closed database: CONNECT for those roles alone, granted by the bootstrap superuser (OID 10). */
const AGENTS_ACL = `SELECT pg_catalog.array_agg(pg_catalog.makeaclitem(oid, 10, 'CONNECT', false)) FROM pg_catalog.pg_roles
  WHERE NOT rolsuper AND ${READS_FILES}`

/**
 * Selects all sessions but those of the upgrade and of agents. Any client can choose its application_name, so its role is checked too.
 *
 * The launcher of pg_cron counts as a client, because it would go on writing to cron.job_run_details, where the rows of the other cluster arrive.
 * Once terminated, the launcher is restarted each second, and fails at its first write for as long as this cluster is closed to clients.
 */
const IS_CLIENT_SESSION = `backend_type ~ '^(client backend|pg_cron)' AND pid <> pg_catalog.pg_backend_pid()
  AND NOT (application_name ~ '^(Patroni |matriarch)' AND usesysid IN (SELECT oid FROM pg_catalog.pg_roles WHERE ${READS_FILES}))`

/** Databases that their owners have made read-only. */
const READ_ONLY_DATABASES = `SELECT jsonb_agg(datname) FROM pg_catalog.pg_db_role_setting JOIN pg_catalog.pg_database ON oid = setdatabase
  WHERE setrole = 0 AND EXISTS (SELECT FROM unnest(setconfig) AS setting WHERE setting ~* '^default_transaction_read_only=(on|[ty1])')`

/**
 * Saves the open cluster's present database privileges in the cluster that is closed to clients, which applies them when it opens. Users cannot
 * change those privileges on the closed cluster.
 * @throws {ServerRefused}
 */
export async function copyDatabasePrivileges(open: Server, closed: Server): Promise<void> {
  const sql = `SELECT encode(convert_to(jsonb_object_agg(datname, datacl::text)::text, 'UTF8'), 'hex'), (${READ_ONLY_DATABASES}) FROM pg_catalog.pg_database
    WHERE datallowconn AND (${SIDE_COMMENT}::jsonb->>'open')::boolean`
  const [row] = await open.rows(MAINTENANCE_DATABASE, sql)
  if (!row?.[0]) return
  await storeInSideComment(closed, 'rights', `convert_from(decode('${row[0]}', 'hex'), 'UTF8')::jsonb`)
  await storeInSideComment(closed, 'read_only', `${quoteLiteral(row[1] ?? '[]')}::jsonb`)
}

/**
 * Returns the OID of the upgrade's role, which tells the upgrades of one cluster apart. Each upgrade creates the role anew, and pg_upgrade
 * keeps its OID.
 * @throws {ServerRefused}
 */
export async function upgradeAttemptId(server: Server): Promise<string | null> {
  return queryValue(server, `SELECT pg_catalog.to_regrole('${UPGRADE_ROLE}')::oid::text`)
}

/**
 * Builds the SQL that opens or closes the cluster for clients. The ACL of each database is saved and restored as a
 * whole, so that it comes back exactly as it was.
 */
function sideSql({ step, isOpen }: SideState): string {
  return `DO $upgrade$
DECLARE
  side_state jsonb; saved_acls jsonb; db record; recorded_timeline int;
BEGIN
  PERFORM ${SIDE_LOCK};
  side_state := ${SIDE_COMMENT};
  IF side_state IS NULL THEN RAISE EXCEPTION 'this cluster is not prepared for an upgrade'; END IF;
  IF (side_state->>'step')::bigint > ${step} THEN RAISE EXCEPTION 'step ${step} is over: this side is at step %', side_state->>'step'; END IF;
  saved_acls := coalesce(side_state->'rights', '{}');
  recorded_timeline := (side_state->>'timeline')::int;
  IF (side_state->>'open')::boolean <> ${isOpen} THEN
    IF NOT ${isOpen} THEN side_state := side_state || jsonb_build_object('read_only', (${READ_ONLY_DATABASES})); END IF;
    FOR db IN SELECT oid, datname, datacl FROM pg_catalog.pg_database WHERE datallowconn ORDER BY datname LOOP
      IF ${isOpen} THEN
        IF saved_acls ? db.datname THEN
          UPDATE pg_catalog.pg_database SET datacl = (saved_acls->>db.datname)::aclitem[] WHERE oid = db.oid;
        END IF;
        CONTINUE WHEN side_state->'read_only' ? db.datname;
        EXECUTE format('ALTER DATABASE %I RESET default_transaction_read_only', db.datname);
      ELSE
        saved_acls := saved_acls || jsonb_build_object(db.datname, db.datacl::text);
        UPDATE pg_catalog.pg_database SET datacl = coalesce((${AGENTS_ACL}), '{}') WHERE oid = db.oid;
        EXECUTE format('ALTER DATABASE %I SET default_transaction_read_only = on', db.datname);
        EXECUTE format('ALTER ROLE ${UPGRADE_ROLE} IN DATABASE %I SET default_transaction_read_only = off', db.datname);
      END IF;
    END LOOP;
  END IF;
  IF NOT ${isOpen} THEN PERFORM pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity WHERE ${IS_CLIENT_SESSION}; END IF;
  EXECUTE format('COMMENT ON ROLE ${UPGRADE_ROLE} IS %L', side_state || jsonb_build_object(
    'step', ${step}, 'open', ${isOpen}, 'rights', saved_acls, 'timeline', coalesce(recorded_timeline, ${CURRENT_TIMELINE_SQL})));
END $upgrade$`
}

/**
 * Records in a copy of the old cluster the LSN up to which it has all commits of that cluster.
 * @throws {ServerRefused}
 */
export async function recordCopyPosition(server: Server, position: string): Promise<void> {
  await storeInSideComment(server, 'position', `'${position}'`)
}

/** @returns the LSN that `recordCopyPosition` has recorded, or `null` if the server is not a copy */
export async function readCopyPosition(server: Server): Promise<string | null> {
  return queryValue(server, `SELECT ${SIDE_COMMENT}::jsonb->>'position' AS position`)
}

/** Without `track_activities` no age is known, so every transaction that has written counts. */
export async function countClientTransactions(server: Server, leastAgeMs: number): Promise<number> {
  const sql = `SELECT count(*) AS transactions FROM pg_catalog.pg_stat_activity
    WHERE ${IS_CLIENT_SESSION} AND client_port IS NOT NULL AND application_name !~ '^Matriarch '
    AND coalesce(xact_start <= pg_catalog.clock_timestamp() - ${leastAgeMs} * interval '1 ms', backend_xid IS NOT NULL)`
  return Number(await queryValue(server, sql))
}

/**
 * Makes sure that a cluster that was closed to clients has none left, and terminates those that connected at the last moment.
 * @returns a flushed LSN after everything that they have written. It is `null` if some sessions have not ended yet, if a prepared transaction
 * waits, or if the cluster is not closed at this `step`
 */
export async function finalClientLsn(server: Server, step: number): Promise<string | null> {
  // pg_locks must be checked before pg_stat_activity. A session that is logging in holds a lock on its database until it appears in
  // pg_stat_activity, so in this order one of the two checks sees it.
  const sql = `SELECT CASE
    WHEN EXISTS (SELECT FROM pg_catalog.pg_locks WHERE classid = 'pg_database'::regclass AND locktype = 'object' AND mode = 'RowExclusiveLock') THEN NULL
    WHEN (SELECT count(pg_catalog.pg_terminate_backend(pid)) FROM pg_catalog.pg_stat_activity WHERE ${IS_CLIENT_SESSION}) > 0 THEN NULL
    WHEN (${SIDE_COMMENT}::jsonb->>'step')::bigint = ${step} AND NOT (${SIDE_COMMENT}::jsonb->>'open')::boolean
      AND NOT EXISTS (SELECT FROM pg_catalog.pg_prepared_xacts)
    THEN pg_catalog.pg_logical_emit_message(true, '${UPGRADE_ROLE}', '')::text END AS position`
  const position = await queryValue(server, sql)
  if (position === null) return null
  // Commits after `closed_lsn` count as writes that bypassed the replication. The LSN is saved with an asynchronous commit, so that clients do not
  // wait for it. The next step of the cutover or rollback flushes that commit.
  const storeClosedLsn = storeInCommentSql('closed_lsn', `greatest('${position}', ${storedLsnSql('closed_lsn')})`)
  await server.rows(MAINTENANCE_DATABASE, `SET LOCAL synchronous_commit = off; ${storeClosedLsn}`)
  return position
}

/**
 * Returns an LSN before which a cluster that is closed to clients has written only what it received from the other cluster.
 * @returns `null` if the cluster is open or at another `step`, because clients may then have written to it
 */
export async function closedPosition(server: Server, step: number): Promise<string | null> {
  // The lock and the query are in one transaction, so that the cluster cannot be opened to clients between the check and the reading of the LSN.
  const sql = `SELECT ${SIDE_LOCK};
    SELECT CASE WHEN (${SIDE_COMMENT}::jsonb->>'open')::boolean OR (${SIDE_COMMENT}::jsonb->>'step')::bigint <> ${step}
      THEN NULL ELSE pg_catalog.pg_current_wal_flush_lsn()::text END AS position`
  return queryValue(server, sql)
}
