/**
 * PgBouncer authenticates clients by looking up their SCRAM secrets in the database (`auth_query`). `router-login` creates a role and a SECURITY
 * DEFINER function for that, and this module decides the statements. Afterwards a superuser owns the schema and the function, and the lookup role is
 * the only other role with a privilege on either.
 */

import { ROUTER_LOGIN } from '../../cluster/connections/router-login.ts'
import { installLookupSql } from '../../cluster/connections/router-lookup.ts'
import { dollarQuoted, quoteLiteral } from '../../cluster/text/sql.ts'

const { role: ROLE, schema: SCHEMA, database: DATABASE } = ROUTER_LOGIN
const FUNCTION = `${ROUTER_LOGIN.function}(text)`

/** Removes what PUBLIC gets by default, what ALTER DEFAULT PRIVILEGES has added, and what was granted later. */
const REVOKE_OTHERS = `DECLARE other text; BEGIN
  FOR other IN
    SELECT grantee::regrole::text FROM pg_proc, aclexplode(proacl) WHERE oid = '${FUNCTION}'::regprocedure AND grantee NOT IN (0, proowner)
    UNION SELECT grantee::regrole::text FROM pg_namespace, aclexplode(nspacl) WHERE nspname = '${SCHEMA}' AND grantee NOT IN (0, nspowner)
    UNION SELECT 'PUBLIC'
  LOOP
    EXECUTE 'REVOKE ALL ON FUNCTION ${FUNCTION} FROM ' || other || ' CASCADE';
    EXECUTE 'REVOKE ALL ON SCHEMA ${SCHEMA} FROM ' || other || ' CASCADE';
  END LOOP;
END`

/** SQL for the name of an object's owner, or NULL if that is a superuser. `owner` is the column, and `source` the catalog with its condition. */
const nonSuperuserOwner = (owner: string, source: string): string =>
  `(SELECT rolname FROM pg_authid WHERE NOT rolsuper AND oid = (SELECT ${owner} FROM ${source}))`

/** The query whose single row `parseFacts` reads. The left join gives a row even if the lookup role does not exist. */
export const FACTS = `SELECT pg_is_in_recovery(),
  ${nonSuperuserOwner('datdba', `pg_database WHERE datname = '${DATABASE}'`)},
  to_regnamespace('${SCHEMA}') IS NOT NULL,
  ${nonSuperuserOwner('nspowner', `pg_namespace WHERE nspname = '${SCHEMA}'`)},
  r.oid IS NOT NULL,
  r.rolpassword,
  concat_ws(', ', CASE WHEN rolsuper THEN 'has SUPERUSER' END, CASE WHEN rolcreaterole THEN 'has CREATEROLE' END,
    CASE WHEN rolcreatedb THEN 'has CREATEDB' END, CASE WHEN rolreplication THEN 'has REPLICATION' END,
    CASE WHEN rolbypassrls THEN 'has BYPASSRLS' END,
    (SELECT string_agg('is a member of ' || roleid::regrole, ', ') FROM pg_auth_members WHERE member = r.oid),
    (SELECT string_agg('is granted to ' || member::regrole, ', ') FROM pg_auth_members WHERE roleid = r.oid))
  FROM (SELECT) AS one LEFT JOIN pg_authid r ON rolname = '${ROLE}'`

/** Everything that the statements can change, so that a run can tell whether it has changed anything. */
export const STATE = `SELECT (SELECT r::text FROM pg_authid r WHERE rolname = '${ROLE}'),
  (SELECT datacl::text FROM pg_database WHERE datname = '${DATABASE}'), n.nspacl::text, p.proacl::text, p.proowner, pg_get_functiondef(p.oid)
  FROM pg_namespace n LEFT JOIN pg_proc p ON p.pronamespace = n.oid WHERE nspname = '${SCHEMA}' ORDER BY p.oid`

export interface LoginFacts {
  readonly isInRecovery: boolean
  /** The owners are named only if they are no superusers. */
  readonly databaseOwner: string | null
  readonly schemaOwner: string | null
  readonly hasSchema: boolean
  readonly hasRole: boolean
  /** The lookup role's present password hash. */
  readonly secret: string | null
  /** What the role has beyond a login, in words. It is empty if there is nothing. */
  readonly privileges: string
}

export function parseFacts(row: readonly (string | null)[]): LoginFacts {
  const [recovery, databaseOwner = null, schema, schemaOwner = null, role, secret = null, privileges] = row
  return {
    isInRecovery: recovery === 't',
    databaseOwner,
    schemaOwner,
    hasSchema: schema === 't',
    hasRole: role === 't',
    secret,
    privileges: privileges ?? '',
  }
}

/** Why the lookup cannot be set up safely, with the remedy; `null`: it can. */
export function whyRefused(facts: LoginFacts, isPasswordGiven: boolean): string | null {
  if (facts.isInRecovery) return 'the leader is still in recovery. Try again when it accepts writes'
  if (facts.databaseOwner !== null)
    return `the database ${DATABASE} belongs to ${facts.databaseOwner}, who could replace the lookup. Give it to a superuser with ALTER DATABASE ${DATABASE} OWNER TO`
  if (facts.schemaOwner !== null)
    return `the schema ${SCHEMA} in the database ${DATABASE} belongs to ${facts.schemaOwner}, who could replace the lookup. Rename or drop that schema`
  if (facts.privileges !== '')
    return `the role ${ROLE} ${facts.privileges}. It must have no privileges and no members, because every application host gets its password`
  if (facts.hasRole && !facts.hasSchema && !isPasswordGiven)
    return `the role ${ROLE} exists without its schema, so somebody else may know its password. Drop the role, or give it a new password with --password-file`
  return null
}

/**
 * The role and the schema are created without IF NOT EXISTS, so that the transaction fails if somebody has created one since the facts were read.
 * @param secret the SCRAM secret to set; `null` keeps the password
 */
export function loginStatements({ hasRole, hasSchema }: LoginFacts, secret: string | null): readonly string[] {
  return [
    ...(hasRole ? [] : [`CREATE ROLE ${ROLE}`]),
    `ALTER ROLE ${ROLE} LOGIN${secret === null ? '' : ` PASSWORD ${quoteLiteral(secret)}`}`,
    `GRANT CONNECT ON DATABASE ${DATABASE} TO ${ROLE}`,
    ...(hasSchema ? [] : [`CREATE SCHEMA ${SCHEMA}`]),
    installLookupSql(),
    `ALTER FUNCTION ${FUNCTION} OWNER TO CURRENT_USER`,
    `DO ${dollarQuoted(REVOKE_OTHERS, 'revoke')}`,
    `GRANT USAGE ON SCHEMA ${SCHEMA} TO ${ROLE}`,
    `GRANT EXECUTE ON FUNCTION ${FUNCTION} TO ${ROLE}`,
  ]
}
