/*
 * The function with which PgBouncer looks up a client's password. Every database needs it, because before version 1.19
 * PgBouncer queries the client's database. It is in information_schema, where a database's owner can create nothing,
 * and which pg_dump leaves out. So does pg_upgrade, after which the operator creates it again.
 */
import { createLookup, lookupBody } from '../../../cluster/connections/router-login.ts'
import { type Provision, roleOid } from '../../../cluster/provisioning/provision.ts'
import { parseJson } from '../../../cluster/text/json.ts'
import { quoteIdentifier, quoteLiteral } from '../../../cluster/text/sql.ts'
import { asMap } from '../kinds/field.ts'
import type { PodTemplate } from '../kinds/parts.ts'
import { variableOf } from '../kubernetes.ts'
import type { PoolerSpec } from '../manifest/manifest.ts'

export const LOOKUP = 'information_schema.matriarch_pooler_lookup'
export const LOOKUP_OID = `to_regprocedure('${LOOKUP}(text)')`
/** The database's owner chooses the search path, so every name is qualified. */
export const AUTH_QUERY = `SELECT usename, passwd FROM ${LOOKUP}($1::pg_catalog.text)`

/** Takes the function from PUBLIC, and from the roles that ALTER DEFAULT PRIVILEGES has given it to. */
const REVOKE_ALL = `REVOKE ALL ON FUNCTION ${LOOKUP} FROM PUBLIC; DO $do$ DECLARE other regrole; BEGIN
  FOR other IN SELECT grantee FROM pg_proc, aclexplode(proacl) WHERE oid = ${LOOKUP_OID} AND grantee <> proowner
  LOOP EXECUTE format('REVOKE ALL ON FUNCTION ${LOOKUP} FROM %s', other); END LOOP;
END $do$`

export function poolerLookup({ user, privilegedUsers }: PoolerSpec): readonly Provision[] {
  // A password rotation adds six digits to a user's name.
  const listed = (privilegedUsers ?? []).map(
    (one) => `${quoteLiteral(one)} IN (r.rolname::text, regexp_replace(r.rolname, '[0-9]{6}$', ''))`,
  )
  const body = lookupBody(listed)
  const create = createLookup(LOOKUP, body)
  return [
    { isThere: `SELECT WHERE ${LOOKUP_OID} IS NOT NULL`, make: `${create}; ${REVOKE_ALL}` },
    { isThere: `SELECT FROM pg_proc WHERE oid = ${LOOKUP_OID} AND prosrc = ${quoteLiteral(body)}`, make: create },
    {
      isThere: `SELECT WHERE has_function_privilege(${roleOid(user)}, ${LOOKUP_OID}, 'EXECUTE')`,
      make: `GRANT EXECUTE ON FUNCTION ${LOOKUP} TO ${quoteIdentifier(user)}`,
    },
  ]
}

/**
 * Any client can name template1, even without a password. PgBouncer would then keep the session of its lookup there for
 * minutes, in which nobody can create a database. CREATE DATABASE waits 5 s for it. The parameter needs PostgreSQL 14.
 */
export function poolerOutOfTemplate(user: string): Provision {
  return {
    isThere: `SELECT WHERE current_setting('idle_session_timeout', true) IS NULL OR EXISTS (
      SELECT FROM pg_db_role_setting JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) setting
      WHERE datname = 'template1' AND setrole = ${roleOid(user)} AND starts_with(setting, 'idle_session_timeout='))`,
    make: `ALTER ROLE ${quoteIdentifier(user)} IN DATABASE template1 SET idle_session_timeout = '1s'`,
  }
}

/** Grants or revokes what a pooler without `AUTH_QUERY` needs, such as one that release 5.6 has started. */
export function shadowPrivilege(user: string, isWanted: boolean): Provision {
  const name = quoteIdentifier(user)
  return {
    isThere: `SELECT WHERE ${isWanted} = EXISTS (SELECT FROM pg_class, aclexplode(relacl)
      WHERE oid = 'pg_shadow'::regclass AND grantee = ${roleOid(user)})`,
    make: isWanted ? `GRANT SELECT ON pg_shadow TO ${name}` : `REVOKE ALL ON pg_shadow FROM ${name}`,
  }
}

export interface PoolerPod {
  readonly image: string
  /** It is empty in a pod of another operator. */
  readonly user: string
  readonly usesLookup: boolean
}

/** @param pod a pooler's pod, or its template */
export function readPoolerPod(pod: PodTemplate | undefined): PoolerPod {
  const containers = pod?.spec?.containers?.filter(({ name }) => name === 'connection-pooler') ?? []
  const variable = (name: string): string => variableOf({ spec: { containers } }, name)
  const usesLookup = Boolean(asMap(parseJson(variable('POOLER_PARAMETERS')))['auth_query'])
  return { image: containers[0]?.image ?? '', user: variable('POOLER_USER'), usesLookup }
}
