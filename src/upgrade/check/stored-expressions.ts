import type { PathFunction } from '../core/facts.ts'
import type { Server } from '../server.ts'

// In a logical upgrade, the subscriber evaluates the expressions of indexes, constraints, partition keys and generated columns again, and may get
// another result than the publisher. These catalog queries find the two causes for `upgrade check`: functions that depend on `search_path`, which is
// empty in a subscription's worker, and functions whose results change between major versions. An OID from 16384 on is a user's object.

/** Selects the schemas that are not system schemas. */
const OUTSIDE_CATALOG = `(SELECT oid FROM pg_namespace WHERE nspname !~ '^pg_' AND nspname <> 'information_schema')`

/**
 * Selects the words in the body of the function with the SQL alias `own`. `prefix` is the `.`, `::`, FROM, JOIN or AS before a word, and `is_call`
 * says that `(` follows it. Only the text of the body shows which objects such a function uses.
 */
const BODY_WORDS = `(SELECT coalesce(part[2], lower(part[3])) AS word, coalesce(part[1], '') AS prefix, part[4] IS NOT NULL AS is_call
  FROM regexp_matches(regexp_replace(own.prosrc, '^\\s*--.*$', '', 'gn'),
    '([.]|::|\\m(?:from|join|as)\\s)?\\s*(?:"([^"\\n'']+)"|([[:alpha:]_][[:alnum:]_$]*))(\\s*[(])?', 'gi') AS part)`

/** Selects the function that a row of pg_depend refers to, directly or through an operator. */
const REFERRED_FUNCTION = `CASE refclassid WHEN 'pg_proc'::regclass THEN refobjid
  WHEN 'pg_operator'::regclass THEN (SELECT oprcode::oid FROM pg_operator WHERE oid = refobjid) END`
/** Matches a user's function that is not compiled and has no `SET search_path`, so that it resolves names by the path of its caller. */
const TAKES_CALLERS_PATH = `own.oid >= 16384 AND coalesce(own.proconfig::text, '') !~ 'search_path='
  AND own.prolang NOT IN (SELECT oid FROM pg_language WHERE lanname IN ('c', 'internal'))`

/**
 * Selects the functions that resolve a name by `search_path`, and that an index, a constraint, a partition key or a generated column calls, directly
 * or not. Each comes with the schemas that have these names. An overload of a built-in name for a user-defined type, such as `=` of citext, counts
 * only where a value of such a type can occur.
 * - `reached` has the functions that such expressions call, and `bodies` those of them that use the caller's path.
 * - `names` has the objects outside the system schemas, each with its schema in `home`. `is_overload` marks a function with a built-in name and an
 *   argument of a user-defined type. `is_typed` marks a function that returns such a type, and every object that is no function.
 * - `mentions` has the words in the bodies that match such a name.
 * - `uses` has the mentions without a schema, and the operators.
 */
export const PATH_FUNCTIONS = `WITH RECURSIVE reached(id) AS (
    SELECT own.oid FROM pg_depend JOIN pg_proc AS own ON own.oid = ${REFERRED_FUNCTION}
      WHERE classid IN ('pg_class'::regclass, 'pg_constraint'::regclass) OR classid = 'pg_attrdef'::regclass AND provolatile = 'i'
    UNION SELECT callee FROM reached JOIN pg_proc AS own ON own.oid = id, LATERAL (
        SELECT ${REFERRED_FUNCTION} FROM pg_depend WHERE classid = 'pg_proc'::regclass AND objid = id
        UNION SELECT other.oid FROM ${BODY_WORDS} AS words JOIN pg_proc AS other ON other.proname = word::name
          WHERE is_call AND prefix = '.') AS calls(callee)
      WHERE ${TAKES_CALLERS_PATH}),
  bodies AS (SELECT own.oid AS id, prosrc, proargnames, coalesce(proallargtypes, proargtypes::oid[]) || prorettype AS types
    FROM pg_proc AS own WHERE own.oid IN (TABLE reached) AND ${TAKES_CALLERS_PATH}),
  names AS (SELECT * FROM (
      SELECT proname::text AS word, pronamespace AS home, true AS is_function, 16384 <= ANY (proargtypes::oid[])
          AND proname IN (SELECT proname FROM pg_proc WHERE pronamespace = 'pg_catalog'::regnamespace) AS is_overload, prorettype >= 16384 AS is_typed
        FROM pg_proc
      UNION SELECT word::text, home, false, false, true FROM (SELECT typname, typnamespace FROM pg_type
        UNION ALL SELECT relname, relnamespace FROM pg_class WHERE relkind = 'S' UNION ALL SELECT collname, collnamespace FROM pg_collation
        UNION ALL SELECT cfgname, cfgnamespace FROM pg_ts_config UNION ALL SELECT dictname, dictnamespace FROM pg_ts_dict) AS others(word, home)
    ) AS known WHERE home IN ${OUTSIDE_CATALOG}),
  mentions AS (SELECT id, home, prefix, is_overload, is_typed FROM bodies AS own, LATERAL ${BODY_WORDS} AS words, names
    WHERE names.word = words.word AND CASE WHEN is_function THEN is_call ELSE prefix <> '' OR words.word <> ALL (coalesce(proargnames, '{}')) END),
  uses AS (SELECT id, home, is_overload FROM mentions WHERE prefix <> '.'
    UNION SELECT id, oprnamespace, greatest(oprleft, oprright) >= 16384 FROM bodies, regexp_replace(prosrc, 'operator\\s*[(][^)]*[.][^)]*[)]|:=', '', 'gi') AS body, pg_operator
      WHERE oprnamespace IN ${OUTSIDE_CATALOG} AND (strpos(body, oprname::text) > 0
        OR oprname::text ~ '^([<=>]+|!?~+[*]?)$' AND body ~* '!=|\\m(in|case|nullif|distinct|between|i?like|similar|using|natural)\\M'))
  SELECT id::regprocedure::text AS name, string_agg(DISTINCT home::regnamespace::text, ', ') AS schemas FROM uses JOIN bodies USING (id)
  WHERE NOT is_overload OR id IN (SELECT id FROM mentions WHERE is_typed AND NOT is_overload)
    OR EXISTS (SELECT FROM pg_type WHERE oid = ANY (types) AND (oid >= 16384 OR typtype = 'p'))
  GROUP BY id ORDER BY 1 LIMIT 100`

/**
 * Lists the functions of `PATH_FUNCTIONS`. The check is repeated during replication, because a new index can bring such a function into use.
 * @throws {ServerRefused}
 */
export async function searchPathFunctions(server: Server, database: string): Promise<readonly PathFunction[]> {
  const rows = await server.rows(database, `SET LOCAL jit = off; ${PATH_FUNCTIONS}`)
  return rows.map(([name, schemas]) => ({ name: String(name), schemas: String(schemas) }))
}

/** Matches functions whose results can change, because each major version has its own stemmers, stop words, unaccent rules and Unicode tables. */
const VERSION_DEPENDENT_CALL = `'(to_tsvector|to_tsquery|ts_lexize|ts_headline|unaccent|\\mnormalize|unicode_assigned|casefold)"?\\s*[(]|IS( \\w+)* NORMALIZED'`
/**
 * Builds the condition that an object depends on a function whose definition has such a call. `part` is a column number, or 0 for the whole object.
 */
const callsVersionDependent = (
  catalog: string,
  oid: string,
  part = '0',
): string => `EXISTS (SELECT FROM pg_depend JOIN pg_proc AS own ON own.oid = refobjid
  WHERE classid = '${catalog}'::regclass AND objid = ${oid} AND objsubid = ${part} AND refclassid = 'pg_proc'::regclass AND pg_get_functiondef(refobjid) ~* ${VERSION_DEPENDENT_CALL})`

/** Selects the columns and indexes that store results of functions whose results can change between major versions. */
export const VERSION_DEPENDENT = `SELECT format('column %s.%I', attrelid::regclass, attname) AS name
    FROM pg_attribute AS part JOIN pg_class AS class ON class.oid = attrelid LEFT JOIN pg_attrdef AS formula ON adrelid = attrelid AND adnum = attnum
    WHERE relkind IN ('r', 'p', 'm') AND NOT relispartition AND relnamespace IN ${OUTSIDE_CATALOG} AND (atttypid = 'tsvector'::regtype
      OR atthasdef AND to_json(part)->>'attgenerated' <> '' AND (pg_get_expr(adbin, adrelid) ~* ${VERSION_DEPENDENT_CALL}
        OR ${callsVersionDependent('pg_attrdef', 'formula.oid')} OR ${callsVersionDependent('pg_class', 'attrelid', 'attnum')}))
  UNION ALL SELECT 'index ' || indexrelid::regclass FROM pg_index WHERE (indexprs IS NOT NULL OR indpred IS NOT NULL)
    AND (pg_get_indexdef(indexrelid) ~* ${VERSION_DEPENDENT_CALL} OR ${callsVersionDependent('pg_class', 'indexrelid')})`
