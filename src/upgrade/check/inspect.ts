/*
 * Reads from the primary what could block a major upgrade or behave differently after it, such as tables without a key, large objects and collations.
 * core/facts.ts describes each fact, and core/findings.ts judges them.
 */
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { MAX_ORIGINS_PARAMETER } from '../core/capacity.ts'
import {
  Capacity,
  ClusterContents,
  DatabaseContents,
  type DatabaseFacts,
  NAMES_MAX,
  type SourceFacts,
} from '../core/facts.ts'
import { MAINTENANCE_DATABASE, queryValue, type Server, ServerRefused } from '../server.ts'
import { PATH_FUNCTIONS, VERSION_DEPENDENT } from './stored-expressions.ts'

/** The slots, publications and roles of an upgrade have this prefix, so that the check does not mistake them for the user's. */
export const OWN_PREFIX = 'matriarch_upgrade'

/** Builds SQL that turns a query with the column `name` into a JSON object with the count and the list of those names. */
const countAndNames = (query: string): string =>
  `(SELECT json_build_object('count', count(*), 'names', coalesce((json_agg(name ORDER BY name))::jsonb, '[]'))
    FROM (${query}) AS found)`

/** Selects the collation version of ICU, or `NULL` on a server without ICU. Two versions of PostgreSQL on one host may use different ones. */
export const ICU_VERSION = `SELECT max(pg_catalog.pg_collation_actual_version(oid)) FROM pg_catalog.pg_collation WHERE collname = 'und-x-icu'`

/** Matches the backend types of PostgreSQL's own processes. Any other type is a worker of an extension. */
const CORE_BACKEND_TYPES =
  '^(client backend|autovacuum|logical replication|parallel|background writer|checkpointer|archiver|startup|wal ?(s|w|r)|io worker|slotsync)'

/** The limits on slots, WAL senders, workers and replication origins, and how much of them is in use. */
const CAPACITY_SQL = `SELECT json_build_object(
  'max_slots', current_setting('max_replication_slots')::int,
  'used_slots', (SELECT count(*) FROM pg_catalog.pg_replication_slots WHERE slot_name NOT LIKE '${OWN_PREFIX}%'),
  'max_senders', current_setting('max_wal_senders')::int,
  'used_senders', (SELECT count(*) FROM pg_catalog.pg_stat_replication),
  'max_workers', current_setting('max_logical_replication_workers')::int,
  'max_processes', current_setting('max_worker_processes')::int,
  'used_processes', (SELECT count(*) FROM pg_catalog.pg_stat_activity WHERE backend_type !~ '${CORE_BACKEND_TYPES}'),
  'max_origins', current_setting('${MAX_ORIGINS_PARAMETER}', true)::int)`

/** Selects `ClusterContents`. The sessions of agents and of PostgreSQL's tools do not count as clients. */
const CLUSTER_SQL = `SELECT json_build_object(
  'version', current_setting('server_version_num')::int,
  'wal_level', current_setting('wal_level'),
  'tablespaces', ${countAndNames("SELECT spcname AS name FROM pg_catalog.pg_tablespace WHERE spcname !~ '^pg_'")},
  'logical_slots', ${countAndNames(`SELECT slot_name AS name FROM pg_catalog.pg_replication_slots
    WHERE slot_type = 'logical' AND slot_name NOT LIKE '${OWN_PREFIX}%'`)},
  'prepared_transactions', ${countAndNames('SELECT gid AS name FROM pg_catalog.pg_prepared_xacts')},
  'oldest_transaction_seconds', (SELECT coalesce(floor(extract(epoch FROM max(clock_timestamp() - xact_start))), 0)
    FROM pg_catalog.pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_catalog.pg_backend_pid()),
  'superusers', ${countAndNames(`SELECT DISTINCT activity.usename AS name FROM pg_catalog.pg_stat_activity AS activity
    JOIN pg_catalog.pg_roles AS role ON role.oid = activity.usesysid
    WHERE role.rolsuper AND activity.backend_type = 'client backend' AND activity.client_addr IS NOT NULL
      AND activity.pid <> pg_catalog.pg_backend_pid()
      AND activity.application_name !~ '^(Patroni|Matriarch|matriarch|psql|pg_)'`)},
  'collation_version', (SELECT max(pg_catalog.pg_collation_actual_version(oid)) FROM pg_catalog.pg_collation
    WHERE collprovider = 'c' AND collname NOT IN ('C', 'POSIX', 'C.UTF-8', 'C.utf8', 'ucs_basic')),
  'icu_version', (${ICU_VERSION}),
  'databases', (SELECT json_agg(json_build_object('name', datname, 'bytes', pg_catalog.pg_database_size(oid)) ORDER BY datname)
    FROM pg_catalog.pg_database WHERE datallowconn AND NOT datistemplate))`

/** Selects the tables outside the system schemas. The tables of extensions count too. */
const USER_TABLE = `NOT EXISTS (SELECT FROM pg_catalog.pg_namespace AS system WHERE system.oid = relnamespace
  AND (system.nspname ~ '^pg_' OR system.nspname = 'information_schema'))`
const FULL_NAME = `format('%s.%I', relnamespace::regnamespace, relname)`

/**
 * Selects a column of the table `class` whose type has no equality operator, such as json or point. It also looks inside domains, arrays and
 * composite types.
 */
const INCOMPARABLE_COLUMN = `(WITH RECURSIVE part(name, type) AS (
    SELECT attname, atttypid FROM pg_catalog.pg_attribute WHERE attrelid = class.oid AND attnum > 0 AND NOT attisdropped
    UNION SELECT name, inside FROM part JOIN pg_catalog.pg_type AS whole ON whole.oid = type, LATERAL (
      SELECT typbasetype UNION SELECT typelem WHERE typlen = -1
      UNION SELECT atttypid FROM pg_catalog.pg_attribute WHERE attrelid = typrelid AND attnum > 0) AS parts(inside))
  SELECT min(quote_ident(name)) FROM part JOIN pg_catalog.pg_type AS base ON base.oid = type
  WHERE typtype = 'b' AND NOT (typlen = -1 AND typelem <> 0) AND NOT EXISTS (
    SELECT FROM pg_catalog.pg_opclass JOIN pg_catalog.pg_am AS method ON method.oid = opcmethod
    WHERE opcdefault AND amname IN ('btree', 'hash') AND (opcintype = type OR opcintype IN (
      SELECT casttarget FROM pg_catalog.pg_cast WHERE castsource = type AND castmethod = 'b' AND castcontext = 'i'))))`

/** Selects the tables that have a generated column. */
const WITH_GENERATED = `SELECT DISTINCT ${FULL_NAME} AS name FROM pg_catalog.pg_class JOIN pg_catalog.pg_attribute AS part ON attrelid = pg_class.oid
  WHERE relkind = 'r' AND relpersistence = 'p' AND atthasdef AND NOT attisdropped AND to_json(part)->>'attgenerated' <> ''`

/** Selects `DatabaseContents`. OIDs from 16384 on are the user's. */
const DATABASE_SQL = `SELECT json_build_object(
  'tables_without_key', (SELECT coalesce(json_agg(tables), '[]') FROM (
    SELECT ${FULL_NAME} AS name, pg_catalog.pg_table_size(class.oid) AS bytes, ${INCOMPARABLE_COLUMN} AS incomparable_column,
      coalesce(pg_catalog.pg_stat_get_tuples_updated(class.oid) + pg_catalog.pg_stat_get_tuples_deleted(class.oid), 0) AS changes
    FROM pg_catalog.pg_class AS class
    WHERE relkind = 'r' AND relpersistence = 'p' AND ${USER_TABLE} AND (relreplident = 'n'
      OR relreplident = 'i' AND NOT EXISTS (SELECT FROM pg_catalog.pg_index WHERE indrelid = class.oid AND indisreplident)
      OR (relreplident = 'd' OR relreplident = 'f' AND ${INCOMPARABLE_COLUMN} IS NOT NULL) AND NOT EXISTS (SELECT FROM pg_catalog.pg_index
        WHERE indrelid = class.oid AND indisprimary AND indimmediate AND indisvalid))
    ORDER BY 2 DESC LIMIT ${NAMES_MAX}) AS tables),
  'large_objects', (SELECT count(*) FROM pg_catalog.pg_largeobject_metadata),
  'unlogged_tables', ${countAndNames(`SELECT ${FULL_NAME} AS name FROM pg_catalog.pg_class WHERE relkind = 'r' AND relpersistence = 'u' AND ${USER_TABLE}`)},
  'materialized_views', ${countAndNames(`SELECT ${FULL_NAME} AS name FROM pg_catalog.pg_class WHERE relkind = 'm' AND ${USER_TABLE}`)},
  'replica_triggers', ${countAndNames(`SELECT format('%I on %s', tgname, tgrelid::regclass) AS name FROM pg_catalog.pg_trigger
    WHERE NOT tgisinternal AND tgenabled IN ('A', 'R')
    UNION ALL SELECT format('event trigger %I', evtname) FROM pg_catalog.pg_event_trigger WHERE evtenabled IN ('A', 'R')`)},
  'forced_policies', ${countAndNames(`SELECT ${FULL_NAME} AS name FROM pg_catalog.pg_class JOIN pg_catalog.pg_roles AS owner ON owner.oid = relowner
    WHERE relkind = 'r' AND relpersistence = 'p' AND relrowsecurity AND relforcerowsecurity AND NOT rolsuper AND NOT rolbypassrls`)},
  'generated_keys', ${countAndNames(`${WITH_GENERATED} AND EXISTS (SELECT FROM pg_catalog.pg_index WHERE indrelid = attrelid AND attnum = ANY (indkey)
    AND (indisreplident OR indisprimary AND relreplident <> 'i'))`)},
  'generated_in_full', ${countAndNames(`${WITH_GENERATED} AND relreplident = 'f'`)},
  'path_functions', (SELECT json_agg(found) FROM (${PATH_FUNCTIONS}) AS found),
  'version_dependent', ${countAndNames(VERSION_DEPENDENT)},
  'referred_by_partitioned', ${countAndNames(`SELECT DISTINCT confrelid::regclass::text AS name FROM pg_catalog.pg_constraint
    JOIN pg_catalog.pg_class AS class ON class.oid = conrelid WHERE contype = 'f' AND relkind = 'p'`)},
  'extensions', (SELECT json_agg(extname ORDER BY extname) FROM pg_catalog.pg_extension),
  'subscriptions', ${countAndNames(`SELECT subname AS name FROM pg_catalog.pg_subscription
    WHERE subdbid = (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database()) AND subname NOT LIKE '${OWN_PREFIX}%'`)},
  'icu_indexes', ${countAndNames(`SELECT indexrelid::regclass::text AS name FROM pg_catalog.pg_index WHERE indrelid >= 16384 AND EXISTS (
    SELECT FROM unnest(indcollation) AS used JOIN pg_catalog.pg_collation AS sorting ON sorting.oid = used
    WHERE collprovider = 'i' OR collprovider = 'd' AND EXISTS (SELECT FROM pg_catalog.pg_database AS base
      WHERE datname = current_database() AND to_json(base)->>'datlocprovider' = 'i'))`)},
  'sorted_indexes', (SELECT count(*) FROM pg_catalog.pg_index WHERE indrelid >= 16384 AND EXISTS (
    SELECT FROM unnest(indcollation) AS used JOIN pg_catalog.pg_collation AS sorting ON sorting.oid = used
    WHERE collname NOT IN ('C', 'POSIX', 'C.UTF-8', 'C.utf8', 'ucs_basic') AND collprovider <> 'i')))`

/**
 * Inspects all databases and changes nothing.
 * @throws {ServerRefused}
 */
export async function inspectSource(server: Server): Promise<SourceFacts> {
  const cluster = await queryJson(server, MAINTENANCE_DATABASE, CLUSTER_SQL, ClusterContents)
  const databases: DatabaseFacts[] = []
  for (const database of cluster.databases)
    databases.push({ ...database, ...(await queryJson(server, database.name, DATABASE_SQL, DatabaseContents)) })
  return { ...(await capacityOf(server)), ...cluster, databases }
}

/** @throws {ServerRefused} */
export function capacityOf(server: Server): Promise<Capacity> {
  return queryJson(server, MAINTENANCE_DATABASE, CAPACITY_SQL, Capacity)
}

/** JIT compilation of these queries takes seconds, while running them takes milliseconds. PostgreSQL 10 does not have the setting. */
const NO_JIT = `DO $$ BEGIN PERFORM set_config(name, 'off', true) FROM pg_catalog.pg_settings WHERE name = 'jit'; END $$`

async function queryJson<S extends s.Schema>(
  server: Server,
  database: string,
  sql: string,
  schema: S,
): Promise<s.Output<S>> {
  const text = await queryValue(server, `${NO_JIT}; SELECT (${sql})::text`, database)
  const answer = s.read(schema, parseJson(text ?? ''))
  if (answer === null) throw new ServerRefused(`database ${database}: an answer that cannot be read`, null)
  return answer
}
