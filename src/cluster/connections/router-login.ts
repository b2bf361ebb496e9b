import { dollarQuoted } from '../text/sql.ts'
import { isPrivilegedRoleSql } from './privileged-roles.ts'

/** The login with which PgBouncer asks the database for a client's password. `matriarchctl router-login` creates it, and the router configures it. */
export const ROUTER_LOGIN = {
  role: 'matriarch_pooler',
  schema: 'matriarch_pooler',
  function: 'matriarch_pooler.lookup',
  /** The lookup runs only here. In a client's own database, the owner could put another function in its place. */
  database: 'postgres',
} as const

/**
 * MD5 hashes are left out, because unlike a SCRAM secret they are enough for a login.
 * @param exceptions SQL conditions on the role `r`, under which even a privileged role is returned
 */
export const lookupBody = (exceptions: readonly string[] = []): string => `
  SELECT r.rolname::text, r.rolpassword FROM pg_catalog.pg_authid r
  WHERE r.rolname = $1::name AND r.rolcanlogin AND r.rolpassword LIKE 'SCRAM-SHA-256$%'
    AND (r.rolvaliduntil IS NULL OR r.rolvaliduntil > pg_catalog.now())
    AND (${[...exceptions, `NOT ${isPrivilegedRoleSql('r.oid')}`].join(' OR ')})
`

/** Unless the path names pg_temp, the caller's temporary objects come first in it. */
export const createLookup = (name: string, body: string): string =>
  `CREATE OR REPLACE FUNCTION ${name}(text) RETURNS TABLE (usename text, passwd text)
  LANGUAGE sql STABLE STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS ${dollarQuoted(body, 'lookup')}`
