import assert from 'node:assert/strict'
import { after, before } from 'node:test'
import { Cluster } from '../harness/cluster.ts'
import { CountingClients } from '../harness/counting-clients.ts'
import { ctl } from '../harness/ctl.ts'
import { Pooler } from '../harness/pooler.ts'
import { query } from '../harness/sql.ts'
import { NewVersion } from '../harness/upgrade/new-version.ts'
import { until } from '../harness/wait.ts'
import { story, withLogs } from '../support/story.ts'
import { ends, majorOf } from './scene.ts'
import { VARIETY } from './variety.ts'

/** ./check sets these variables, and reports it if there is no newer PostgreSQL. */
const NEWER = process.env['MATRIARCH_NEWER_PG'] ?? ''
const MAJOR = process.env['MATRIARCH_NEWER_MAJOR'] ?? ''
const LIMIT_MS = 120_000
/** Ample time for the agents to call off an abandoned cutover, which they do in their first cycle after 10 s. */
const ABANDONED_MS = 60_000

let cluster: Cluster
let newer: NewVersion
let pooler: Pooler
let clients: CountingClients

before(async () => {
  cluster = await Cluster.create({
    checkout: process.cwd(),
    scope: 'orders',
    members: ['db1'],
    timing: { ttl: 20, loopWait: 1, retryTimeout: 3 },
    purpose: 'upgrade',
    dcs: { postgresql: { parameters: { wal_level: 'logical', wal_log_hints: 'on', shared_buffers: '16MB' } } },
  })
  newer = new NewVersion(cluster, NEWER, MAJOR)
  try {
    await cluster.bootstrap(LIMIT_MS)
    await cluster.member('db1').sql('CREATE TABLE numbered (id serial PRIMARY KEY, note text)')
    await query(cluster.member('db1').server, `CREATE ROLE app; ${VARIETY}`, [], LIMIT_MS)
    pooler = await Pooler.start(cluster)
    clients = await CountingClients.start(pooler.address, ['keep', 'keep', 'new', 'tx'])
    await newer.follow()
  } catch (error) {
    throw withLogs(error, cluster)
  }
})

after(async () => {
  await clients?.stop()
  await pooler?.stop()
  await newer?.destroy()
  await cluster?.destroy()
})

const told = (title: string, tell: () => Promise<void>): void => story(title, () => cluster, tell, 3 * LIMIT_MS)

async function moves(action: 'switch' | 'back', ...options: readonly string[]): Promise<void> {
  const { code, stdout, stderr } = await newer.upgrade(action, '--limit', '8', ...options)
  assert.equal(code, 0, `${stdout}${stderr}`)
  assert.match(stdout, /They waited for \d+ ms/)
  await clients.goOn(LIMIT_MS)
  assert.deepEqual(clients.errors, [])
}

told(
  'clients go to the new major version and back, see no error, and each of the two clusters has every row',
  async () => {
    const [old, next] = [cluster.member('db1'), await newer.leader()]
    assert.equal(await majorOf(next), MAJOR)
    await old.sql("INSERT INTO numbered (note) VALUES ('one'), ('two')")
    await moves('switch')
    const [row] = await next.sql("INSERT INTO numbered (note) VALUES ('three') RETURNING id")
    assert.equal(row?.['id'], 3, 'the sequence went along')
    await assert.rejects(old.sql("INSERT INTO numbered (note) VALUES ('lost')"), /read-only transaction/)
    assert.match((await ctl(cluster, ['status'])).stdout, /^orders: FOLLOWS/)
    await until('why tells of the move', LIMIT_MS, async () =>
      (await ctl(cluster, ['why'])).stdout.includes('closed this cluster'),
    )
    await moves('back')
    assert.deepEqual(await old.sql('SELECT count(*)::int AS rows FROM numbered'), [{ rows: 3 }])
  },
)

told(
  'after a promotion in one of the two clusters a cutover needs --after-switchover, because rows may be missing',
  async () => {
    const old = cluster.member('db1')
    await until('the sides are alike', LIMIT_MS, async () =>
      (await newer.upgrade('status')).stdout.includes('Clients can move'),
    )
    // This fakes a failover: the timeline differs from the one at the last cutover.
    await old.sql(`DO $$ BEGIN EXECUTE format('COMMENT ON ROLE matriarch_upgrade IS %L',
    shobj_description('matriarch_upgrade'::regrole, 'pg_authid')::jsonb || '{"timeline": 99}'); END $$`)
    const refused = await newer.upgrade('switch')
    assert.equal(refused.code, 1)
    assert.match(refused.stderr, /Clients stay where they are. orders has a new leader, and rows may be missing/)
    await moves('switch', '--after-switchover')
    await moves('back')
  },
)

told(
  'CREATE TABLE is refused during an upgrade, and a table that is created in only one cluster, by setting matriarch_upgrade.ddl, blocks the cutover',
  async () => {
    const [old, next] = [cluster.member('db1'), await newer.leader()]
    await assert.rejects(old.sql('CREATE TABLE late (id int PRIMARY KEY)'), /refused while the cluster moves/)
    await old.sql('CREATE TEMP TABLE fleeting (id int)')
    await old.sql(
      "SET matriarch_upgrade.ddl = 'on'; CREATE TABLE late (id int PRIMARY KEY); INSERT INTO late VALUES (1)",
    )
    const refused = await newer.upgrade('switch')
    assert.equal(refused.code, 1)
    assert.match(refused.stderr, /the schemas of the two clusters differ/)
    // Creating the table on the other cluster too is not enough, because the row that already existed is not replicated.
    const settings = { default_transaction_read_only: 'off', 'matriarch_upgrade.ddl': 'on' }
    const insisting = { ...next.server, settings }
    await query(insisting, 'CREATE TABLE late (id int PRIMARY KEY)')
    assert.match((await newer.upgrade('status')).stdout, /rows of public.late are not followed/)
    await query(insisting, 'ALTER SUBSCRIPTION matriarch_upgrade REFRESH PUBLICATION WITH (copy_data = true)')
    await until('the row has come', LIMIT_MS, async () => (await next.sql('SELECT id FROM late')).length === 1)
  },
)

told(
  'if matriarchctl dies in a cutover while clients wait, the agents open the old cluster to clients again, and the new one stays read-only',
  async () => {
    const [old, next] = [cluster.member('db1'), await newer.leader()]
    const config = JSON.parse((await cluster.store.get(cluster.key('config'))) ?? '{}') as {
      upgrade: { step: number; moving: boolean }
    }
    // This is the upgrade record that the DCS has when matriarchctl has died in a cutover while clients wait.
    const moving = { ...config.upgrade, step: config.upgrade.step + 1, moving: true }
    assert.equal((await old.rest('PATCH', '/config', { upgrade: moving }))?.status, 200)
    assert.equal((await old.rest('POST', '/upgrade', undefined, LIMIT_MS))?.status, 200)
    const rights = 'SELECT datacl::text AS rights FROM pg_database WHERE datname = current_database()'
    await until('the old side is closed', LIMIT_MS, async () => (await old.sql(rights))[0]?.['rights'] !== null)
    await until('clients go on', ABANDONED_MS, async () => (await old.sql(rights))[0]?.['rights'] === null)
    await clients.goOn(LIMIT_MS)
    assert.deepEqual(clients.errors, [])
    await assert.rejects(next.sql('INSERT INTO late VALUES (2)'), /read-only transaction/)
  },
)

told(
  "a superuser's commit on the cluster that is closed to clients blocks upgrade back and upgrade finish, until the row is repaired and upgrade verify passes",
  async () => {
    const [old, next] = [cluster.member('db1'), await newer.leader()]
    await moves('switch')
    await old.sql("BEGIN READ WRITE; INSERT INTO numbered VALUES (-1, 'by a job'); COMMIT")
    for (const action of ['back', 'finish'])
      await ends(newer.upgrade(action), 1, /superuser wrote to orders while it was closed.*postgres: public.numbered/)
    await ends(
      newer.upgrade('verify', '--limit', '8'),
      3,
      /numbered differs: .*; orders has 4 rows, with a difference at \(id\) = \(-1\)/,
    )
    await old.sql('BEGIN READ WRITE; DELETE FROM numbered WHERE id = -1; COMMIT')
    await next.sql("INSERT INTO numbered VALUES (-1, 'by a job')")
    for (const action of ['back', 'finish'])
      await ends(
        newer.upgrade(action),
        1,
        /Last verify, .*: 1 difference \(postgres: public.numbered\)[^]*found a difference/,
      )
    await ends(newer.upgrade('verify', '--limit', '8'), 0, /Success: 7 tables with \d+ rows equal, \d+ indexes intact/)
  },
)

told(
  'after upgrade finish the new cluster allows schema changes and has no upgrade role left, and the old cluster stays read-only',
  async () => {
    const { code, stdout, stderr } = await newer.upgrade('finish')
    assert.equal(code, 0, `${stdout}${stderr}`)
    assert.match(stdout, /^Last verify, .*: 7 tables/)
    const next = await newer.leader()
    await next.sql('CREATE TABLE later (id int PRIMARY KEY)')
    assert.deepEqual(await next.sql("SELECT rolname FROM pg_roles WHERE rolname ~ 'matriarch'"), [])
    await clients.goOn(LIMIT_MS)
    await clients.stop()
    assert.deepEqual(clients.errors, [])
    assert.deepEqual(await clients.lost(), [])
    await assert.rejects(cluster.member('db1').sql('INSERT INTO late VALUES (3)'), /read-only transaction/)
  },
)
