import assert from 'node:assert/strict'
import { open, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { MemberChanges, TestMember } from '../../../test/support/member.ts'
import { Herd, until } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import type { DivergedWal } from '../../cluster/wal/diverged-wal.ts'
import { parseLsn } from '../../cluster/wal/lsn.ts'
import { exists } from '../files.ts'

const never = new AbortController().signal
const herd = new Herd()
const MB = 1024 ** 2
const CRASH = { mode: 'immediate', checkpoint: false, limitMs: null } as const
/** Nothing but the agent keeps old WAL from being recycled. */
const SETTINGS: MemberChanges = {
  parameters: {
    autovacuum: 'off',
    password_encryption: 'scram-sha-256',
    max_prepared_transactions: 2,
    wal_keep_size: 0,
    wal_keep_segments: 0,
  },
  bootstrap: { initdb: [{ locale: 'C' }, { 'wal-segsize': '1' }, 'no-sync', 'data-checksums'] },
}
/** The statements whose commits only the old primary has. Each entry makes one commit. */
const LOST = [
  'COMMIT',
  'INSERT INTO public.orders VALUES (1)',
  'BEGIN; SAVEPOINT s; UPDATE public.orders SET id = 2; RELEASE s; COMMIT',
  `INSERT INTO public."Big one" SELECT string_agg(md5(i::text), '') FROM generate_series(1, 500) i`,
  'TRUNCATE public.emptied',
  'CREATE TABLE public.later AS SELECT 1 AS id',
]
const COMMITS = LOST.length + 1

let old: TestMember
let leader: TestMember
let times: readonly [number, number]
let agents = 0

before(async () => {
  await leaveRoot()
  old = await herd.primary('node-1', SETTINGS)
  for (const table of ['orders', 'emptied', 'begun', 'undone'])
    await old.ask(`CREATE TABLE public.${table} (id int PRIMARY KEY)`)
  await old.ask('CREATE TABLE public."Big one" (body text)')
  leader = await herd.replicaOf(old, 'node-2', SETTINGS)
  for (const sql of ['BEGIN', 'INSERT INTO public.begun VALUES (1)', 'CHECKPOINT']) await old.ask(sql)
  await caughtUp(leader, old)
  assert.equal(await leader.lifecycle.promote(30_000, never), 'promoted')
  await leader.sql.checkpoint(never)
  const from = Date.now()
  for (const sql of LOST) await run(old, `${sql}; SELECT pg_switch_wal()`)
  await run(old, 'BEGIN; INSERT INTO public.undone VALUES (1); ROLLBACK')
  await run(old, "BEGIN; INSERT INTO public.orders VALUES (3); PREPARE TRANSACTION 'a'; COMMIT PREPARED 'a'")
  times = [from, Date.now()]
  await run(old, "BEGIN; INSERT INTO public.undone VALUES (2); PREPARE TRANSACTION 'b'")
  await old.ask("SELECT pg_drop_replication_slot('node_2')")
  await old.lifecycle.stop(CRASH, never)
})
after(() => herd.removeAll())

async function run(member: TestMember, statements: string): Promise<void> {
  for (const sql of statements.split('; ')) await member.ask(sql)
}

async function caughtUp(replica: TestMember, primary: TestMember): Promise<void> {
  const end = String(await primary.ask('SELECT pg_current_wal_flush_lsn()::text'))
  await until(async () => (await replica.ask(`SELECT pg_last_wal_replay_lsn() >= '${end}'`)) === true, 'it has all')
}

/** Another agent of the old primary, with a new directory for saved WAL unless one is given. */
function agent(divergedWal: MemberChanges['divergedWal'] = {}, changes: MemberChanges = {}): Promise<TestMember> {
  agents += 1
  const dir = join(old.root, `saved-${agents}`)
  return herd.member('node-1', { ...changes, at: old, divergedWal: { dir, ...divergedWal } })
}

function save(member: TestMember, source = leader): Promise<DivergedWal | null> {
  const request = { leader: source.upstream, by: 'pg_rewind', knownFork: null, numberUsedTwice: false }
  return member.recovery.saveDivergedWal(request, never)
}

async function saved(member: TestMember, source = leader): Promise<DivergedWal> {
  const report = await save(member, source)
  assert.ok(report, member.log.lines.join('\n'))
  return report
}

async function segmentsOf({ directory }: DivergedWal): Promise<string[]> {
  return (await readdir(directory)).filter((name) => name.length === 24).sort()
}

test('commits after the fork point are counted with their times and tables, before and after crash recovery', async () => {
  const crashed = await saved(await agent())
  assert.equal(await old.recovery.recoverSingleUser(never), 'done')
  for (const report of [crashed, await saved(await agent())]) {
    assert.deepEqual([report.commits, report.prepared, report.read_error, report.save_error], [COMMITS, 1, null, null])
    assert.ok(times[0] <= (report.first_commit_at ?? 0) && (report.last_commit_at ?? Infinity) <= times[1])
    assert.deepEqual(
      report.tables.slice(0, 5).map(({ name, commits }) => `${name.replace(/[\d/]+$/, 'N')} ${commits}`),
      [
        'postgres.public.orders 3',
        'postgres.public.begun 1',
        'postgres.public."Big one" 1',
        'postgres.public.emptied 1',
        'new relation N 1',
      ],
    )
    assert.ok(report.tables.slice(5).every(({ name }) => name.includes('pg_catalog')))
  }
})

test('if diverged WAL exceeds diverged_wal.max_size, the first segments from the fork point on are saved, and all commits are still counted', async () => {
  const report = await saved(await agent({ maxBytes: 2.5 * MB }))
  assert.deepEqual([report.commits, report.saved_bytes], [COMMITS, 2 * MB])
  assert.match(report.save_error ?? '', /diverged_wal.max_size/)
  const fork = Math.floor((parseLsn(report.fork_lsn) ?? 0) / MB)
  const numbers = (await segmentsOf(report)).map((name) => Number.parseInt(name.slice(16), 16))
  assert.deepEqual(numbers, [fork, fork + 1])
})

test('a save of diverged WAL that is under way is not shown as one that has failed', async () => {
  const member = await agent()
  const shown: DivergedWal[] = []
  const look = (): void => void shown.push(...member.recovery.divergedWal.saved.reports)
  const timer = setInterval(look, 1)
  await saved(member).finally(() => clearInterval(timer))
  look()
  assert.deepEqual(new Set(shown.map((one) => one.save_error)), new Set([null]))
})

test('if no WAL can be saved, the diverged commits are still reported, once', async () => {
  const member = await agent({ dir: join(old.dataDir, 'PG_VERSION', 'saved') })
  const report = await saved(member)
  assert.deepEqual([report.commits, report.saved_bytes], [COMMITS, 0])
  assert.match(report.save_error ?? '', /ENOTDIR/)
  assert.deepEqual(member.recovery.divergedWal.saved.reports, [report])
  assert.equal(await save(member), null)
})

test('if pg_waldump is missing, or the fork point is unknown because the leader does not answer, the diverged WAL is still saved, and a read error is reported', async () => {
  const noTool = await saved(await agent({}, { postgresql: { binName: { pg_waldump: 'missing' } } }))
  assert.match(noTool.read_error ?? '', /missing ENOENT/)
  const noLeader = await saved(await agent(), old)
  assert.match(noLeader.read_error ?? '', /the fork point is not known/)
  for (const report of [noTool, noLeader]) assert.ok((await segmentsOf(report)).length > LOST.length)
})

test('a damaged or missing segment of diverged WAL is reported as a read error, the readable commits are counted, and a damaged segment is still saved', async () => {
  const names = await segmentsOf(await saved(await agent()))
  const path = join(old.dataDir, 'pg_wal', names[2] ?? '')
  const content = await readFile(path)
  const file = await open(path, 'r+')
  try {
    await file.write(Buffer.alloc(20, 0xff), 0, 20, 66)
  } finally {
    await file.close()
  }
  const damaged = await saved(await agent())
  await rm(path)
  const missing = await saved(await agent())
  await writeFile(path, content)
  assert.match(damaged.read_error ?? '', /is unreadable \(pg_waldump: /)
  assert.deepEqual([damaged.commits, await segmentsOf(damaged)], [2, names])
  assert.match(missing.read_error ?? '', /recycled or unreadable/)
  assert.equal(missing.commits, COMMITS - 1)
})

test('a new agent reports the saved diverged WAL until it expires or is deleted, and the expiry removes no other file from the directory', async () => {
  const dir = join(old.root, 'kept')
  const report = await saved(await agent({ dir }))
  await writeFile(join(dir, 'notes'), '')
  const next = await agent({ dir })
  const store = next.recovery.divergedWal.saved
  await store.refresh()
  assert.deepEqual(store.reports, [report])
  assert.equal(await save(next), null)
  await (await agent({ dir, retentionMs: 1 })).recovery.divergedWal.saved.refresh()
  assert.deepEqual(await readdir(dir), ['notes'])
  await store.refresh()
  assert.deepEqual(store.reports, [])
})

test('a replica that has not diverged saves no WAL; one that was promoted counts its diverged commits on both timelines, and older saved WAL is deleted to make room', async () => {
  const ahead = await herd.replicaOf(leader, 'node-3', SETTINGS)
  const winner = await herd.replicaOf(leader, 'node-4', SETTINGS)
  await winner.lifecycle.stop(CRASH, never)
  assert.equal(await save(winner), null)
  assert.equal(await exists(winner.config().divergedWal.dir), false)
  await run(leader, 'INSERT INTO public.orders VALUES (10); SELECT pg_switch_wal(); DELETE FROM public.orders')
  await caughtUp(ahead, leader)
  await winner.lifecycle.follow({ upstream: null, role: 'replica', timeoutMs: null, reload: false }, never)
  for (const one of [winner, ahead]) assert.equal(await one.lifecycle.promote(30_000, never), 'promoted')
  await ahead.ask('INSERT INTO public.orders VALUES (11)')
  await ahead.lifecycle.stop(CRASH, never)
  const dir = join(old.root, 'small')
  const older = await saved(await agent({ dir }))
  ahead.change({ divergedWal: { dir, maxBytes: older.saved_bytes } })
  const report = await saved(ahead, winner)
  assert.deepEqual([report.timeline, report.commits, report.read_error, report.save_error], [3, 3, null, null])
  assert.ok(await exists(join(report.directory, '00000003.history')))
  assert.deepEqual(await segmentsOf(older), [])
  assert.match(ahead.recovery.divergedWal.saved.reports[1]?.save_error ?? '', /deleted to keep newer WAL/)
})

test('the saved segments are unchanged after pg_rewind has overwritten pg_wal', async () => {
  const report = await saved(old)
  const names = await segmentsOf(report)
  const read = async (directory: string): Promise<Buffer> =>
    Buffer.concat(await Promise.all(names.map((name) => readFile(join(directory, name)))))
  const original = await read(join(old.dataDir, 'pg_wal'))
  assert.deepEqual(await old.recovery.rewind(leader.upstream, never), { kind: 'done' })
  assert.ok(original.equals(await read(report.directory)))
  assert.equal(await save(await agent()), null, 'a rewound server has not diverged')
})
