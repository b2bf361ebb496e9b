import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { copyFileSync, existsSync, readdirSync, statSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import { before, type TestContext, test } from 'node:test'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import { systemClock } from '../../../test/support/real.ts'
import { printLsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { segmentNumber } from '../../cluster/wal/wal-segment.ts'
import type { Session } from '../session.ts'
import { pgClient } from '../sql/pg-client.ts'
import { LeaderServer } from '../upgrade/leader-server.ts'
import { type Drop, type DropSearch, findDrops } from './find-drops.ts'
import { writeUndoScript } from './undo-script.ts'

const SEGMENT_BYTES = 2 ** 24
before(leaveRoot)

function serverOf(t: TestContext, { socketDir, port }: TestCluster) {
  const session = { sql: pgClient({}, systemClock) } as Session
  const server = new LeaderServer(session, { host: socketDir, port: String(port), user: 'postgres', password: null })
  t.after(() => server.close())
  return server
}

async function production(t: TestContext, schema: string) {
  const cluster = await newCluster()
  t.after(() => cluster.remove())
  await cluster.configure('max_prepared_transactions = 1\nautovacuum = off\n')
  await cluster.start()
  await cluster.sql("SELECT pg_create_physical_replication_slot('keeps_wal', true)")
  await cluster.sql(schema)
  return cluster
}

/** Without a new record the switch stays at a boundary, which PostgreSQL 17 and later count to the next segment. */
const SWITCH = "SELECT pg_walfile_name(pg_switch_wal()) FROM pg_logical_emit_message(false, '', '')"
const currentSegment = async (cluster: TestCluster) => Number(segmentNumber(await cluster.sql(SWITCH), SEGMENT_BYTES))

async function dropsOf(
  t: TestContext,
  cluster: TestCluster,
  work: () => Promise<unknown>,
  options: Partial<DropSearch> = {},
  damage = (_path: string) => {},
) {
  const first = (await currentSegment(cluster)) + 1
  await work()
  const fetch = async (name: string, folder: string) => {
    copyFileSync(join(cluster.dataDir, 'pg_wal', name), join(folder, name))
    damage(join(folder, name))
    return { kind: 'done', output: '' } as const
  }
  const wal = {
    segmentBytes: SEGMENT_BYTES,
    timeline: timeline(1),
    switches: [],
    first,
    last: await currentSegment(cluster),
    fetch,
  }
  const drops: Drop[] = []
  const search = {
    wal,
    binDir: cluster.binDir,
    sinceMs: 0,
    production: serverOf(t, cluster),
    signal: t.signal,
    onProgress() {},
  }
  const failure = await findDrops({ ...search, onDrop: (drop) => drops.push(drop), ...options })
  return { drops, failure }
}

test('drops and truncations are listed newest first, and work on indexes, views and temporary tables is not', async (t) => {
  const tables = ['a', 'b', 'c', 'd', 'e', 'f', 'g'].map(
    (name) => `CREATE TABLE ${name} (id int PRIMARY KEY, note text);`,
  )
  const cluster = await production(
    t,
    `${tables.join('')} CREATE INDEX spare ON a (note); CREATE MATERIALIZED VIEW m AS TABLE a`,
  )
  const { drops, failure } = await dropsOf(t, cluster, async () => {
    for (const statement of [
      'TRUNCATE a, b',
      'REINDEX TABLE b',
      'DROP INDEX spare',
      'REFRESH MATERIALIZED VIEW m',
      'CREATE TEMPORARY TABLE scratch (id int); DROP TABLE scratch',
      'BEGIN; DROP TABLE c; ROLLBACK',
      'VACUUM FULL c',
      'BEGIN; SAVEPOINT s; DROP TABLE d; RELEASE s; COMMIT',
      "BEGIN; DROP TABLE e; PREPARE TRANSACTION 'p'",
      "COMMIT PREPARED 'p'",
      // The lock is several batches older than the commit.
      `BEGIN; TRUNCATE f; ${'INSERT INTO g SELECT count(*) FROM g; SELECT pg_switch_wal();'.repeat(6)} COMMIT`,
    ])
      await cluster.sql(statement)
  })
  assert.equal(failure, null)
  assert.deepEqual(
    drops.toSorted((one, other) => other.xid - one.xid).map(({ database, effect }) => [database, effect]),
    [
      { kind: 'emptied', tables: ['public.f'] },
      { kind: 'dropped' },
      { kind: 'dropped' },
      { kind: 'replaced', tables: ['public.c'] },
      { kind: 'emptied', tables: ['public.a', 'public.b'] },
    ].map((effect) => ['postgres', effect]),
  )
  assert.ok(
    drops.every(({ lsnBefore }, i) => i === 0 || lsnBefore < Number(drops[i - 1]?.lsnBefore)),
    drops.map(({ lsnBefore }) => printLsn(lsnBefore)).join(),
  )
})

test('production is asked once about a harmless commit, however much older WAL is read', async (t) => {
  const cluster = await production(t, 'CREATE TABLE a (id int); CREATE INDEX spare ON a (id)')
  const server = serverOf(t, cluster)
  const asked = t.mock.method(server, 'rows')
  const work = async () => {
    await cluster.sql('INSERT INTO a VALUES (1); SELECT pg_switch_wal();'.repeat(9))
    await cluster.sql('DROP INDEX spare')
  }
  assert.deepEqual(await dropsOf(t, cluster, work, { production: server }), { drops: [], failure: null })
  assert.equal(asked.mock.calls.filter((call) => call.arguments[1].includes('pg_database')).length, 1)
})

test('a drop is listed as one although its migration also creates a table and locks another relation', async (t) => {
  const cluster = await production(
    t,
    'CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int REFERENCES a); CREATE TABLE c (id int); CREATE MATERIALIZED VIEW m AS SELECT 1',
  )
  const { drops } = await dropsOf(t, cluster, async () => {
    await cluster.sql('DROP TABLE b; CREATE TABLE b2 (id int)')
    await cluster.sql('DROP TABLE c; CREATE TABLE c2 (id int); ALTER MATERIALIZED VIEW m RENAME TO m2')
  })
  assert.deepEqual(
    drops.map(({ effect }) => effect.kind),
    ['dropped', 'dropped'],
  )
})

test('a drop is listed although VACUUM FULL has moved the catalogs before and after it', async (t) => {
  const vacuum = 'VACUUM FULL pg_class, pg_type'
  const cluster = await production(t, 'CREATE TABLE a (id int)')
  await cluster.sql(vacuum)
  const { drops } = await dropsOf(t, cluster, async () => {
    await cluster.sql('DROP TABLE a')
    await cluster.sql(vacuum)
  })
  assert.equal(drops.at(-1)?.effect.kind, 'unknown')
})

test('without a primary a commit that deleted files is listed as unknown, and a damaged segment is reported', async (t) => {
  const cluster = await production(t, 'CREATE TABLE a (id int); CREATE TABLE b (id int)')
  const { drops } = await dropsOf(t, cluster, () => cluster.sql('DROP TABLE a'), { production: null })
  assert.deepEqual(
    drops.map(({ database, effect }) => [database, effect.kind]),
    [[null, 'unknown']],
  )
  const fillAndDrop = () => cluster.sql('INSERT INTO b SELECT generate_series(1, 10000); DROP TABLE b')
  const damaged = await dropsOf(t, cluster, fillAndDrop, {}, (path) => {
    truncateSync(path, 100_000)
    truncateSync(path, SEGMENT_BYTES)
  })
  assert.match(String(damaged.failure), /^pg_waldump failed/)
})

/** Makes a copy, commits the mistake in production, and writes the script. */
async function undo(t: TestContext, cluster: TestCluster, mistake: string, tables: string[]) {
  const copy = await cluster.standby()
  await copy.start()
  await copy.sql('SELECT pg_promote()')
  await cluster.sql(mistake)
  const output = join(cluster.root, 'undo.sql')
  const servers = { copy: serverOf(t, copy), production: serverOf(t, cluster) }
  const summary = await writeUndoScript({
    ...servers,
    database: 'postgres',
    tables,
    output,
    binDir: cluster.binDir,
    signal: t.signal,
  })
  return { copy, output, summary, apply: () => client(cluster, 'psql', '-XAtqf', output) }
}

const client = ({ binDir, socketDir, port }: TestCluster, program: string, ...args: string[]) =>
  execFileSync(join(binDir, program), ['-h', socketDir, '-p', String(port), '-U', 'postgres', ...args], {
    encoding: 'utf8',
    stdio: 'pipe',
  })
const dumpOf = (cluster: TestCluster, ...args: string[]) =>
  client(cluster, 'pg_dump', ...args).replace(/^\\(?:un)?restrict .*/gm, '')

const SHOP = `CREATE ROLE clerk;
  CREATE SCHEMA "it's";
  CREATE TABLE "it's"."Cus;tomer" (id serial PRIMARY KEY, serial_no int GENERATED ALWAYS AS IDENTITY, "na,me" text UNIQUE, extra json,
    doubled int GENERATED ALWAYS AS (id * 2) STORED);
  INSERT INTO "it's"."Cus;tomer" ("na,me", extra) VALUES (E'\\\\.', '{}'), (E'Zoë\\n\\\\q', NULL);
  CREATE INDEX ON "it's"."Cus;tomer" (serial_no);
  COMMENT ON TABLE "it's"."Cus;tomer" IS 'who buys';
  COMMENT ON CONSTRAINT "Cus;tomer_pkey" ON "it's"."Cus;tomer" IS 'the key';
  CREATE TABLE sales (id int PRIMARY KEY, customer int REFERENCES "it's"."Cus;tomer");
  INSERT INTO sales VALUES (1, 1);
  CREATE VIEW names AS SELECT id, "na,me" FROM "it's"."Cus;tomer" GROUP BY id;
  CREATE VIEW short_names AS SELECT * FROM names;
  CREATE MATERIALIZED VIEW totals AS SELECT count(*) FROM short_names;
  CREATE FUNCTION shout() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW."na,me" = upper(NEW."na,me"); RETURN NEW; END';
  CREATE TRIGGER shout BEFORE INSERT ON "it's"."Cus;tomer" FOR EACH ROW EXECUTE FUNCTION shout();
  ALTER TABLE "it's"."Cus;tomer" ENABLE ROW LEVEL SECURITY;
  CREATE POLICY own ON "it's"."Cus;tomer" USING (id > 0);
  GRANT USAGE ON SCHEMA "it's" TO clerk;
  GRANT SELECT ON "it's"."Cus;tomer", short_names, sales TO clerk;
  GRANT USAGE ON "it's"."Cus;tomer_id_seq" TO clerk;`
const CUSTOMER = `"it's"."Cus;tomer"`

for (const mistake of [
  `DROP TABLE ${CUSTOMER} CASCADE`,
  `DROP SCHEMA "it's" CASCADE`,
  `TRUNCATE ${CUSTOMER} RESTART IDENTITY CASCADE`,
])
  test(`after ${mistake}, the script makes the dump of production equal to the copy's`, async (t) => {
    const cluster = await production(t, SHOP)
    const { copy, output, apply } = await undo(t, cluster, mistake, ['"Cus;tomer"', 'public.SALES'])
    assert.notEqual(dumpOf(cluster), dumpOf(copy))
    assert.equal(statSync(output).mode & 0o777, 0o600)
    apply()
    assert.equal(dumpOf(cluster), dumpOf(copy))
    assert.equal(await cluster.sql('TABLE totals'), '2')
  })

test('later writes, revoked grants and other dropped tables stay as they are', async (t) => {
  const cluster = await production(
    t,
    `${SHOP} CREATE TABLE obsolete (id int); CREATE TABLE log (line text); INSERT INTO log VALUES ('a'), ('a'), ('b')`,
  )
  const mistake = `DROP TABLE ${CUSTOMER}, obsolete CASCADE; REVOKE ALL ON sales FROM clerk; UPDATE sales SET customer = 2; DELETE FROM log WHERE ctid = '(0,1)'`
  const { apply } = await undo(t, cluster, mistake, [CUSTOMER, 'sales', 'log'])
  await cluster.sql("INSERT INTO sales VALUES (2, 1); INSERT INTO log VALUES ('c')")
  assert.match(apply(), /^public.sales\|0\|1\npublic.log\|1\|0$/m)
  assert.equal(await cluster.sql('TABLE sales ORDER BY id'), '1|2\n2|1')
  assert.equal(await cluster.sql("SELECT string_agg(line, '' ORDER BY line) FROM log"), 'aabc')
  assert.equal(
    await cluster.sql("SELECT to_regclass('obsolete') IS NULL, has_table_privilege('clerk', 'sales', 'SELECT')"),
    't|f',
  )
  await assert.rejects(cluster.sql('INSERT INTO sales VALUES (3, 77)'), /violates foreign key/)
})

test('a trigger that is enabled ALWAYS alters no returning row, and stays so', async (t) => {
  const cluster = await production(t, `${SHOP} ALTER TABLE ${CUSTOMER} ENABLE ALWAYS TRIGGER shout`)
  const { copy, apply } = await undo(t, cluster, `TRUNCATE ${CUSTOMER} CASCADE`, [CUSTOMER, 'sales'])
  apply()
  assert.equal(dumpOf(cluster), dumpOf(copy))
})

test("a partition's rows return without the trigger of its parent", async (t) => {
  const cluster = await production(
    t,
    `CREATE TABLE events (id int) PARTITION BY LIST (id); CREATE TABLE events_1 PARTITION OF events DEFAULT; INSERT INTO events VALUES (1);
     CREATE FUNCTION bill() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''fired''; END';
     CREATE TRIGGER bill AFTER INSERT ON events FOR EACH ROW EXECUTE FUNCTION bill()`,
  )
  const { copy, apply } = await undo(t, cluster, 'TRUNCATE events', ['events'])
  apply()
  assert.equal(dumpOf(cluster), dumpOf(copy))
})

test('an unlogged table is named, because no backup has its rows', async (t) => {
  const cluster = await production(t, 'CREATE UNLOGGED TABLE carts AS SELECT 1 AS id')
  const { summary } = await undo(t, cluster, 'DROP TABLE carts', ['carts'])
  assert.deepEqual(summary.unlogged, ['public.carts'])
})

test('a script that cannot finish changes nothing, and a table that CASCADE has altered is named', async (t) => {
  const cluster = await production(
    t,
    `${SHOP} CREATE TABLE lead (id int DEFAULT nextval('"it''s"."Cus;tomer_id_seq"'))`,
  )
  const { apply, summary } = await undo(
    t,
    cluster,
    `DROP TABLE ${CUSTOMER} CASCADE; INSERT INTO sales VALUES (2, 77)`,
    [CUSTOMER],
  )
  assert.deepEqual(
    summary.changed.map(({ title }) => title),
    ['TABLE public lead postgres'],
  )
  const untouched = dumpOf(cluster)
  assert.throws(apply, /violates foreign key/)
  assert.equal(dumpOf(cluster), untouched)
})

for (const dropped of ['events', 'events_2'])
  test(`the dropped table ${dropped} returns to its partitioned table with rows and indexes`, async (t) => {
    const cluster = await production(
      t,
      `CREATE TABLE events (id int PRIMARY KEY, note text) PARTITION BY LIST (id); CREATE INDEX ON events (note);
       CREATE TABLE events_1 PARTITION OF events FOR VALUES IN (1); CREATE TABLE events_2 PARTITION OF events FOR VALUES IN (2);
       INSERT INTO events VALUES (1, 'one'), (2, 'two')`,
    )
    const { copy, apply } = await undo(t, cluster, `DROP TABLE ${dropped}`, ['events'])
    apply()
    assert.equal(dumpOf(cluster), dumpOf(copy))
  })

test('an unknown or ambiguous table leaves no file behind', async (t) => {
  const cluster = await production(t, 'CREATE SCHEMA other; CREATE TABLE a (); CREATE TABLE other.a ()')
  const server = serverOf(t, cluster)
  const output = join(cluster.root, 'undo.sql')
  const write = (table: string) =>
    writeUndoScript({
      copy: server,
      production: server,
      database: 'postgres',
      tables: [table],
      output,
      binDir: cluster.binDir,
      signal: t.signal,
    })
  await assert.rejects(write('b'), /The copy has no table b/)
  await assert.rejects(write('a'), /choose one of \w+\.a, \w+\.a/)
  await assert.rejects(write("a'); DROP TABLE a; --"), /not a valid identifier/)
  assert.ok(!existsSync(output) && !readdirSync(cluster.root).some((name) => name.includes('undo')))
})
