import { UPGRADE_ROLE } from './side.ts'

/**
 * These commands stay allowed during a logical upgrade, because no rows are lost if only one cluster runs them. A difference in privileges is found
 * when the clusters are compared before a cutover or rollback. So is a difference in roles, for whose commands no event trigger fires.
 */
const HARMLESS = ['CREATE INDEX', 'ALTER INDEX', 'REINDEX', 'REFRESH MATERIALIZED VIEW', 'GRANT', 'REVOKE']
const ALLOWED = HARMLESS.map((tag) => `'${tag}'`).join(', ')

/** A session that turns this setting on bypasses the guard against DDL. The sessions of the upgrade do so. */
export const ALLOW_DDL_SETTING = `${UPGRADE_ROLE}.ddl`

export const DROP_DDL_GUARD = `DROP EVENT TRIGGER IF EXISTS ${UPGRADE_ROLE}_ddl;
DROP EVENT TRIGGER IF EXISTS ${UPGRADE_ROLE}_drop;
DROP EVENT TRIGGER IF EXISTS ${UPGRADE_ROLE}_index;
DROP SCHEMA IF EXISTS ${UPGRADE_ROLE} CASCADE`

/**
 * Refuses DDL while one cluster replicates from the other, because the rows of a table that only one cluster has would be lost silently. Temporary
 * tables and indexes are allowed, but a replica identity cannot be dropped, because a published table without one accepts no UPDATE or DELETE. The
 * event triggers and their function are always dropped and created anew, because a function that is only replaced keeps its former owner.
 */
export const CREATE_DDL_GUARD = `${DROP_DDL_GUARD};
CREATE SCHEMA ${UPGRADE_ROLE};
CREATE FUNCTION ${UPGRADE_ROLE}.refuse_changes() RETURNS event_trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $guard$
DECLARE
  named text;
BEGIN
  IF current_setting('${ALLOW_DDL_SETTING}', true) = 'on' OR tg_tag IN (${ALLOWED}) THEN RETURN; END IF;
  IF tg_event = 'ddl_command_start' THEN
    -- CONCURRENTLY commits before any later event, and at this one only the text says which index is meant.
    SELECT 'the replica identity of ' || indrelid::regclass INTO named FROM pg_index JOIN pg_class ON oid = indexrelid
      WHERE indisreplident AND current_query() ~* 'concurrently' AND strpos(lower(current_query()), lower(relname)) > 0 LIMIT 1;
  ELSIF tg_tag = 'DROP INDEX' THEN
    SELECT 'the replica identity of ' || oid::regclass INTO named FROM pg_class WHERE relreplident = 'i' AND relpersistence = 'p'
      AND NOT EXISTS (SELECT FROM pg_index WHERE indrelid = pg_class.oid AND indisreplident) LIMIT 1;
  ELSIF tg_event = 'sql_drop' THEN
    SELECT object_identity INTO named FROM pg_catalog.pg_event_trigger_dropped_objects()
      WHERE original AND NOT is_temporary AND object_type <> 'index' LIMIT 1;
  ELSE
    SELECT coalesce(object_identity, object_type) INTO named FROM pg_catalog.pg_event_trigger_ddl_commands()
      WHERE schema_name IS NULL OR schema_name !~ '^pg_temp' LIMIT 1;
  END IF;
  IF named IS NOT NULL THEN
    RAISE EXCEPTION '% of % is refused while the cluster moves to a new version of PostgreSQL', tg_tag, named
      USING HINT = 'matriarchctl upgrade status says how far that is. After upgrade finish, or upgrade abort, it is possible again.';
  END IF;
END $guard$;
CREATE EVENT TRIGGER ${UPGRADE_ROLE}_index ON ddl_command_start WHEN TAG IN ('DROP INDEX') EXECUTE FUNCTION ${UPGRADE_ROLE}.refuse_changes();
CREATE EVENT TRIGGER ${UPGRADE_ROLE}_ddl ON ddl_command_end EXECUTE FUNCTION ${UPGRADE_ROLE}.refuse_changes();
CREATE EVENT TRIGGER ${UPGRADE_ROLE}_drop ON sql_drop EXECUTE FUNCTION ${UPGRADE_ROLE}.refuse_changes()`
