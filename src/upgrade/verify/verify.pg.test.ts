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
import { isSubscriberAhead, markVerifiedUpTo, positionBeforeVerify } from './result.ts'
import { compareRows, tablesOf } from './rows.ts'
import { awaitSubscriber, type DatabasePair } from './snapshots.ts'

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
  const table = (await tablesOf(pair.publisher, DB)).find((one) => one.name === name)
  assert.ok(table)
  return compareRows({ ...pair, limitMs }, table, {
    names: { publisher: 'old', subscriber: 'new' },
    onProgress: () => {},
  })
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
  const [publisher, locker, subscriber] = [await session(0), await session(0), await session(1)]
  pair = {
    database: DB,
    slot: SLOTS.postgres,
    publisher,
    locker,
    subscriber,
    limitMs: 60_000,
    clock: systemClock,
    signal: new AbortController().signal,
  }
  for (const side of [publisher, subscriber]) {
    await side.rows(DB, TABLES)
    await prepareSource(side, [DB])
    await side.rows(DB, `SELECT pg_create_logical_replication_slot('${SLOTS.postgres}', 'pgoutput')`)
  }
  await setSide(subscriber, { step: 1, isOpen: false })
  await subscribe(subscriber, SLOTS, { hosts: [{ host: '127.0.0.1', port: String(clusters[0]?.port) }], password: '' })
  await setSubscriptionsEnabled(subscriber, [DB], { step: 1, isEnabled: true })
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
    assert.deepEqual(await localWrites(pair.subscriber, SLOTS, 1), [])
    await pair.subscriber.rows(DB, 'UPDATE public.hot SET n = 1 WHERE id = 0')
    assert.match(JSON.stringify(await compare('public.hot')), /"different".*\(id\) = \(0\); new has 4 rows/)
  } finally {
    done.abort()
    await Promise.all(writers)
  }
})

test('a direct write to the subscriber is still reported after the slot that detects such writes has advanced past it, until a later comparison finds the clusters equal', async () => {
  const { subscriber } = pair
  assert.deepEqual(await localWrites(subscriber, SLOTS, 1), ['postgres: public.hot'])
  const start = await positionBeforeVerify(subscriber)
  await subscriber.rows(DB, `TRUNCATE ${ODD}`)
  await subscriber.rows(DB, 'BEGIN; DELETE FROM public.long WHERE id = 1; ROLLBACK')
  await skipOwnWal(subscriber, SLOTS, 1)
  assert.deepEqual(await localWrites(subscriber, {}, 1), [`postgres: ${ODD}`, 'postgres: public.hot'])
  await markVerifiedUpTo(start)
  assert.deepEqual(await localWrites(subscriber, SLOTS, 1), [`postgres: ${ODD}`])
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
    await pair.publisher.rows(DB, `TRUNCATE ${ODD}; INSERT INTO ${ODD} VALUES (1.0)`)
    await awaitSubscriber(pair)
    assert.deepEqual(await compare(ODD), { kind: 'equal', rows: 1 })
    await pair.subscriber.rows(DB, change)
    assert.equal((await compare(ODD)).kind, 'different', change)
  }
})

test('a table that is compared in several parts has each row counted exactly once, and a missing last row is found', async () => {
  assert.deepEqual(await compare('public.long'), { kind: 'equal', rows: 4100 })
  await pair.subscriber.rows(DB, 'DELETE FROM public.long WHERE id = 4100')
  const reason = 'old has 4100 rows, with a difference at (id) = (4100); new has 4099 rows'
  assert.deepEqual(await compare('public.long'), { kind: 'different', reason })
})

test('an index that lacks entries for some rows is found with amcheck, without that extension being installed in the database', async () => {
  const { subscriber } = pair
  const wanted = (body: string): string =>
    `CREATE OR REPLACE FUNCTION public.wanted(int) RETURNS bool IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN ${body}; END'`
  await subscriber.rows(
    DB,
    `${wanted('$1 > 1')}; CREATE INDEX partial ON public.hot (id) WHERE public.wanted(id); ${wanted('true')}`,
  )
  assert.equal(await loadAmcheck(subscriber, DB), null)
  const found: string[] = []
  for (const index of await indexesOf(subscriber, DB))
    found.push(`${index.name} ${(await checkIndex(subscriber, DB, index)).kind}`)
  assert.deepEqual(found, ['public.hot_pkey intact', 'public.long_pkey intact', 'public.partial different'])
  assert.deepEqual(await subscriber.rows(DB, 'SELECT extname FROM pg_extension'), [['plpgsql']])
})

test('once a cluster has been closed to clients, only later writes are reported as direct writes to it, even if the slot that detects them still has the earlier ones', {
  timeout: 120_000,
}, async (t) => {
  const { publisher, subscriber } = pair
  await setSubscriptionsEnabled(subscriber, [DB], { step: 1, isEnabled: false })
  while ((await publisher.rows(DB, 'SELECT FROM pg_replication_slots WHERE active')).length > 0)
    t.signal.throwIfAborted()
  await publisher.rows(DB, 'UPDATE public.hot SET n = 0')
  await setSide(publisher, { step: 2, isOpen: false })
  while ((await finalClientLsn(publisher, 2)) === null) t.signal.throwIfAborted()
  await publisher.rows(DB, 'DELETE FROM public.long WHERE id = 1')
  assert.deepEqual(await localWrites(publisher, SLOTS, 2), ['postgres: public.long'])
})

test('a subscriber whose replication origin is past the WAL position of its publisher is detected as being ahead', {
  timeout: 120_000,
}, async (t) => {
  const { publisher, subscriber } = pair
  assert.equal(await isSubscriberAhead(publisher, subscriber), false)
  const advance = "SELECT pg_replication_origin_advance(roname, 'F/0') FROM pg_replication_origin"
  while (!(await subscriber.rows(DB, advance).catch(() => null))) t.signal.throwIfAborted()
  assert.equal(await isSubscriberAhead(publisher, subscriber), true)
})
