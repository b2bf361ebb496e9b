/*
 * A logical upgrade has to know whether both clusters define a view, a rule or a function alike. Their texts cannot be compared directly: two major
 * versions print the same definition differently, and so does one version after a dump and a restore.
 */
import { quoteLiteral } from '../../cluster/text/sql.ts'
import { COMPARISON_SETTINGS, type Server } from '../server.ts'
import { digest } from './definitions.ts'

/** Each statement is a subtransaction, and more than 64 of them in one transaction slow the standbys down. */
const PAIRS_AT_ONCE = 25

/**
 * Lets one server create both objects of each pair, and compares the definitions as that server prints them. The temporary objects are rolled back,
 * and no query or function body in them is run.
 * @param pairs statements that create a temporary view, rule or function; a view or a rule must belong to the relation `pg_temp.probe`
 * @returns for each pair whether both define the same. It is also false if the server refuses one
 * @throws {ServerRefused}
 */
export async function areDefinitionsEqual(
  server: Server,
  database: string,
  pairs: readonly (readonly [string, string])[],
): Promise<readonly boolean[]> {
  const verdicts: boolean[] = []
  for (let at = 0; at < pairs.length; at += PAIRS_AT_ONCE) {
    const statements = pairs.slice(at, at + PAIRS_AT_ONCE).flat()
    const body = `DECLARE statement text; printed text; digests text[]; BEGIN
  FOREACH statement IN ARRAY ARRAY[${statements.map(quoteLiteral).join(', ')}] LOOP
    printed := NULL;
    BEGIN
      EXECUTE statement;
      printed := coalesce((SELECT pg_get_ruledef(oid) FROM pg_rewrite WHERE ev_class = to_regclass('pg_temp.probe')),
        (SELECT pg_get_functiondef(oid) FROM pg_proc WHERE pronamespace = pg_my_temp_schema()));
      RAISE 'roll back';
    EXCEPTION WHEN OTHERS THEN digests := digests || ${digest('printed', 64)};
    END;
  END LOOP;
  PERFORM set_config('matriarch_upgrade.digests', digests::text, true);
END`
    const rows = await server.rows(
      database,
      `${COMPARISON_SETTINGS}; SET LOCAL check_function_bodies = off; SET LOCAL synchronous_commit = off; DO ${quoteLiteral(body)};
      SELECT unnest(current_setting('matriarch_upgrade.digests')::text[])`,
    )
    const digests = rows.map(([one]) => one)
    for (let i = 0; i < statements.length; i += 2) verdicts.push(Boolean(digests[i]) && digests[i] === digests[i + 1])
  }
  return verdicts
}
