/*
 * The routers' lookup function, and the privileged roles that it returns all the same. Such a role has a parameter that
 * only a superuser can set, and that replicas, dumps and a renamed role keep.
 */
import { dollarQuoted, quoteLiteral } from '../text/sql.ts'
import { isPrivilegedRoleSql } from './privileged-roles.ts'
import { createLookup, lookupBody, ROUTER_LOGIN } from './router-login.ts'

/** A DBA sets it to `on`. The values `kept` and `dropped` record what the replacement of a leaky function has decided. */
export const ADMISSION = 'matriarch_pooler.lookup'

/** A SQL condition on the role `r`. */
export const hasAdmissionSql = (...values: readonly ('on' | 'kept' | 'dropped')[]): string =>
  `EXISTS (SELECT FROM pg_catalog.pg_db_role_setting WHERE setrole = r.oid AND setdatabase = 0
    AND setconfig && '{${values.map((value) => `${ADMISSION}=${value}`).join(',')}}')`

/** Nothing admits a role that can copy the server's data directory. */
const MAY_BE_ADMITTED = `NOT pg_catalog.has_function_privilege(r.oid, 'pg_catalog.pg_read_binary_file(text)', 'EXECUTE')
    AND NOT EXISTS (SELECT FROM pg_catalog.pg_authid mighty
      WHERE (mighty.rolsuper OR mighty.rolreplication) AND pg_catalog.pg_has_role(r.oid, mighty.oid, 'MEMBER'))`

/** The SHA-256 of the function's body in Matriarch 5.6, which returned every role that may be admitted. */
const LEAKY_BODY = '431f279269790217fe41315628b8ae6b256bcfb1799ecc08be63ea9bac3ad200'

/** It finds no function that the user has changed. */
export const FIND_LEAKY_LOOKUP = `SELECT FROM pg_proc WHERE oid = to_regprocedure('${ROUTER_LOGIN.function}(text)')
  AND encode(sha256(convert_to(prosrc, 'UTF8')), 'hex') = '${LEAKY_BODY}'`

/**
 * Creates or replaces the function. If it was leaky, a privileged role with a session from the network is kept, because
 * that session may be a router's, and the others are dropped.
 * @param usersOfStandbys the roles that have such a session on another member
 */
export function installLookupSql(usersOfStandbys: readonly string[] = []): string {
  const admitted = `(${hasAdmissionSql('on', 'kept')} AND ${MAY_BE_ADMITTED})`
  const block = `DECLARE one record; BEGIN
    FOR one IN SELECT rolname, rolname = ANY (ARRAY[${usersOfStandbys.map(quoteLiteral).join(', ')}]::name[])
        OR EXISTS (SELECT FROM pg_stat_activity WHERE usesysid = r.oid AND client_addr IS NOT NULL) AS is_in_use
      FROM pg_authid r WHERE EXISTS (${FIND_LEAKY_LOOKUP}) AND rolcanlogin AND rolpassword LIKE 'SCRAM-SHA-256$%'
        AND ${MAY_BE_ADMITTED} AND ${isPrivilegedRoleSql('r.oid')} AND NOT ${hasAdmissionSql('on', 'kept')}
    LOOP
      EXECUTE format('ALTER ROLE %I SET ${ADMISSION} = %s', one.rolname, CASE WHEN one.is_in_use THEN 'kept' ELSE 'dropped' END);
    END LOOP;
    ${createLookup(ROUTER_LOGIN.function, lookupBody([admitted]))};
  END`
  return `DO ${dollarQuoted(block, 'install')}`
}
