import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import pg from 'pg'
import { leaveRoot, newCluster, type TestCluster } from '../../../test/support/postgres.ts'
import { systemClock } from '../../system/clock.ts'
import type { RelationVerdict } from '../core/verification.ts'
import { prepareSource, setSubscriptionsEnabled, subscribe } from '../following/following.ts'
import { localWrites, skipOwnWal } from '../following/local-writes.ts'
import { finalClientLsn, setSide } from '../following/side.ts'
import { SESSION_OPTIONS, type Server, ServerRefused } from '../server.ts'
import { checkIndex, indexesOf, loadAmcheck } from './indexes.ts'
import { isFollowerAhead, markVerifiedUpTo, positionBeforeVerify } from './result.ts'
import { compareRows, tablesOf } from './rows.ts'
import { awaitFollower, type DatabasePair } from './snapshots.ts'

const DB = 'postgres'
const SLOTS = { postgres: 'matriarch_upgrade_1' }
const TABLES = `CREATE TABLE public.hot (id int PRIMARY KEY, n int, at timestamptz); INSERT INTO public.hot SELECT generate_series(0, 3), 0, '2020-01-01Z';
  CREATE TABLE public."o'dd ""one" (hash numeric, note text); ALTER TABLE public."o'dd ""one" REPLICA IDENTITY FULL;
  CREATE TABLE public.long (id int PRIMARY KEY, filler char(500)) WITH (fillfactor = 10); INSERT INTO public.long SELECT generate_series(1, 4100), ''`
const ODD = `public."o'dd ""one"`

const clusters: TestCluster[] = []
const clients: pg.Client[] = []
let pair: DatabasePair

async function session(side: number): Promise<Server> {
  const client = new pg.Client({
    host: '127.0.0.1',
    port: clusters[side]?.port,
    user: 'postgres',
    application_name: 'matriarchctl',
    options: SESSION_OPTIONS,
  })
  clients.push(client.on('error', () => {}))
  await client.connect()
  return {
    rows: async (_database, text) => {
      const answer = await client
        .query<string[]>({ text, rowMode: 'array', types: { getTypeParser: () => String } })
        .catch((error: pg.DatabaseError) => {
          throw new ServerRefused(error.message, error.code ?? null)
        })
      return [answer].flat().at(-1)?.rows ?? []
    },
  }
}

async function compare(name: string, limitMs = pair.limitMs): Promise<RelationVerdict> {
  const table = (await tablesOf(pair.source, DB)).find((one) => one.name === name)
  assert.ok(table)
  return compareRows({ ...pair, limitMs }, table, { names: { source: 'old', follower: 'new' }, onProgress: () => {} })
}

before(async () => {
  await leaveRoot()
  for (const zone of ['UTC', 'Asia/Tokyo']) {
    const cluster = await newCluster()
    clusters.push(cluster)
    await cluster.configure(
      `wal_level = logical\nwal_writer_delay = 10ms\nwal_retrieve_retry_interval = 100ms\ntimezone = '${zone}'\n`,
    )
    await cluster.start()
  }
  const [source, locker, follower] = [await session(0), await session(0), await session(1)]
  pair = {
    database: DB,
    slot: SLOTS.postgres,
    source,
    locker,
    follower,
    limitMs: 60_000,
    clock: systemClock,
    signal: new AbortController().signal,
  }
  for (const side of [source, follower]) {
    await side.rows(DB, TABLES)
    await prepareSource(side, [DB])
    await side.rows(DB, `SELECT pg_create_logical_replication_slot('${SLOTS.postgres}', 'pgoutput')`)
  }
  await setSide(follower, { step: 1, isOpen: false })
  await subscribe(follower, SLOTS, { hosts: [{ host: '127.0.0.1', port: String(clusters[0]?.port) }], password: '' })
  await setSubscriptionsEnabled(follower, [DB], { step: 1, follows: true })
})

after(async () => {
  await Promise.all(clients.map((client) => client.end()))
  await Promise.all(clusters.map((cluster) => cluster.remove()))
})

test('a table that is written to all the time is found equal on publisher and subscriber, and replicated writes are not reported as direct writes to the subscriber', async () => {
  const done = new AbortController()
  const writers = [1, 2, 3].map(async (id) => {
    const writer = await session(0)
    while (!done.signal.aborted) await writer.rows(DB, `UPDATE public.hot SET n = n + 1, at = now() WHERE id = ${id}`)
  })
  try {
    for (let round = 0; round < 15; round += 1)
      assert.deepEqual(await compare('public.hot'), { kind: 'equal', rows: 4 })
    assert.deepEqual(await localWrites(pair.follower, SLOTS, 1), [])
    await pair.follower.rows(DB, 'UPDATE public.hot SET n = 1 WHERE id = 0')
    assert.match(JSON.stringify(await compare('public.hot')), /"different".*\(id\) = \(0\); new has 4 rows/)
  } finally {
    done.abort()
    await Promise.all(writers)
  }
})

test('a direct write to the subscriber is still reported after the slot that detects such writes has advanced past it, until a later comparison finds the clusters equal', async () => {
  const { follower } = pair
  assert.deepEqual(await localWrites(follower, SLOTS, 1), ['postgres: public.hot'])
  const start = await positionBeforeVerify(follower)
  await follower.rows(DB, `TRUNCATE ${ODD}`)
  await follower.rows(DB, 'BEGIN; DELETE FROM public.long WHERE id = 1; ROLLBACK')
  await skipOwnWal(follower, SLOTS, 1)
  assert.deepEqual(await localWrites(follower, {}, 1), [`postgres: ${ODD}`, 'postgres: public.hot'])
  await markVerifiedUpTo(start)
  assert.deepEqual(await localWrites(follower, SLOTS, 1), [`postgres: ${ODD}`])
})

test('a table that cannot be locked in time for the comparison is reported as unchecked, and the transaction that writes to it can still commit', async () => {
  const writer = await session(0)
  await writer.rows(DB, 'BEGIN; UPDATE public.hot SET n = 1 WHERE id = 0')
  assert.match(JSON.stringify(await compare('public.hot', 400)), /"unchecked".*lock timeout/)
  await writer.rows(DB, 'COMMIT')
  assert.equal((await compare('public.hot')).kind, 'equal')
})

test('in a table without a primary key, the comparison tells 1.0 from 1.00, NULL from an empty string, and one row from several identical rows', async () => {
  for (const change of [
    `UPDATE ${ODD} SET hash = 1.00`,
    `UPDATE ${ODD} SET note = ''`,
    `INSERT INTO ${ODD} VALUES (1.0), (1.0)`,
  ]) {
    await pair.source.rows(DB, `TRUNCATE ${ODD}; INSERT INTO ${ODD} VALUES (1.0)`)
    await awaitFollower(pair)
    assert.deepEqual(await compare(ODD), { kind: 'equal', rows: 1 })
    await pair.follower.rows(DB, change)
    assert.equal((await compare(ODD)).kind, 'different', change)
  }
})

test('a table that is compared in several parts has each row counted exactly once, and a missing last row is found', async () => {
  assert.deepEqual(await compare('public.long'), { kind: 'equal', rows: 4100 })
  await pair.follower.rows(DB, 'DELETE FROM public.long WHERE id = 4100')
  const reason = 'old has 4100 rows, with a difference at (id) = (4100); new has 4099 rows'
  assert.deepEqual(await compare('public.long'), { kind: 'different', reason })
})

test('an index that lacks entries for some rows is found with amcheck, without that extension being installed in the database', async () => {
  const { follower } = pair
  const wanted = (body: string): string =>
    `CREATE OR REPLACE FUNCTION public.wanted(int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN ${body}; END'`
  await follower.rows(
    DB,
    `${wanted('$1 > 1')}; CREATE INDEX partial ON public.hot (id) WHERE public.wanted(id); ${wanted('true')}`,
  )
  assert.equal(await loadAmcheck(follower, DB), null)
  const found: string[] = []
  for (const index of await indexesOf(follower, DB))
    found.push(`${index.name} ${(await checkIndex(follower, DB, index)).kind}`)
  assert.deepEqual(found, ['public.hot_pkey intact', 'public.long_pkey intact', 'public.partial different'])
  assert.deepEqual(await follower.rows(DB, 'SELECT extname FROM pg_extension'), [['plpgsql']])
})

test('once a cluster has been closed to clients, only later writes are reported as direct writes to it, even if the slot that detects them still has the earlier ones', {
  timeout: 120_000,
}, async (t) => {
  const { source, follower } = pair
  await setSubscriptionsEnabled(follower, [DB], { step: 1, follows: false })
  while ((await source.rows(DB, 'SELECT FROM pg_replication_slots WHERE active')).length > 0) t.signal.throwIfAborted()
  await source.rows(DB, 'UPDATE public.hot SET n = 0')
  await setSide(source, { step: 2, isOpen: false })
  while ((await finalClientLsn(source, 2)) === null) t.signal.throwIfAborted()
  await source.rows(DB, 'DELETE FROM public.long WHERE id = 1')
  assert.deepEqual(await localWrites(source, SLOTS, 2), ['postgres: public.long'])
})

test('a subscriber whose replication origin is past the WAL position of its publisher is detected as being ahead', {
  timeout: 120_000,
}, async (t) => {
  const { source, follower } = pair
  assert.equal(await isFollowerAhead(source, follower), false)
  const advance = "SELECT pg_replication_origin_advance(roname, 'F/0') FROM pg_replication_origin"
  while (!(await follower.rows(DB, advance).catch(() => null))) t.signal.throwIfAborted()
  assert.equal(await isFollowerAhead(source, follower), true)
})
