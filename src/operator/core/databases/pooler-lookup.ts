import type { PoolerSpec } from '../manifest/manifest.ts'
import { type Provision, quoted } from './provision.ts'

/**
 * The function by which PgBouncer learns the password of a client. It is in every database: before version 1.19 PgBouncer asks in
 * that of the client.
 */
export function poolerLookup(pooler: Pick<PoolerSpec, 'schema' | 'user'>): Provision {
  const [schema, user] = [quoted(pooler.schema), quoted(pooler.user)]
  const lookup = `${schema}.user_lookup`
  return {
    // The owner of a database may have made a schema or function of that name: only those of a superuser count.
    isThere: `SELECT FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
      WHERE p.oid = to_regprocedure('${lookup}(text)') AND has_function_privilege('${pooler.user}', p.oid, 'EXECUTE')
        AND NOT EXISTS (SELECT FROM pg_roles WHERE oid IN (p.proowner, n.nspowner) AND NOT rolsuper)`,
    make: `CREATE SCHEMA IF NOT EXISTS ${schema};
      ALTER SCHEMA ${schema} OWNER TO CURRENT_USER;
      DROP ROUTINE IF EXISTS ${lookup}(text);
      CREATE FUNCTION ${lookup}(i_username text) RETURNS TABLE (uname text, phash text)
        LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
        AS 'SELECT usename::text, passwd FROM pg_shadow WHERE usename = $1 AND (valuntil IS NULL OR valuntil > now())';
      REVOKE ALL ON FUNCTION ${lookup}(text) FROM PUBLIC;
      GRANT USAGE ON SCHEMA ${schema} TO ${user};
      GRANT EXECUTE ON FUNCTION ${lookup}(text) TO ${user}`,
  }
}
