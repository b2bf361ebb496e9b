import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import type { Server } from '../server.ts'
import { inspectSource } from './inspect.ts'
import { trySchema } from './schema-trial.ts'
import { availableExtensions, findInstallation, type Installation } from './target.ts'

const { signal } = new AbortController()
/** A database name with special characters. A user can choose such a name, so it must be quoted correctly for a shell, for SQL and for libpq. */
const ODD = "o'dd\\ name=x"

let cluster: TestCluster
let installed: Installation
const server: Server = { rows: async (_database, sql) => [[await cluster.sql(sql)]] }

before(async () => {
  await leaveRoot()
  cluster = await newCluster()
  await cluster.configure('wal_level = logical\nmax_prepared_transactions = 5\n')
  await cluster.start()
  const found = await findInstallation(
    (Number(await cluster.sql('SHOW server_version_num')) / 10_000) | 0,
    cluster.binDir,
    signal,
  )
  assert.ok('binDir' in found)
  installed = found
})

after(() => cluster?.remove())

test('the inspection of an empty cluster finds nothing that would hinder logical replication', async () => {
  const { databases, walLevel, ...others } = await inspectSource(server)
  assert.equal(walLevel, 'logical')
  assert.deepEqual([others.logicalSlots.count, others.preparedTransactions.count, others.superusers.count], [0, 0, 0])
  const [database] = databases
  assert.deepEqual(database?.tablesWithoutKey, [])
  assert.equal(database?.largeObjects, 0)
  assert.ok((await availableExtensions(installed))?.includes('plpgsql'))
})

test('the inspection finds what hinders logical replication, such as tables without a key, large objects, unlogged tables and prepared transactions', async () => {
  await cluster.sql(`
    CREATE TABLE keyless (a int); CREATE TABLE late (a int PRIMARY KEY DEFERRABLE); CREATE TABLE "Full" (a int);
    ALTER TABLE "Full" REPLICA IDENTITY FULL;
    CREATE TABLE good (a int PRIMARY KEY, t text);
    CREATE UNLOGGED TABLE fleeting (a int); CREATE MATERIALIZED VIEW old AS SELECT 1 AS a; SELECT lo_create(4711);
    CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN new; END';
    CREATE TRIGGER twice BEFORE INSERT ON good FOR EACH ROW EXECUTE FUNCTION f(); ALTER TABLE good ENABLE ALWAYS TRIGGER twice`)
  await cluster.sql("SELECT pg_create_logical_replication_slot('debezium', 'pgoutput')")
  await cluster.sql("BEGIN; INSERT INTO good VALUES (1); PREPARE TRANSACTION 'tx1'")
  const { databases, logicalSlots, preparedTransactions } = await inspectSource(server)
  const [database] = databases
  assert.deepEqual(database?.tablesWithoutKey.map(({ name }) => name).sort(), ['public.keyless', 'public.late'])
  assert.equal(database?.largeObjects, 1)
  assert.deepEqual(database?.unloggedTables.names, ['public.fleeting'])
  assert.deepEqual(database?.materializedViews.names, ['public.old'])
  assert.deepEqual(database?.replicaTriggers.names, ['twice on good'])
  assert.deepEqual([logicalSlots.names, preparedTransactions.names], [['debezium'], ['tx1']])
  await cluster.sql("ROLLBACK PREPARED 'tx1'")
})

test('a table with REPLICA IDENTITY FULL is still reported as lacking a key if one of its columns cannot be compared', async () => {
  const incomparable = ['json', 'xml', 'point', 'box', 'json[]', 'document', 'pair[]']
  const comparable = ['jsonb', 'varchar', 'cidr', 'name', 'int[]', 'mood', 'int4range', 'json, id int PRIMARY KEY']
  const tables = [...incomparable, ...comparable].map(
    (type) => `CREATE TABLE typed."of ${type}" (body ${type}); ALTER TABLE typed."of ${type}" REPLICA IDENTITY FULL;`,
  )
  await cluster.sql(`CREATE SCHEMA typed; CREATE DOMAIN document AS json; CREATE TYPE pair AS (a int, b document);
    CREATE TYPE mood AS ENUM ('good'); ${tables.join('')}`)
  const [database] = (await inspectSource(server)).databases
  const found = database?.tablesWithoutKey.filter(({ name }) => name.startsWith('typed.'))
  assert.deepEqual(
    found?.map(({ name, incomparableColumn }) => `${name}.${incomparableColumn}`).sort(),
    incomparable.map((type) => `typed."of ${type}".body`).sort(),
  )
})

test('a table whose replica identity index was dropped is reported as lacking a key', async () => {
  await cluster.sql(`
    CREATE TABLE orphan (a int NOT NULL); CREATE UNIQUE INDEX gone ON orphan (a);
    ALTER TABLE orphan REPLICA IDENTITY USING INDEX gone; DROP INDEX gone`)
  const [database] = (await inspectSource(server)).databases
  assert.ok(database?.tablesWithoutKey.some(({ name }) => name === 'public.orphan'))
})

test('a trial restore of the schema alone finds definitions that the new PostgreSQL release does not accept', async () => {
  await cluster.sql(`CREATE DATABASE "${ODD}"`)
  // The trial restore of the schema runs the expression of an index, and has to do so as the owner of the table.
  await cluster.sql(`CREATE ROLE app; CREATE SCHEMA AUTHORIZATION app; SET ROLE app; CREATE TABLE bait (a int PRIMARY KEY);
    CREATE FUNCTION who() RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN ASSERT current_user = 'app', current_user; RETURN 1; END $$;
    CREATE INDEX ON bait ((a + who()))`)
  const { icuVersion } = await inspectSource(server)
  const source = { host: cluster.socketDir, port: String(cluster.port), user: 'postgres', password: null }
  assert.deepEqual(await trySchema(source, ['postgres', ODD], installed, signal), {
    kind: 'tried',
    errors: [],
    icuVersion,
  })
  // This simulates an option that only a newer minor release knows.
  await cluster.sql(
    "UPDATE pg_attribute SET attoptions = attoptions || '{later_option=1}' WHERE attrelid = 'good'::regclass AND attname = 't'",
  )
  const trial = await trySchema(source, ['postgres', ODD], installed, signal)
  const message = 'unrecognized parameter "later_option"'
  assert.deepEqual(trial, { kind: 'tried', errors: [{ database: 'postgres', message }], icuVersion })
})

test('if initdb of the new version fails, its error message is reported, and not only its hint', async () => {
  const binDir = join(cluster.socketDir, 'broken')
  mkdirSync(binDir)
  const script = `#!/bin/sh\nexec '${join(installed.binDir, 'initdb')}' -L '${binDir}' "$@"\n`
  writeFileSync(join(binDir, 'initdb'), script, { mode: 0o755 })
  const source = { host: cluster.socketDir, port: String(cluster.port), user: 'postgres', password: null }
  const trial = await trySchema(source, ['postgres'], { ...installed, binDir }, signal)
  assert.ok(trial.kind === 'impossible' && trial.isInitdbBroken)
  assert.match(trial.reason, /^initdb: error: file ".*postgres\.bki" does not exist/)
})

test('a version that is not installed is reported with the folders that were searched', async () => {
  assert.deepEqual(await findInstallation(99, null, signal), ['/usr/lib/postgresql/99/bin', '/usr/pgsql-99/bin'])
})

test('the inspection finds forced row-level security and index functions that depend on search_path, which would stop a subscription', async () => {
  const calling = (name: string, call: string, setting = ''): string =>
    `CREATE FUNCTION ${name}(int) RETURNS int IMMUTABLE LANGUAGE plpgsql ${setting} AS 'BEGIN RETURN ${call}; END';
    CREATE INDEX ON good (${name}(a));`
  await cluster.sql(`${calling('plain', 'abs($1)')} ${calling('loose', 'abs(plain($1))')} ${calling('exact', 'public.plain($1)')}
    ${calling('mended', 'plain($1)', 'SET search_path = public')}
    ALTER TABLE app.bait ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY;
    ALTER TABLE good ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY`)
  const [database] = (await inspectSource(server)).databases
  assert.deepEqual(
    [database?.pathFunctions.map(({ name }) => name), database?.forcedPolicies.names],
    [['loose(integer)'], ['app.bait']],
  )
})

test('a generated column is reported only if it is part of the replica identity', async () => {
  const generated = 'b int GENERATED ALWAYS AS (a + 1) STORED'
  await cluster.sql(
    `CREATE TABLE inside (a int, ${generated} PRIMARY KEY); CREATE TABLE beside (a serial PRIMARY KEY, ${generated})`,
  )
  assert.deepEqual((await inspectSource(server)).databases[0]?.generatedKeys.names, ['public.inside'])
})

test('a function is reported as depending on search_path if it uses an unqualified operator, function, type, table or text search configuration', async () => {
  const loose = {
    operator: "$1 = 'admin'",
    implied: "$1 IN ('a', 'b')",
    overload: "strpos($1, 'a') IS NULL",
    type: '$1::citext IS NULL',
    table: 'EXISTS (SELECT FROM "Roles")',
    configuration: "to_tsvector('mine', $1) IS NULL",
  }
  const exact = { qualified: "$1 OPERATOR(ext.=) 'a'::ext.citext", caller: 'ext.by_callee($1)' }
  const define = (name: string, body: string): string =>
    `CREATE FUNCTION by_${name}(citext) RETURNS bool IMMUTABLE LANGUAGE sql AS $$ SELECT ${body} $$;`
  const used = Object.entries({ ...loose, ...exact }).map(
    ([name, body]) =>
      `${define(name, body)} ALTER TABLE "Roles" ADD is_${name} bool GENERATED ALWAYS AS (by_${name}(role)) STORED;`,
  )
  await cluster.sql(`CREATE SCHEMA ext; SET search_path = ext; CREATE EXTENSION citext; CREATE TABLE "Roles" (id int PRIMARY KEY, role citext);
    CREATE TEXT SEARCH CONFIGURATION mine (COPY = english); ${define('callee', "$1 = 'a'")} ${define('unused', "$1 = 'a'")} ${used.join('')}
    CREATE FUNCTION by_number(good int) RETURNS bool IMMUTABLE LANGUAGE sql AS 'SELECT good = 1'; CREATE INDEX ON "Roles" (by_number(id))`)
  assert.deepEqual(
    (await inspectSource(server)).databases[0]?.pathFunctions.filter(({ name }) => name.startsWith('ext.')),
    [...Object.keys(loose), 'callee'].sort().map((name) => ({ name: `ext.by_${name}(ext.citext)`, schemas: 'ext' })),
  )
})

test('the inspection finds stored results of text search, even if a function hides the call, and a table whose TRUNCATE would stop replication', async () => {
  await cluster.sql(`CREATE TABLE posts (body text, words tsvector, a int REFERENCES good) PARTITION BY LIST (a);
    CREATE INDEX searched ON good USING gin (to_tsvector('english', t))`)
  const [database] = (await inspectSource(server)).databases
  assert.deepEqual(database?.versionDependent.names, [
    'column ext."Roles".is_configuration',
    'column posts.words',
    'index searched',
  ])
  assert.deepEqual(database?.referredByPartitioned.names, ['good'])
})
