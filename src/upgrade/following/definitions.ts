/*
 * Logical replication carries no DDL and no roles. So before the clients of a logical upgrade move, both clusters describe their objects with these
 * queries, and the results are compared as text. The queries must give the same lines on every major version.
 */
import { quoteLiteral } from '../../cluster/text/sql.ts'
import { UPGRADE_ROLE } from './side.ts'

// Each query returns one line for each object. Two major versions may print the same SQL, such as a view or a constraint, differently. So a line that
// contains printed SQL comes with those pieces of SQL and with a statement that puts them into the temporary object `probe`, from which one server
// can print both sides' SQL again (compare.ts).

export const USER_SCHEMA = `nspname !~ '^pg_' AND nspname NOT IN ('information_schema', '${UPGRADE_ROLE}')`
/** Objects with a lower OID were made by initdb. */
const FIRST_USER_OID = 16384

/** Leaves out objects that are part of an extension or of another object, because they follow from the definition of that extension or object. */
const standsAlone = (catalog: string, oid: string, kinds = `'e', 'i'`): string =>
  `${oid} NOT IN (SELECT objid FROM pg_depend WHERE classid = '${catalog}'::regclass AND objsubid = 0 AND deptype IN (${kinds}))`
/** Builds SQL that joins the items of an array in an order that does not depend on the locale. */
const sorted = (array: string): string =>
  `(SELECT string_agg(item::text, ', ' ORDER BY item::text COLLATE "C") FROM unnest(${array}) AS item)`
/** Hashes a text that is long or may be secret. It avoids md5(), which raises an error in FIPS mode. */
export const digest = (text: string, length = 12): string =>
  `left(encode(sha256(convert_to(${text}, getdatabaseencoding())), 'hex'), ${length})`
const roleName = (oid: string): string => `CASE ${oid} WHEN 0 THEN 'PUBLIC' ELSE ${oid}::regrole::text END`
const collation = (oid: string): string => `(SELECT collname FROM pg_collation WHERE oid = ${oid})`
/** Builds SQL for an array of an index's predicate and of its columns that are expressions. */
const indexExpressions = (oid: string): string => `(SELECT pg_get_expr(indpred, indrelid) || ARRAY(
    SELECT pg_get_indexdef(indexrelid, place, false) FROM generate_series(1, indnatts) AS place WHERE indkey[place - 1] = 0)
  FROM pg_index WHERE indexrelid = ${oid})`

/** The WITH clause on which the queries below build: the user's schemas, relations, functions and types. Invalid indexes are left out. */
const OBJECTS = `schemas AS (SELECT oid FROM pg_namespace WHERE ${USER_SCHEMA}),
  relations AS (SELECT oid AS id, oid::regclass::text AS name, * FROM pg_class WHERE relnamespace IN (TABLE schemas)
    AND ${standsAlone('pg_class', 'oid', `'e'`)} AND oid NOT IN (SELECT indexrelid FROM pg_index WHERE NOT indisvalid)),
  functions AS (SELECT oid AS id, * FROM pg_proc WHERE pronamespace IN (TABLE schemas) AND ${standsAlone('pg_proc', 'oid')}),
  types AS (SELECT oid AS id, * FROM pg_type WHERE typnamespace IN (TABLE schemas) AND ${standsAlone('pg_type', 'oid')})`

/** Each query returns lines that are compared as they are. */
const PLAIN_QUERIES = [
  `SELECT format('%s %s (%s)', (pg_identify_object('pg_class'::regclass, id, 0)).type, name, (SELECT string_agg(concat_ws(' ', quote_ident(attname),
        format_type(atttypid, atttypmod), 'collate ' || nullif(${collation('attcollation')}, 'default'), CASE WHEN attnotnull THEN 'not null' END,
        CASE WHEN NOT relispartition THEN 'identity ' || nullif(attidentity::text, '') END), ', ' ORDER BY attnum)
      FROM pg_attribute WHERE attrelid = id AND attnum > 0 AND NOT attisdropped))
    FROM relations WHERE relkind IN ('r', 'p', 'f', 'v', 'm', 'c')`,
  `SELECT name || ': ' || unnest(ARRAY['owner ' || relowner::regrole, 'options ' || ${sorted('reloptions')},
      (SELECT 'TOAST options ' || ${sorted('toast.reloptions')} FROM pg_class AS toast WHERE toast.oid = relations.reltoastrelid),
      (SELECT 'access method ' || amname FROM pg_am WHERE oid = relam AND amname <> 'heap'),
      CASE WHEN relkind = 'r' AND relpersistence = 'u' THEN 'unlogged' END,
      CASE WHEN relkind = 'r' THEN 'replica identity ' || nullif(relreplident::text, 'd') END,
      CASE WHEN relrowsecurity THEN 'row level security' END, CASE WHEN relforcerowsecurity THEN 'forced row level security' END,
      'partition ' || pg_get_expr(relpartbound, id)])
    FROM relations WHERE relkind NOT IN ('i', 'I')`,
  `SELECT format('%s: parent %s is %s', name, inhseqno, inhparent::regclass) FROM relations JOIN pg_inherits ON inhrelid = id`,
  `SELECT format('%s: column %s has ', name, CASE WHEN relkind IN ('i', 'I') THEN attnum::text ELSE quote_ident(attname) END) || nullif(concat_ws(', ',
      'statistics ' || nullif(attstattarget, -1), ${digest(sorted('attfdwoptions'))},
      ${sorted(`ARRAY(SELECT one FROM unnest(attoptions) AS one WHERE one ~ '^n_distinct')`)},
      CASE WHEN relkind = 'r' THEN 'storage ' || nullif(attstorage, typstorage)::text END,
      CASE WHEN relkind = 'r' AND attlen < 0 THEN 'compression ' || nullif(to_jsonb(part)->>'attcompression', '') END), '')
    FROM relations JOIN pg_attribute AS part ON attrelid = id AND attnum > 0 JOIN pg_type ON pg_type.oid = atttypid`,
  `SELECT format('sequence %s %s %s', name, seqtypid::regtype, to_jsonb(pg_sequence) - 'seqrelid' - 'seqtypid')
    FROM relations JOIN pg_sequence ON seqrelid = id`,
  `SELECT format('sequence %s belongs to %s', name, (pg_identify_object(refclassid, refobjid, refobjsubid)).identity)
    FROM relations JOIN pg_depend ON classid = 'pg_class'::regclass AND objid = id WHERE relkind = 'S' AND refobjsubid > 0`,
  `SELECT format('%s: server %I, options %s', name, srvname, ${digest(sorted('ftoptions'))})
    FROM relations JOIN pg_foreign_table ON ftrelid = id JOIN pg_foreign_server AS server ON server.oid = ftserver`,
  `SELECT format('aggregate %s, owner %s: %s', id::regprocedure, proowner::regrole,
      ${digest(`(to_jsonb(pg_aggregate) - 'aggsortop' - 'aggtranstype' - 'aggmtranstype')::text`)})
    FROM functions JOIN pg_aggregate ON aggfnoid = id`,
  `SELECT format('schema %I: owner %s', nspname, nspowner::regrole) FROM pg_namespace WHERE ${USER_SCHEMA} AND nspname <> 'public'`,
  `SELECT format('extension %I %s in %s', extname, extversion, extnamespace::regnamespace) FROM pg_extension`,
  `SELECT format('large objects: %s; no replication carries them', count(*)) FROM pg_largeobject_metadata HAVING count(*) > 0`,
]

/** Maps the catalog of each rarer kind of object to the attributes that define it beside its name. */
const RARE_OBJECTS: Readonly<Record<string, string>> = {
  pg_cast: 'castfunc::regprocedure, castcontext, castmethod',
  pg_collation: `collprovider, collisdeterministic, coalesce(to_jsonb(own)->>'colllocale', to_jsonb(own)->>'colliculocale', collcollate::text)`,
  pg_conversion: 'conproc, condefault',
  pg_event_trigger: 'evtevent, evtfoid::regproc, evtenabled, evttags',
  pg_foreign_data_wrapper: `fdwhandler::regproc, ${digest(sorted('fdwoptions'))}`,
  pg_foreign_server: `srvowner::regrole, srvtype, srvversion, ${digest(sorted('srvoptions'))}`,
  pg_opclass: 'opcintype::regtype, opcdefault',
  pg_operator: 'oprcode, oprcom::regoperator, oprnegate::regoperator, oprrest, oprjoin, oprcanmerge, oprcanhash',
  pg_publication: 'puballtables, pubinsert, pubupdate, pubdelete, pubtruncate',
  pg_publication_rel: 'prrelid::regclass',
  pg_statistic_ext:
    'stxrelid::regclass, ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = stxrelid AND attnum = ANY (stxkeys) ORDER BY 1), stxkind',
  pg_ts_config: digest(
    sorted(
      'ARRAY(SELECT (maptokentype, mapseqno, mapdict::regdictionary)::text FROM pg_ts_config_map WHERE mapcfg = own.oid)',
    ),
  ),
  pg_ts_dict: `replace(dictinitoption, '''', '')`,
  pg_user_mapping: digest(sorted('umoptions')),
}

const rareObjectLines = ([catalog, attributes]: readonly [string, string]): string =>
  `SELECT concat_ws(' ', type, identity || ':', ${attributes}) FROM ${catalog} AS own, pg_identify_object(own.tableoid, own.oid, 0)
    WHERE own.oid >= ${FIRST_USER_OID} AND identity !~ '^(${UPGRADE_ROLE}|pg_)' AND ${standsAlone(catalog, 'own.oid')}`

/** Each query returns a line, the expressions in it, and the FROM list in which they can be parsed. */
const WITH_EXPRESSIONS = [
  `SELECT concat_ws(', ', pg_get_indexdef(id), CASE WHEN indisreplident THEN 'replica identity' END, CASE WHEN indisclustered THEN 'clustered' END),
      ${indexExpressions('id')}, indrelid::regclass::text
    FROM relations JOIN pg_index ON indexrelid = id`,
  // NOT NULL is a constraint from 18 on only, and each version has its own names for those that partitions inherit.
  `SELECT format('%s: constraint %I %s', name, conname, pg_get_constraintdef(own.oid)),
      pg_get_expr(conbin, id) || CASE contype WHEN 'x' THEN ${indexExpressions('conindid')} END, name
    FROM relations JOIN pg_constraint AS own ON conrelid = id WHERE contype NOT IN ('n', 't') AND conparentid = 0`,
  `SELECT format('%s: column %I %s %s', name, attname, CASE attgenerated WHEN '' THEN 'default' ELSE 'generated (' || attgenerated::text || ')' END, body),
      ARRAY[body], name
    FROM relations JOIN pg_attrdef ON adrelid = id JOIN pg_attribute ON attrelid = id AND attnum = adnum, pg_get_expr(adbin, id) AS body`,
  `SELECT format('%s: partition by %s', name, pg_get_partkeydef(id)), ARRAY[pg_get_expr(partexprs, id)], name
    FROM relations JOIN pg_partitioned_table ON partrelid = id`,
  `SELECT format('%s: %s policy %I for %s to %s using (%s) with check (%s)', name, CASE WHEN polpermissive THEN 'permissive' ELSE 'restrictive' END,
      polname, polcmd, ${sorted(`ARRAY(SELECT ${roleName('one')} FROM unnest(polroles) AS one)`)}, reading, writing), ARRAY[reading, writing], name
    FROM relations JOIN pg_policy ON polrelid = id, pg_get_expr(polqual, id) AS reading, pg_get_expr(polwithcheck, id) AS writing`,
  // Before 15 the triggers that partitions inherit count as internal.
  `SELECT format('%s, enabled %s', body, tgenabled), ARRAY[substring(body FROM ' WHEN [(](.*)[)] EXECUTE ')], format('%1$s AS old, %1$s AS new', name)
    FROM relations JOIN pg_trigger AS own ON tgrelid = id, pg_get_triggerdef(own.oid) AS body
    WHERE NOT tgisinternal OR tgconstraint = 0 OR tgfoid >= ${FIRST_USER_OID}`,
  `SELECT concat_ws(' ', 'type', id::regtype, format_type(nullif(typbasetype, 0), typtypmod), CASE WHEN typnotnull THEN 'not null' END,
      'collate ' || nullif(${collation('typcollation')}, 'default'), 'default ' || body,
      (SELECT array_agg(enumlabel ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = id),
      (SELECT format('range of %s %s %s', rngsubtype::regtype, rngcanonical, rngsubdiff) FROM pg_range WHERE rngtypid = id), 'owner', typowner::regrole),
      ARRAY[body], '(SELECT) AS nothing'
    FROM types, pg_get_expr(typdefaultbin, 0) AS body`,
  `SELECT format('type %s: constraint %I %s', id::regtype, conname, pg_get_constraintdef(own.oid)), ARRAY[pg_get_expr(conbin, 0)],
      format('(SELECT NULL::%s AS value) AS domain', format_type(typbasetype, typtypmod))
    FROM types JOIN pg_constraint AS own ON contypid = id WHERE contype = 'c'`,
]

/** Builds SQL that replaces the first `piece` in the text with `other`. */
const replaceFirst = (text: string, piece: string, other: string): string =>
  `overlay(${text} PLACING '${other}' FROM greatest(strpos(${text}, ${piece}), 1) FOR length(${piece}))`

/** Each query returns the name of an object, and its whole definition as a statement that creates `probe`. */
const WITH_BODIES = [
  `SELECT 'view ' || name, 'CREATE TEMP VIEW probe AS ' || pg_get_viewdef(id) FROM relations WHERE relkind IN ('v', 'm')`,
  `SELECT format('function %s, owner %s', id::regprocedure, proowner::regrole),
      ${replaceFirst('body', `format(' %s.', pronamespace::regnamespace)`, ' pg_temp.')}
    FROM (SELECT *, pg_get_functiondef(id) AS body FROM functions WHERE prokind <> 'a' OFFSET 0) AS printed`,
  `SELECT format('rule %I on %s, enabled %s', rulename, name, ev_enabled),
      format('CREATE TEMP TABLE probe (LIKE %s); ', name) || ${replaceFirst('body', `(' TO ' || name)`, ' TO pg_temp.probe')}
    FROM relations JOIN pg_rewrite AS own ON ev_class = id AND rulename <> '_RETURN', pg_get_ruledef(own.oid) AS body`,
]

/** Each entry has the catalog, the kind for `acldefault`, and the columns with the owner, the privileges and the schema. */
const PRIVILEGE_CATALOGS: readonly (readonly [string, string, string, string, string])[] = [
  ['pg_class', `CASE relkind WHEN 'S' THEN 's' ELSE 'r' END`, 'relowner', 'relacl', 'relnamespace'],
  ['pg_proc', `'f'`, 'proowner', 'proacl', 'pronamespace'],
  ['pg_type', `'T'`, 'typowner', 'typacl', 'typnamespace'],
  ['pg_namespace', `'n'`, 'nspowner', 'nspacl', 'oid'],
  ['pg_language', `'l'`, 'lanowner', 'lanacl', 'NULL'],
  ['pg_foreign_data_wrapper', `'F'`, 'fdwowner', 'fdwacl', 'NULL'],
  ['pg_foreign_server', `'S'`, 'srvowner', 'srvacl', 'NULL'],
]

/**
 * Selects how privileges differ from the defaults, because pg_upgrade drops an ACL that only repeats them. MAINTAIN is left out, because ALL
 * includes it only from 17 on. On the system catalogs only grants to the roles of users count, because each version has its own privileges
 * there.
 */
function privilegeLines(agents: readonly string[]): string {
  const lists = PRIVILEGE_CATALOGS.map(
    ([catalog, kind, owner, rights, schema]) =>
      `SELECT tableoid, oid, 0, ${rights}, acldefault((${kind})::"char", ${owner}), ${schema}::oid FROM ${catalog} WHERE ${rights} IS NOT NULL`,
  )
  const items = (list: string): string =>
    `SELECT grantee, privilege_type, is_grantable FROM aclexplode(nullif(${list}, '{}'))`
  return `SELECT format('%s %s: %s %s %s', type, identity,
      string_agg(privilege_type || CASE WHEN is_grantable THEN ' with grant option' ELSE '' END, ', ' ORDER BY privilege_type, is_grantable),
      change, ${roleName('grantee')})
    FROM (${lists.join(' UNION ALL ')}
      UNION ALL SELECT class.tableoid, class.oid, attnum, attacl, NULL, relnamespace
        FROM pg_attribute JOIN pg_class AS class ON class.oid = attrelid WHERE attacl IS NOT NULL AND NOT attisdropped
      UNION ALL SELECT tableoid, oid, 0, defaclacl, NULL, NULL FROM pg_default_acl) AS lists(catalog, id, part, rights, usual, home),
      pg_identify_object(catalog, id, part),
      LATERAL (SELECT 'granted to' AS change, * FROM (${items('rights')} EXCEPT ${items('usual')}) AS more
        UNION ALL SELECT 'revoked from', * FROM (${items('usual')} EXCEPT ${items('rights')}) AS fewer) AS changes
    WHERE privilege_type <> 'MAINTAIN' AND (home IS NULL OR home IN (TABLE schemas) OR home = 'pg_catalog'::regnamespace
      AND grantee >= ${FIRST_USER_OID} AND pg_get_userbyid(grantee) NOT IN (${agents.map(quoteLiteral).join(', ')}))
    GROUP BY type, identity, change, grantee`
}

/**
 * Builds the query that describes all objects of one database.
 * @param agents roles that the agents of each cluster create by themselves
 */
export function databaseDefinitions(agents: readonly string[]): string {
  const all = (queries: readonly string[]): string => queries.join('\nUNION ALL ')
  return `WITH ${OBJECTS} SELECT * FROM (
    SELECT line, NULL::json AS pieces, NULL AS probe FROM (${all([...PLAIN_QUERIES, ...Object.entries(RARE_OBJECTS).map(rareObjectLines), privilegeLines(agents)])}) AS plain(line)
    UNION ALL SELECT line, to_json(array_remove(pieces, NULL)),
        'CREATE TEMP VIEW probe AS SELECT ROW(' || nullif(array_to_string(pieces, ', '), '') || ')::text AS pieces FROM ' || source
      FROM (${all(WITH_EXPRESSIONS)}) AS printed(line, pieces, source)
    UNION ALL SELECT name || ': definition ' || ${digest('probe')}, json_build_array(${digest('probe')}), probe FROM (${all(WITH_BODIES)}) AS bodies(name, probe)
  ) AS lines WHERE line IS NOT NULL ORDER BY line COLLATE "C"`
}

/**
 * Selects the parameters that change what the statements of clients mean, as the server's files have them. initdb sets some of them by the
 * host's locale.
 */
export const SEMANTIC_SETTINGS = `SELECT lower(name) AS name, coalesce((SELECT setting FROM pg_catalog.pg_file_settings AS file
    WHERE lower(file.name) = lower(known.name) AND applied ORDER BY seqno DESC LIMIT 1), boot_val) AS value
  FROM pg_catalog.pg_settings AS known WHERE name IN ('DateStyle', 'IntervalStyle', 'TimeZone', 'lc_monetary', 'lc_numeric', 'lc_time',
    'default_text_search_config', 'default_transaction_isolation', 'bytea_output', 'standard_conforming_strings')`

const PARAMETER_PRIVILEGES = `UNION ALL SELECT format('parameter %s: %s granted to %s%s', parname, privilege_type, ${roleName('grantee')},
    CASE WHEN is_grantable THEN ' with grant option' END) FROM pg_parameter_acl, aclexplode(paracl)`

/**
 * Selects the roles, their settings, and the databases. Passwords and the values of settings appear only as digests. The passwords of the `agents`
 * roles are not compared. `datconnlimit` is -2 for a database whose DROP was interrupted.
 */
export function clusterDefinitions(agents: readonly string[], version: number): string {
  return `SELECT format('role %I (%s, password %s)', rolname,
      (SELECT string_agg(concat_ws(' ', substr(key, 4), nullif(value, 'true')), ', ' ORDER BY key COLLATE "C")
        FROM jsonb_each_text(to_jsonb(own) - 'oid' - 'rolname' - 'rolpassword') WHERE value NOT IN ('false', '-1')),
      CASE WHEN rolname IN (${agents.map(quoteLiteral).join(', ')}) THEN 'of agents' ELSE ${digest(`coalesce(rolpassword, '')`, 6)} END)
    FROM pg_authid AS own WHERE rolname !~ '^pg_' AND rolname <> '${UPGRADE_ROLE}'
  UNION ALL
  -- Before 16 a membership has no options of its own for INHERIT and SET.
  SELECT concat_ws(', ', format('%I is in %s', rolname, roleid::regrole), CASE WHEN bool_or(admin_option) THEN 'admin' END,
      CASE WHEN NOT bool_or(coalesce((to_jsonb(link)->>'inherit_option')::boolean, rolinherit)) THEN 'no inherit' END,
      CASE WHEN NOT bool_or((to_jsonb(link)->>'set_option')::boolean) THEN 'no set' END)
    FROM pg_auth_members AS link JOIN pg_roles AS own ON own.oid = member WHERE rolname !~ '^pg_' GROUP BY rolname, roleid
  UNION ALL
  -- pg_upgrade quotes lists in its own way. Whether a database is read-only goes along with the clients.
  SELECT format('setting %s of %s (%s)', name, concat_ws(' in ', nullif(setrole, 0)::regrole, datname),
      ${digest(`translate(substr(setting, length(name) + 2), CASE WHEN name ~ '_(path|libraries|tablespaces)$' THEN '" ' ELSE '' END, '')`, 6)})
    FROM pg_db_role_setting LEFT JOIN pg_database ON oid = setdatabase, unnest(setconfig) AS setting, lower(split_part(setting, '=', 1)) AS name
    WHERE CASE setrole WHEN 0 THEN setdatabase <> 0 AND name <> 'default_transaction_read_only' ELSE pg_get_userbyid(setrole) <> '${UPGRADE_ROLE}' END
  UNION ALL
  SELECT format('parameter %s = %s', name, lower(value)) FROM (${SEMANTIC_SETTINGS}) AS meanings
  UNION ALL
  SELECT format('%sdatabase %I (owner %s, connection limit %s, %s, %s, %s)', CASE WHEN datistemplate THEN 'template ' END, datname,
      datdba::regrole, datconnlimit, pg_encoding_to_char(encoding), datcollate, datctype)
    FROM pg_database WHERE datname <> 'template0' AND datconnlimit <> -2
  ${version < 150_000 ? '' : PARAMETER_PRIVILEGES}`
}
