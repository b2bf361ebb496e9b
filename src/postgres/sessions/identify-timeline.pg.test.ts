import assert from 'node:assert/strict'
import { copyFile, readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { TestMember } from '../../../test/support/member.ts'
import { Herd, until } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import { timeline } from '../../cluster/wal/timeline.ts'

const never = new AbortController().signal
const herd = new Herd()
const SETTINGS = { bootstrap: { initdb: [{ locale: 'C' }, { 'wal-segsize': '1' }, 'no-sync'] } }
let first: TestMember
let second: TestMember
let third: TestMember
let diverged: TestMember

const follow = (member: TestMember, upstream: TestMember | null) =>
  member.lifecycle.follow(
    { upstream: upstream?.upstream ?? null, role: 'replica', timeoutMs: null, reload: true },
    never,
  )

/** Uses the agent's open session, because the test takes new logins away. */
const value = async (member: TestMember, sql: string): Promise<unknown> =>
  Object.values((await member.sql.rows(sql, [], never))?.[0] ?? {})[0]

async function replays(standby: TestMember, primary: TestMember): Promise<void> {
  const end = String(await value(primary, 'SELECT pg_current_wal_flush_lsn()::text'))
  await until(
    async () => (await value(standby, `SELECT pg_last_wal_replay_lsn() >= '${end}'`)) === true,
    'it has replayed all',
  )
}

before(async () => {
  await leaveRoot()
  first = await herd.primary('node-1', SETTINGS)
  second = await herd.replicaOf(first, 'node-2', SETTINGS)
  third = await herd.replicaOf(second, 'node-3', SETTINGS)
  diverged = await herd.replicaOf(first, 'node-4', SETTINGS)
  for (const standby of [second, third, diverged]) await replays(standby, first)
  await value(first, 'UPDATE pg_authid SET rolcanlogin = false WHERE rolcanlogin')
  for (const standby of [second, third, diverged]) await replays(standby, first)
  await follow(second, null)
})
after(() => herd.removeAll())

test('a standby that takes no new login knows its timeline, and is promoted to the reserved one', async () => {
  assert.equal(await second.sql.checkpoint(never), 'failed', 'a new login is refused')
  assert.equal(await second.sql.identifyTimeline(never), 1)
  assert.equal(await second.lifecycle.promote(60_000, never, timeline(2)), 'promoted')
})

test('without a login, a standby knows a new timeline in its first segment, and at the very end of that segment', async () => {
  for (const sql of ['CREATE TABLE public.kept ()', 'SELECT pg_switch_wal()', 'DROP TABLE public.kept']) {
    await value(second, sql)
    await replays(third, second)
    assert.equal(await third.sql.identifyTimeline(never), 2, sql)
  }
})

test('a standby that has replayed past the fork is not taken to be on the new timeline because it has its files', async () => {
  await value(first, 'CREATE TABLE public.lost ()')
  await replays(diverged, first)
  const copy = (name: string) => copyFile(join(second.dataDir, 'pg_wal', name), join(diverged.dataDir, 'pg_wal', name))
  await copy('00000002.history')
  assert.equal(await diverged.sql.identifyTimeline(never), 1)
  for (const name of await readdir(join(second.dataDir, 'pg_wal'))) if (name.startsWith('00000002')) await copy(name)
  assert.equal(await diverged.sql.identifyTimeline(never), null)
})
