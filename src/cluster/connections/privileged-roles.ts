/** Which roles a pooler's lookup of passwords leaves out, because their secrets must not reach an application host. */

/**
 * Predefined roles that reach neither the server's files nor the rows of other roles. Applications often have these,
 * as they have CREATEDB. A role that a later PostgreSQL adds counts as privileged until it is listed here.
 */
const HARMLESS_PREDEFINED_ROLES = [
  'pg_checkpoint',
  'pg_database_owner',
  'pg_maintain',
  'pg_monitor',
  'pg_read_all_settings',
  'pg_read_all_stats',
  'pg_signal_autovacuum_worker',
  'pg_signal_backend',
  'pg_stat_scan_tables',
  'pg_use_reserved_connections',
]

/**
 * A SQL condition: the role is privileged, or can become a privileged role with SET ROLE. That includes the rewind
 * user, which can read every file. Any role may evaluate the condition, with `pg_catalog` first in its `search_path`.
 * @param roleOid a SQL expression for the role's OID, qualified with its table's name
 */
export const isPrivilegedRoleSql = (roleOid: string): string => `EXISTS (SELECT FROM pg_catalog.pg_roles mighty
    WHERE CASE WHEN pg_catalog.pg_has_role(${roleOid}, mighty.oid, 'MEMBER') THEN
      mighty.rolsuper OR mighty.rolcreaterole OR mighty.rolreplication OR mighty.rolbypassrls
      OR (mighty.rolname ~ '^pg_' AND mighty.rolname <> ALL ('{${HARMLESS_PREDEFINED_ROLES.join(',')}}'))
      OR pg_catalog.has_function_privilege(mighty.oid, 'pg_catalog.pg_read_binary_file(text)', 'EXECUTE') END)`
