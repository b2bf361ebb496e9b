import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import pg from 'pg'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import { inspectSource } from '../check/inspect.ts'
import { SESSION_OPTIONS, type Server } from '../server.ts'
import { areDefinitionsEqual, compareSides } from './compare.ts'
import { prepareSource, setPassword } from './following.ts'
import { readSequences, setSequences } from './sequences.ts'
import { copyDatabasePrivileges, countClientTransactions, finalClientLsn, setSide } from './side.ts'

let clusters: TestCluster[] = []

async function connect(side: number, config: pg.ClientConfig): Promise<pg.Client> {
  const client = new pg.Client({ host: '127.0.0.1', port: clusters[side]?.port, database: 'shop', ...config })
  client.on('error', () => {})
  await client.connect()
  return client
}

function serverOf(side: number, config: pg.ClientConfig): Server {
  return {
    rows: async (database, text) => {
      const client = await connect(side, { ...config, database })
      const types = { getTypeParser: () => String }
      const answer = await client.query<string[]>({ text, rowMode: 'array', types }).finally(() => void client.end())
      return [answer].flat().at(-1)?.rows ?? []
    },
  }
}

const OWN = { user: 'postgres', application_name: 'matriarchctl', options: SESSION_OPTIONS }
const [old, next, owner] = [serverOf(0, OWN), serverOf(1, OWN), serverOf(0, { user: 'app' })]

async function onBoth(database: string, ...statements: readonly string[]): Promise<void> {
  for (const side of [old, next]) for (const sql of statements) await side.rows(database, sql)
}

async function whileClosed(side: Server, work: () => Promise<unknown>): Promise<void> {
  await setSide(side, { step: 1, isOpen: false })
  try {
    await work()
  } finally {
    await setSide(side, { step: 1, isOpen: true })
  }
}

before(async () => {
  await leaveRoot()
  clusters = [await newCluster(), await newCluster()]
  for (const cluster of clusters) {
    await cluster.configure(
      'wal_level = logical\nmax_prepared_transactions = 1\nshared_preload_libraries = pg_stat_statements\n',
    )
    await cluster.start()
  }
  await onBoth('postgres', 'CREATE ROLE app LOGIN; CREATE ROLE reader LOGIN', 'CREATE DATABASE shop OWNER app')
  for (const side of [old, next]) await prepareSource(side, [])
})

after(() => Promise.all(clusters.map((cluster) => cluster.remove())))

test("the inspection does not call a database owner's function that overloads a built-in one", async () => {
  await owner.rows(
    'shop',
    `CREATE TABLE bait (); CREATE FUNCTION format(text, regnamespace, name) RETURNS text LANGUAGE plpgsql
      AS $$ BEGIN RAISE 'it runs as %', current_user; END $$`,
  )
  await inspectSource(old)
  await owner.rows('shop', 'DROP TABLE bait; DROP FUNCTION public.format')
})

test('the owner of a database cannot replace the trigger function that refuses DDL, which superusers run, even by creating it first', async () => {
  const guard = `FUNCTION matriarch_upgrade.refuse_changes() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END'`
  await owner.rows('shop', `CREATE SCHEMA matriarch_upgrade; CREATE ${guard}`)
  await prepareSource(old, ['shop'])
  await assert.rejects(owner.rows('shop', `CREATE OR REPLACE ${guard}`), /permission denied/)
  await assert.rejects(owner.rows('shop', 'CREATE TABLE late ()'), /is refused/)
})

test('during an upgrade, an index that is a replica identity cannot be dropped, and any other index can', async () => {
  await owner.rows(
    'shop',
    `SET matriarch_upgrade.ddl = on; CREATE TABLE keyed (id int NOT NULL); CREATE UNIQUE INDEX by_id ON keyed (id);
      ALTER TABLE keyed REPLICA IDENTITY USING INDEX by_id`,
  )
  for (const drop of ['DROP INDEX', 'DROP INDEX CONCURRENTLY']) {
    await assert.rejects(owner.rows('shop', `${drop} by_id`), /the replica identity of public.keyed is refused/)
    await owner.rows('shop', 'UPDATE keyed SET id = 1; CREATE INDEX spare ON keyed (id)')
    await owner.rows('shop', `${drop} spare`)
  }
  await old.rows('shop', 'DROP TABLE public.keyed')
})

test('the password of the subscriptions is not in pg_stat_statements', async () => {
  await setPassword(old, 'sesame')
  await onBoth('postgres', 'CREATE EXTENSION pg_stat_statements SCHEMA public')
  assert.deepEqual(await old.rows('postgres', "SELECT query FROM public.pg_stat_statements WHERE query ~ 'sesame'"), [])
})

test('sequence values are copied even if a name needs quoting, or if a sequence was set with setval and not used since', async () => {
  const odd = `public."o\\'dd"`
  await onBoth('shop', `CREATE SEQUENCE ${odd}; CREATE SEQUENCE public.imported`)
  await old.rows('shop', `SELECT setval($$${odd}$$, 7), setval('public.imported', 500, false)`)
  // From version 19 on, this setting cannot be turned off.
  if (Number((await next.rows('shop', 'SHOW server_version_num'))[0]?.[0]) < 190000)
    await next.rows('shop', 'ALTER DATABASE shop SET standard_conforming_strings = off')
  await setSequences(next, 'shop', await readSequences(old, 'shop'), 1)
  await next.rows('shop', 'ALTER DATABASE shop RESET ALL')
  assert.deepEqual(await next.rows('shop', `SELECT nextval($$${odd}$$), nextval('public.imported')`), [['8', '500']])
})

test('a client is disconnected from a cluster that is being closed to clients, whatever its application_name is', async () => {
  const client = await connect(0, { user: 'app', application_name: 'matriarch-shop' })
  await whileClosed(old, () => assert.rejects(client.query('SELECT'))).finally(() => void client.end())
})

test('a client that is logging in while the cluster is being closed to clients is disconnected too', {
  timeout: 120_000,
}, async (t) => {
  let isIn = false
  const login = connect(0, { user: 'app', options: '-c post_auth_delay=2' })
    .catch(() => null)
    .finally(() => {
      isIn = true
    })
  const isUnderWay = async () =>
    isIn || (await old.rows('postgres', "SELECT FROM pg_locks WHERE locktype = 'object'")).length > 0
  while (!(await isUnderWay())) t.signal.throwIfAborted()
  await whileClosed(old, async () => {
    while ((await finalClientLsn(old, 1)) === null) t.signal.throwIfAborted()
    const client = await login
    if (client) await assert.rejects(client.query('SELECT')).finally(() => void client.end())
  })
})

test('an event trigger that audits DDL sees no statement of the upgrade', async () => {
  await old.rows(
    'shop',
    `CREATE FUNCTION public.audit() RETURNS event_trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'it was seen'; END $$;
    CREATE EVENT TRIGGER audit ON ddl_command_end EXECUTE FUNCTION public.audit()`,
  )
  await prepareSource(old, ['shop'])
  await old.rows('shop', 'DROP FUNCTION public.audit CASCADE')
})

test('a cluster that is closed to clients reports no final LSN while a prepared transaction waits', {
  timeout: 120_000,
}, async (t) => {
  await old.rows('shop', "BEGIN; PREPARE TRANSACTION 'promised'")
  await whileClosed(old, async () => {
    assert.equal(await finalClientLsn(old, 1), null)
    await old.rows('shop', "COMMIT PREPARED 'promised'")
    // Sessions of earlier tests may still be ending, so the final LSN is polled.
    while ((await finalClientLsn(old, 1)) === null) t.signal.throwIfAborted()
  })
})

test('a read-only database stays read-only when the cluster is closed to clients and reopened, and a database created during the upgrade is reported', async () => {
  await onBoth('postgres', 'CREATE DATABASE frozen', 'ALTER DATABASE frozen SET default_transaction_read_only = on')
  await whileClosed(old, async () => {})
  const found = await compareSides(old, next, { databases: ['postgres', 'shop'], agents: ['postgres'] })
  const readOnly = await owner.rows('frozen', 'SHOW transaction_read_only')
  assert.deepEqual(
    [readOnly, found.flatMap(({ onlyOnPublisher }) => onlyOnPublisher)],
    [[['on']], ['rows of database frozen, which is newer than the upgrade']],
  )
})

test('the comparison of the two clusters finds privileges, owners and settings that only one of them has', async () => {
  await onBoth(
    'shop',
    "CREATE SCHEMA s; CREATE TABLE s.t (a int); CREATE FUNCTION s.f() RETURNS int LANGUAGE sql AS 'SELECT 1'",
  )
  const compare = () => compareSides(old, next, { databases: ['shop'], agents: ['postgres'] })
  const alike = await compare()
  for (const change of [
    'GRANT USAGE ON SCHEMA s TO reader',
    'GRANT SELECT (a) ON s.t TO reader',
    'REVOKE ALL ON FUNCTION s.f FROM PUBLIC',
    'ALTER TABLE s.t OWNER TO app',
    'ALTER FUNCTION s.f OWNER TO app',
    'ALTER TABLE s.t ENABLE ROW LEVEL SECURITY',
    'ALTER TABLE s.t ADD CHECK (a > 0)',
    'ALTER TABLE s.t REPLICA IDENTITY FULL',
    'CREATE INDEX i ON s.t (a)',
    'DROP INDEX s.i; CREATE UNIQUE INDEX i ON s.t (a)',
    "ALTER SYSTEM SET datestyle = 'iso, dmy'",
    'ALTER ROLE reader BYPASSRLS',
    "ALTER ROLE reader VALID UNTIL '2100-01-01'",
    'ALTER ROLE reader SET search_path = s',
  ]) {
    await old.rows('shop', change)
    assert.notDeepEqual(await compare(), alike, change)
    await next.rows('shop', change)
    assert.deepEqual(await compare(), alike, change)
  }
})

test('the comparison of the two clusters finds an object that has the same name in both but differs in any part of its definition', async () => {
  await onBoth(
    'shop',
    `CREATE VIEW s.v AS SELECT 1 AS a; CREATE SEQUENCE s.n; CREATE DOMAIN s.d AS int CHECK (VALUE > 0); CREATE POLICY p ON s.t USING (a > 0);
    CREATE TABLE s.u (a int DEFAULT 1 CONSTRAINT c CHECK (a > 0), b text); CREATE INDEX part ON s.u (a) WHERE a > 0; CREATE INDEX down ON s.u (a);
    CREATE INDEX computed ON s.u (lower(b)); CREATE RULE r AS ON DELETE TO s.u DO NOTHING; GRANT pg_monitor TO reader;
    CREATE TRIGGER g BEFORE UPDATE ON s.u FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger(); ALTER ROLE app SET my.tenant = 'a'`,
  )
  const changes: readonly (readonly [string, RegExp])[] = [
    ['ALTER ROLE app CONNECTION LIMIT 150', /role app .*connlimit 150/],
    ['ALTER ROLE reader REPLICATION', /role reader .*replication/],
    ["ALTER ROLE app SET my.tenant = 'A'", /setting my.tenant of app/],
    ['ALTER ROLE reader SET default_transaction_read_only = on', /read_only of reader/],
    ['GRANT pg_monitor TO reader WITH ADMIN OPTION', /reader is in pg_monitor, admin/],
    ['ALTER DATABASE shop CONNECTION LIMIT 20', /shop .*limit 20/],
    ['DROP INDEX s.part; CREATE INDEX part ON s.u (a) WHERE a > 5', /INDEX part .*a > 5/],
    ['DROP INDEX s.down; CREATE INDEX down ON s.u (a DESC)', /a DESC/],
    ['DROP INDEX s.computed; CREATE INDEX computed ON s.u (upper(b))', /upper\(b\)/],
    ['ALTER INDEX s.i SET (fillfactor = 50)', /INDEX i .*fillfactor/],
    ['ALTER TABLE s.u ALTER a SET DEFAULT 2', /column a default 2/],
    ['ALTER TABLE s.u DROP CONSTRAINT c, ADD CONSTRAINT c CHECK (a > 1)', /constraint c .*a > 1/],
    ['ALTER TABLE s.u DISABLE TRIGGER g', /TRIGGER g .*enabled D/],
    ['ALTER POLICY p ON s.t USING (true)', /policy p .*true/],
    ['CREATE OR REPLACE VIEW s.v AS SELECT 2 AS a', /view s.v: definition/],
    ['CREATE OR REPLACE RULE r AS ON DELETE TO s.u DO INSTEAD NOTHING', /rule r on s.u/],
    ['ALTER FUNCTION s.f SECURITY DEFINER', /function s.f\(\)/],
    ['ALTER SEQUENCE s.n INCREMENT 2', /sequence s.n/],
    ['ALTER DOMAIN s.d SET NOT NULL', /s.d integer not null/],
    ['REVOKE USAGE ON TYPE s.d FROM PUBLIC', /s.d: USAGE revoked from PUBLIC/],
    ['GRANT USAGE ON SCHEMA s TO reader WITH GRANT OPTION', /schema s: USAGE with grant option/],
    ['GRANT EXECUTE ON FUNCTION pg_stat_reset TO reader', /pg_stat_reset/],
    ['ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO reader', /default acl .*reader/],
  ]
  const compare = async (): Promise<string> =>
    (await compareSides(old, next, { databases: ['shop'], agents: ['postgres'] }))
      .flatMap(({ onlyOnPublisher }) => onlyOnPublisher)
      .join('\n')
  const change = async (side: Server): Promise<void> => {
    await side.rows('shop', changes.map(([sql]) => sql).join('; '))
    await side.rows('template1', 'CREATE TABLE public.seed ()')
  }
  const alike = await compare()
  await change(old)
  const found = await compare()
  assert.deepEqual(
    changes.filter(([, line]) => !line.test(found)),
    [],
  )
  assert.match(found, /table public.seed/)
  await change(next)
  assert.equal(await compare(), alike)
})

test('when the new cluster opens to clients, it gets the CONNECT privileges and read-only settings that the old cluster had', async () => {
  await whileClosed(next, async () => {
    await old.rows('postgres', 'REVOKE CONNECT ON DATABASE shop FROM PUBLIC; ALTER DATABASE frozen RESET ALL')
    await copyDatabasePrivileges(old, next)
  })
  await assert.rejects(serverOf(1, { user: 'reader' }).rows('shop', 'SELECT'), /permission denied/)
  await serverOf(1, { user: 'app' }).rows('shop', 'SELECT')
  assert.deepEqual(await serverOf(1, { user: 'app' }).rows('frozen', 'SHOW transaction_read_only'), [['off']])
})

test('the two clusters are compared without md5(), which raises an error in FIPS mode', async () => {
  const rename = (from: string, to: string): string =>
    `ALTER FUNCTION pg_catalog.${from}(text) RENAME TO ${to}; ALTER FUNCTION pg_catalog.${from}(bytea) RENAME TO ${to}`
  for (const database of ['postgres', 'shop']) await onBoth(database, rename('md5', 'forbidden'))
  try {
    await old.rows('shop', 'CREATE VIEW public.fips AS SELECT 1 AS one')
    await next.rows('shop', 'CREATE VIEW public.fips AS SELECT 2 AS one')
    assert.match(
      JSON.stringify(await compareSides(old, next, { databases: ['shop'], agents: ['postgres'] })),
      /view public.fips/,
    )
    const probe = (body: string): string => `CREATE TEMP VIEW probe AS SELECT ${body} AS one`
    const pairs = [
      [probe('1'), probe('(1)')],
      [probe('1'), probe('2')],
    ] as const
    assert.deepEqual(await areDefinitionsEqual(old, 'shop', pairs), [true, false])
  } finally {
    for (const database of ['postgres', 'shop']) await onBoth(database, rename('forbidden', 'md5'))
  }
})

test("old transactions of clients are counted, the agent's are not, and without track_activities those that have written are", async () => {
  const [client, agent, untracked] = [
    await connect(0, { user: 'app' }),
    await connect(0, { user: 'postgres', application_name: 'Matriarch checkup' }),
    await connect(0, { user: 'postgres', options: '-c track_activities=off' }),
  ]
  const counts = async () => [await countClientTransactions(old, 0), await countClientTransactions(old, 3_600_000)]
  for (const session of [client, agent, untracked]) await session.query('BEGIN')
  assert.deepEqual(await counts(), [1, 0])
  await untracked.query('SELECT txid_current()')
  assert.deepEqual(await counts(), [2, 1])
  for (const session of [client, agent, untracked]) await session.end()
})
