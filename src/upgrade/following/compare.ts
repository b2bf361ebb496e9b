import { MAINTENANCE_DATABASE } from '../check/inspect.ts'
import { type Differences, differencesOf } from '../core/differences.ts'
import type { Server } from '../server.ts'
import { UPGRADE_ROLE } from './side.ts'

const OWN = `nspname !~ '^pg_' AND nspname NOT IN ('information_schema', '${UPGRADE_ROLE}')`
const notOfExtension = (catalogue: string, oid: string): string =>
  `NOT EXISTS (SELECT FROM pg_catalog.pg_depend WHERE classid = '${catalogue}'::regclass AND objid = ${oid} AND deptype = 'e')`

/** One line for everything that matters to clients and to the replication. Texts that a version prints in its own way are left out. */
const DEFINITIONS = `SELECT line FROM (
  SELECT format('table %I.%I (%s)', nspname, relname, (SELECT string_agg(format('%I %s%s', attname,
      pg_catalog.format_type(atttypid, atttypmod), CASE WHEN attnotnull THEN ' not null' ELSE '' END), ', ' ORDER BY attname COLLATE "C")
      FROM pg_catalog.pg_attribute WHERE attrelid = class.oid AND attnum > 0 AND NOT attisdropped)) AS line
    FROM pg_catalog.pg_class AS class JOIN pg_catalog.pg_namespace AS schema ON schema.oid = relnamespace
    WHERE relkind IN ('r', 'p', 'f') AND relpersistence <> 't' AND ${OWN} AND ${notOfExtension('pg_class', 'class.oid')}
  UNION ALL
  SELECT format('%s %I.%I', CASE relkind WHEN 'v' THEN 'view' WHEN 'm' THEN 'materialized view' ELSE 'sequence' END, nspname, relname)
    FROM pg_catalog.pg_class AS class JOIN pg_catalog.pg_namespace AS schema ON schema.oid = relnamespace
    WHERE relkind IN ('v', 'm', 'S') AND relpersistence <> 't' AND ${OWN} AND ${notOfExtension('pg_class', 'class.oid')}
  UNION ALL
  SELECT format('function %I.%I(%s) %s, owner %s', nspname, proname, pg_catalog.pg_get_function_identity_arguments(function.oid), md5(prosrc),
      proowner::regrole)
    FROM pg_catalog.pg_proc AS function JOIN pg_catalog.pg_namespace AS schema ON schema.oid = pronamespace
    WHERE ${OWN} AND ${notOfExtension('pg_proc', 'function.oid')}
  UNION ALL
  SELECT format('%I.%I: %s', nspname, relname, fact)
    FROM pg_catalog.pg_class AS class JOIN pg_catalog.pg_namespace AS schema ON schema.oid = relnamespace, LATERAL (
      SELECT 'owner ' || relowner::regrole
      UNION ALL SELECT 'replica identity ' || relreplident::text WHERE relkind = 'r' AND relreplident <> 'd'
      UNION ALL SELECT 'row level security' || CASE WHEN relforcerowsecurity THEN ', forced' ELSE '' END WHERE relrowsecurity
      UNION ALL SELECT format('%sindex %s (%s)%s', CASE WHEN indisunique THEN 'unique ' END, indexrelid::regclass,
          (SELECT string_agg(coalesce(quote_ident(attname), 'expression'), ', ' ORDER BY place) FROM unnest(indkey::int2[]) WITH ORDINALITY AS keys(number, place)
            LEFT JOIN pg_catalog.pg_attribute ON attrelid = indrelid AND attnum = number), CASE WHEN indpred IS NOT NULL THEN ', partial' END)
        FROM pg_catalog.pg_index WHERE indrelid = class.oid AND indisvalid
      UNION ALL SELECT format('policy %I', polname) FROM pg_catalog.pg_policy WHERE polrelid = class.oid
      UNION ALL SELECT format('default for %I', attname) FROM pg_catalog.pg_attribute WHERE attrelid = class.oid AND atthasdef AND NOT attisdropped
      UNION ALL SELECT format('constraint %I', conname) FROM pg_catalog.pg_constraint
        WHERE conrelid = class.oid AND contype IN ('c', 'f') AND conislocal AND NOT relispartition) AS facts(fact)
    WHERE relkind IN ('r', 'p', 'f', 'v', 'm', 'S') AND ${OWN} AND ${notOfExtension('pg_class', 'class.oid')}
  UNION ALL
  SELECT format('value %L of %s', enumlabel, enumtypid::regtype) FROM pg_catalog.pg_enum
  UNION ALL
  SELECT format('schema %I: owner %s', nspname, nspowner::regrole) FROM pg_catalog.pg_namespace WHERE ${OWN} AND nspname <> 'public'
  UNION ALL
  SELECT format('trigger %I on %s', tgname, tgrelid::regclass) FROM pg_catalog.pg_trigger WHERE NOT tgisinternal
  UNION ALL
  SELECT format('extension %I', extname) FROM pg_catalog.pg_extension
  UNION ALL
  SELECT format('large objects: %s; no replication carries them', count(*)) FROM pg_catalog.pg_largeobject_metadata HAVING count(*) > 0
  UNION ALL
  -- From 17 on ALL includes MAINTAIN, printed as m. pg_upgrade drops a list of rights that is the default one.
  SELECT format('rights of %I.%I: %s', nspname, relname, (SELECT string_agg(regexp_replace(item::text, 'm[*]?/', '/'), ' ' ORDER BY item::text COLLATE "C")
      FROM unnest(relacl) AS item WHERE item::text !~ '^postgres='))
    FROM pg_catalog.pg_class AS class JOIN pg_catalog.pg_namespace AS schema ON schema.oid = relnamespace
    WHERE relacl <> pg_catalog.acldefault(CASE relkind WHEN 'S' THEN 's' ELSE 'r' END::"char", relowner)
      AND relkind IN ('r', 'p', 'f', 'v', 'm', 'S') AND ${OWN} AND ${notOfExtension('pg_class', 'class.oid')}
  UNION ALL
  SELECT format('right %s on %s for %s', privilege_type, name, CASE grantee WHEN 0 THEN 'PUBLIC' ELSE grantee::regrole::text END) FROM (
    SELECT format('schema %I', nspname) AS name, nspowner AS owner, nspacl AS rights FROM pg_catalog.pg_namespace WHERE ${OWN}
    UNION ALL
    SELECT format('function %s', function.oid::regprocedure), proowner, coalesce(proacl, pg_catalog.acldefault('f', proowner))
      FROM pg_catalog.pg_proc AS function JOIN pg_catalog.pg_namespace AS schema ON schema.oid = pronamespace
      WHERE ${OWN} AND ${notOfExtension('pg_proc', 'function.oid')}
    UNION ALL
    SELECT format('column %I.%I.%I', nspname, relname, attname), relowner, attacl FROM pg_catalog.pg_attribute
      JOIN pg_catalog.pg_class AS class ON class.oid = attrelid JOIN pg_catalog.pg_namespace AS schema ON schema.oid = relnamespace
      WHERE NOT attisdropped AND ${OWN}
    ) AS objects, pg_catalog.aclexplode(nullif(rights, '{}')) WHERE grantee <> owner
) AS lines WHERE line IS NOT NULL ORDER BY line COLLATE "C"`

/**
 * Passwords are compared by what is left of them: nobody can read them in the result.
 * @param agents roles that the agents of each side make by themselves
 */
const clusterSql = (
  agents: readonly string[],
): string => `SELECT format('role %I (%s, password %s)', rolname, concat_ws(' ', CASE WHEN rolcanlogin THEN 'login' END,
      CASE WHEN rolsuper THEN 'superuser' END, CASE WHEN rolcreaterole THEN 'createrole' END, CASE WHEN rolcreatedb THEN 'createdb' END,
      CASE WHEN rolbypassrls THEN 'bypassrls' END, 'until ' || to_char(rolvaliduntil AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI')),
      CASE WHEN rolname IN (${agents.map((name) => `'${name.replaceAll("'", "''")}'`).join(', ')}) THEN 'of agents' ELSE left(md5(coalesce(rolpassword, '')), 6) END)
    FROM pg_catalog.pg_authid WHERE rolname !~ '^pg_' AND rolname <> '${UPGRADE_ROLE}'
  UNION ALL
  SELECT DISTINCT format('%I is in %I', own.rolname, whole.rolname) FROM pg_catalog.pg_auth_members
    JOIN pg_catalog.pg_roles AS own ON own.oid = member JOIN pg_catalog.pg_roles AS whole ON whole.oid = roleid
    WHERE own.rolname !~ '^pg_'
  UNION ALL
  -- Values may be secret, and pg_upgrade quotes lists in its own way.
  SELECT format('setting %s of %s (%s)', lower(split_part(setting, '=', 1)), concat_ws(' in ', nullif(setrole, 0)::regrole, datname),
      left(md5(lower(translate(setting, '" ', ''))), 6))
    FROM pg_catalog.pg_db_role_setting LEFT JOIN pg_catalog.pg_database ON oid = setdatabase, unnest(setconfig) AS setting
    WHERE setting !~ '^default_transaction_read_only=' AND (setrole <> 0 OR setdatabase <> 0)
  UNION ALL
  SELECT format('parameter %s = %s', name, lower(value)) FROM (${MEANINGS}) AS meanings
  UNION ALL
  SELECT format('database %I', datname) FROM (${DATABASES}) AS bases`

const DATABASES = 'SELECT datname FROM pg_catalog.pg_database WHERE datallowconn AND NOT datistemplate'

/** Parameters that change what the statements of clients mean, as the server's files have them. initdb sets some by the host's locale. */
const MEANINGS = `SELECT lower(name) AS name, coalesce((SELECT setting FROM pg_catalog.pg_file_settings AS file
    WHERE lower(file.name) = lower(known.name) AND applied ORDER BY seqno DESC LIMIT 1), boot_val) AS value
  FROM pg_catalog.pg_settings AS known WHERE name IN ('DateStyle', 'IntervalStyle', 'TimeZone', 'lc_monetary', 'lc_numeric', 'lc_time',
    'default_text_search_config', 'default_transaction_isolation', 'bytea_output', 'standard_conforming_strings')`

/** The parameters in which both sides have to agree. @throws {ServerRefused} */
export async function sharedParameters(server: Server): Promise<Readonly<Record<string, string>>> {
  const rows = await server.rows(MAINTENANCE_DATABASE, MEANINGS)
  return Object.fromEntries(rows.flatMap(([name, value]) => (name && value ? [[name, value]] : [])))
}

/** Tables of which the rows would not arrive. */
const UNFOLLOWED = `SELECT format('rows of %s are not followed', class.oid::regclass)
  FROM pg_catalog.pg_class AS class JOIN pg_catalog.pg_namespace AS schema ON schema.oid = relnamespace
  WHERE relkind = 'r' AND relpersistence = 'p' AND ${OWN} AND NOT EXISTS (
    SELECT FROM pg_catalog.pg_subscription_rel JOIN pg_catalog.pg_subscription AS subscription ON subscription.oid = srsubid
    WHERE srrelid = class.oid AND subname = '${UPGRADE_ROLE}' AND srsubstate = 'r')`

/**
 * Compares two sides of an upgrade, except for their rows.
 * @param there the side where clients are
 * @param here the side that follows
 */
export async function compareSides(
  there: Server,
  here: Server,
  { databases, agents }: { readonly databases: readonly string[]; readonly agents: readonly string[] },
): Promise<readonly Differences[]> {
  const found = [differencesOf(null, ...(await linesOf(there, here, MAINTENANCE_DATABASE, clusterSql(agents))))]
  const newer = texts(await there.rows(MAINTENANCE_DATABASE, DATABASES)).filter((name) => !databases.includes(name))
  for (const name of newer)
    found.push(differencesOf(name, [`rows of database ${name}, which is newer than the upgrade`], []))
  for (const database of databases) {
    found.push(differencesOf(database, ...(await linesOf(there, here, database, DEFINITIONS))))
    found.push(differencesOf(database, [], await unfollowedTables(here, database)))
  }
  return found.filter((one) => one !== null)
}

/** @returns a line for each table that the subscription of this side does not know */
export async function unfollowedTables(server: Server, database: string): Promise<readonly string[]> {
  return texts(await server.rows(database, UNFOLLOWED))
}

async function linesOf(there: Server, here: Server, database: string, sql: string): Promise<[string[], string[]]> {
  const [one, other] = await Promise.all([there.rows(database, sql), here.rows(database, sql)])
  return [texts(one), texts(other)]
}

function texts(rows: Awaited<ReturnType<Server['rows']>>): string[] {
  return rows.flatMap(([line]) => (line ? [line] : []))
}
