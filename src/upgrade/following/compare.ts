/*
 * Logical replication carries no schema changes. So before the cutover of a logical upgrade, the definitions of both clusters are compared, and so is
 * the list of replicated tables. The publisher is the cluster that serves the clients.
 */
import { parseJson } from '../../cluster/text/json.ts'
import * as s from '../../cluster/text/schema.ts'
import { quoteLiteral } from '../../cluster/text/sql.ts'
import { type Definition, type Differences, differencesOf, lookalikes, unmatched } from '../core/differences.ts'
import {
  COMPARISON_SETTINGS,
  MAINTENANCE_DATABASE,
  queryColumn,
  type Server,
  USER_DATABASES_SQL,
  versionOf,
} from '../server.ts'
import { clusterDefinitions, databaseDefinitions, digest, SEMANTIC_SETTINGS, USER_SCHEMA } from './definitions.ts'
import { UPGRADE_ROLE } from './side.ts'

const TEMPLATES = `SELECT datname FROM pg_catalog.pg_database WHERE datallowconn AND datistemplate AND datname <> 'template0'`

/** The parameters in which the old and the new cluster have to agree. @throws {ServerRefused} */
export async function sharedParameters(server: Server): Promise<Readonly<Record<string, string>>> {
  const rows = await server.rows(MAINTENANCE_DATABASE, SEMANTIC_SETTINGS)
  return Object.fromEntries(rows.flatMap(([name, value]) => (name && value ? [[name, value]] : [])))
}

/** Selects the tables whose rows the subscription would not receive. */
const UNREPLICATED_TABLES = `SELECT format('rows of %s are not followed', class.oid::regclass)
  FROM pg_catalog.pg_class AS class JOIN pg_catalog.pg_namespace AS schema ON schema.oid = relnamespace
  WHERE relkind = 'r' AND relpersistence = 'p' AND ${USER_SCHEMA} AND NOT EXISTS (
    SELECT FROM pg_catalog.pg_subscription_rel JOIN pg_catalog.pg_subscription AS subscription ON subscription.oid = srsubid
    WHERE srrelid = class.oid AND subname = '${UPGRADE_ROLE}' AND srsubstate = 'r')`

/**
 * Compares the two clusters of a logical upgrade, except for their rows. `databases` are those that the upgrade replicates, and `agents` the roles
 * that each cluster's agents create by themselves.
 */
export async function compareSides(
  publisher: Server,
  subscriber: Server,
  { databases, agents }: { readonly databases: readonly string[]; readonly agents: readonly string[] },
): Promise<readonly Differences[]> {
  const [publisherVersion, subscriberVersion] = await Promise.all([versionOf(publisher), versionOf(subscriber)])
  // Compares the objects of one database, or with `null` those of the whole cluster, such as roles.
  const compare = async (database: string | null, sql: (version: number) => string): Promise<Differences | null> => {
    const where = database ?? MAINTENANCE_DATABASE
    const [one, other] = await Promise.all([
      definitionsOf(publisher, where, sql(publisherVersion)),
      definitionsOf(subscriber, where, sql(subscriberVersion)),
    ])
    const [onlyOnPublisher, onlyOnSubscriber] = [unmatched(one, other), unmatched(other, one)]
    // Two versions may print one definition differently. So pairs that look alike are created on the newer server, by their `probe` statements, and
    // are compared as it prints them.
    const pairs = lookalikes(onlyOnPublisher, onlyOnSubscriber)
    const probes = pairs.map(([first, second]) => [first.probe ?? '', second.probe ?? ''] as const)
    const verdicts = await areDefinitionsEqual(
      publisherVersion > subscriberVersion ? publisher : subscriber,
      where,
      probes,
    )
    const equalDefinitions = new Set(pairs.filter((_, i) => verdicts[i]).flat())
    const lines = (all: readonly Definition[]): readonly string[] =>
      all.filter((own) => !equalDefinitions.has(own)).map(({ line }) => line)
    return differencesOf(database, lines(onlyOnPublisher), lines(onlyOnSubscriber))
  }
  const found = [await compare(null, (version) => clusterDefinitions(agents, version))]
  const addedDatabases = (await queryColumn(publisher, USER_DATABASES_SQL)).filter((name) => !databases.includes(name))
  for (const name of addedDatabases)
    found.push(differencesOf(name, [`rows of database ${name}, which is newer than the upgrade`], []))
  for (const database of new Set([...databases, ...(await sharedTemplates(publisher, subscriber))]))
    found.push(await compare(database, () => databaseDefinitions(agents)))
  for (const database of databases)
    found.push(differencesOf(database, [], await unreplicatedTables(subscriber, database)))
  return found.filter((one) => one !== null)
}

/** @returns a line for each table that the subscription on this server does not know, or has not finished copying */
export function unreplicatedTables(server: Server, database: string): Promise<readonly string[]> {
  return queryColumn(server, UNREPLICATED_TABLES, database)
}

/**
 * Returns the template databases that both clusters have. They are copied once and not replicated.
 * @throws {ServerRefused}
 */
export async function sharedTemplates(publisher: Server, subscriber: Server): Promise<readonly string[]> {
  const known = await queryColumn(subscriber, TEMPLATES)
  return (await queryColumn(publisher, TEMPLATES)).filter((name) => known.includes(name))
}

async function definitionsOf(server: Server, database: string, sql: string): Promise<readonly Definition[]> {
  return (await server.rows(database, `${COMPARISON_SETTINGS}; ${sql}`)).map(([line, printed, probe]) => {
    const pieces = s.read(s.goodItems(s.text), parseJson(printed ?? '[]')) ?? []
    return { line: String(line), pieces, probe: probe ?? null }
  })
}

/** Each statement is a subtransaction, and more than 64 of them in one transaction slow the standbys down. */
const PAIRS_AT_ONCE = 25

/**
 * Two major versions print the same view, rule or function differently, and so does one version after a dump and a restore.
 * So this lets one server create both objects of each pair, and compares the definitions as that server prints them.
 * The temporary objects are rolled back, and no query or function body in them is run.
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
