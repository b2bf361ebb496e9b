import assert from 'node:assert/strict'
import { copyFile, readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { MemberChanges, TestMember } from '../../../test/support/member.ts'
import { follow, Herd, hasReplayed, until } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { segmentName } from '../../cluster/wal/wal-segment.ts'
import type { WalMatch } from '../../ports/postgres-recovery.ts'

const never = new AbortController().signal
const herd = new Herd()
const STOP = { mode: 'fast', checkpoint: false, limitMs: null } as const
const SETTINGS: MemberChanges = {
  parameters: { autovacuum: 'off', password_encryption: 'scram-sha-256', wal_keep_size: 64, wal_keep_segments: 64 },
  bootstrap: { initdb: [{ locale: 'C' }, { 'wal-segsize': '1' }, 'no-sync', 'data-checksums'] },
}
const SEGMENT_BYTES = 1024 * 1024
const ROWS = `SELECT string_agg(name, ' ' ORDER BY name) FROM public.writers`
/** The primary of timeline 1, which has WAL after the fork. */
let old: TestMember
/** These two were promoted to timeline 2 at the same LSN. */
let first: TestMember
let second: TestMember
/** This standby was stopped shortly before the fork. */
let behind: TestMember

/** Compares the WAL of a stopped member with the leader's, up to `end` or else to the position in its control file. */
async function compared(member: TestMember, leader: TestMember, end?: number): Promise<WalMatch> {
  const [local, theirs] = await Promise.all([
    member.recovery.localPosition(never),
    member.recovery.rewindSource(leader.upstream, never),
  ])
  assert.ok(local && theirs.kind === 'primary')
  const question = { timeline: local.timeline, end: lsn(end ?? local.lsn), leader: theirs }
  return member.recovery.compareWal(leader.upstream, question, never)
}

before(async () => {
  await leaveRoot()
  old = await herd.primary('node-1', SETTINGS)
  await old.ask('CREATE TABLE public.writers (name text)')
  first = await herd.replicaOf(old, 'node-2', SETTINGS)
  second = await herd.replicaOf(old, 'node-3', SETTINGS)
  behind = await herd.replicaOf(old, 'node-4', SETTINGS)
  await old.ask(`INSERT INTO public.writers VALUES ('node-1')`)
  await hasReplayed(behind, old)
  await behind.lifecycle.stop(STOP, never)
  await old.lifecycle.stop(STOP, never)
  for (const member of [first, second]) {
    assert.equal(await member.lifecycle.promote(30_000, never, timeline(2)), 'promoted')
    await member.ask('CHECKPOINT')
    await member.ask(`INSERT INTO public.writers VALUES ('${member.name}')`)
  }
  await first.lifecycle.stop(STOP, never)
  await second.ask('CREATE TABLE public.filler AS SELECT generate_series(1, 1000)')
})
after(() => herd.removeAll())

test('two promotions at one LSN write the same history file, and pg_rewind finds nothing to undo', async () => {
  const [one, other] = await Promise.all(
    [first, second].map(({ dataDir }) => readFile(join(dataDir, 'pg_wal', '00000002.history'), 'utf8')),
  )
  assert.equal(one, other)
  assert.deepEqual(await first.recovery.rewind(second.upstream, never), { kind: 'done' })
  assert.equal(await first.dataDirectory.hasBackupLabel(), false)
})

test('their WAL tells the two timelines apart', async () => {
  assert.equal(await compared(first, second), 'differs')
})

test('a former primary has the same WAL as its successor up to the fork', async () => {
  const fork = (await second.dataDirectory.timelineHistory(timeline(2)))?.switches[0]?.switchpoint
  assert.ok(fork)
  assert.equal(await compared(old, second, fork), 'same')
})

test('a standby that restores the segment of the fork from the archive does not differ, although its own file of that segment ends earlier', async () => {
  const fork = (await second.dataDirectory.timelineHistory(timeline(2)))?.switches[0]?.switchpoint
  assert.ok(fork)
  const [from, to] = [join(second.dataDir, 'pg_wal'), join(behind.dataDir, 'pg_wal')]
  for (const name of await readdir(from))
    if (name.startsWith('00000002')) await copyFile(join(from, name), join(to, name))
  // Its stream has ended at the last record that it replayed.
  const { lsn: streamed } = (await behind.recovery.localPosition(never)) ?? assert.fail()
  const file = join(to, segmentName('00000001', Math.floor(streamed / SEGMENT_BYTES), SEGMENT_BYTES))
  await writeFile(file, (await readFile(file)).fill(0, streamed % SEGMENT_BYTES))
  const pageEnd = Math.ceil(streamed / 8192) * 8192
  assert.equal(await compared(behind, second, Math.min(fork, pageEnd)), 'unknown')
})

test('a standby has the same WAL as its primary, and WAL that the primary has removed is unknown', async () => {
  await follow(old, second)
  await hasReplayed(old, second)
  await old.ask('CHECKPOINT')
  await old.lifecycle.stop(STOP, never)
  assert.equal(await compared(old, second), 'same')
  const local = await old.recovery.localPosition(never)
  assert.ok(local)
  const leader = { timeline: timeline(9), history: [] }
  const question = { timeline: local.timeline, end: local.lsn, leader }
  assert.equal(await old.recovery.compareWal(second.upstream, question, never), 'unknown')
  assert.equal(await old.recovery.compareWal(first.upstream, question, never), 'no answer')
})

test('PostgreSQL streams the other timeline of the same number to a standby, and overwrites the WAL that showed the difference', async () => {
  const { lsn: end } = (await first.recovery.localPosition(never)) ?? assert.fail()
  await follow(first, second)
  const isOverwritten = async (): Promise<boolean> => (await compared(first, second, end)) === 'same'
  await until(isOverwritten, 'its own WAL is overwritten')
  assert.deepEqual([await first.ask(ROWS), await second.ask(ROWS)], ['node-1 node-2', 'node-1 node-3'])
})
