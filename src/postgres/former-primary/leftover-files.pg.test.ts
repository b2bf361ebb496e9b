import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import type { MemberChanges, TestMember } from '../../../test/support/member.ts'
import { follow, Herd, hasReplayed, until } from '../../../test/support/pair.ts'
import { leaveRoot, postgresBinDir } from '../../../test/support/postgres.ts'
import { systemClock } from '../../system/clock.ts'
import { exists } from '../files.ts'
import { Commands } from '../tools/command-runner.ts'
import { examineFormerPrimary, needsPreparingRestart } from './prepare-standby.ts'

const never = new AbortController().signal
const herd = new Herd()
const CLEAN = { mode: 'fast', checkpoint: false, limitMs: null } as const
const CRASH = { ...CLEAN, mode: 'immediate' } as const
const ALONE = { upstream: null, role: 'replica', timeoutMs: null, reload: false } as const
/** With these settings only a commit and the WAL writer flush WAL. */
const QUIET: MemberChanges = {
  parameters: {
    autovacuum: 'off',
    bgwriter_lru_maxpages: 0,
    shared_buffers: '32MB',
    wal_buffers: '8MB',
    restart_after_crash: 'off',
    password_encryption: 'scram-sha-256',
    wal_retrieve_retry_interval: '100ms',
  },
}

before(leaveRoot)
after(() => herd.removeAll())

async function run(member: TestMember, ...statements: readonly string[]): Promise<void> {
  for (const statement of statements) await member.ask(statement)
}

async function pathOf(member: TestMember, relation: string): Promise<string> {
  return String(await member.ask(`SELECT pg_relation_filepath('public.${relation}')`))
}

/** Restarts the server with its OID counter at `oid`. The first OID that it then assigns needs a WAL record. */
async function restartAtOid(member: TestMember, oid: number): Promise<void> {
  await member.lifecycle.stop(CLEAN, never)
  await promisify(execFile)(join(await postgresBinDir(), 'pg_resetwal'), ['-o', String(oid), member.dataDir])
  assert.equal(await member.lifecycle.startAsPrimary({ timeoutMs: null }, never), 'running')
}

async function primaryWithSource(): Promise<TestMember> {
  const primary = await herd.primary('node-1', QUIET)
  await primary.ask('CREATE TABLE public.source AS SELECT generate_series(1, 50000) AS i')
  return primary
}

/** Crashes amid a transaction that has written files, but no WAL. @returns the files of its table and its index */
async function crashAmidCreation(member: TestMember, standby?: TestMember): Promise<readonly string[]> {
  await run(member, 'VACUUM public.source', 'CHECKPOINT')
  const writer = Number(await member.ask(`SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'`))
  // The WAL writer must hold no lock when the test suspends it.
  const isIdle = `SELECT wait_event = 'WalWriterMain' FROM pg_stat_activity WHERE pid = ${writer}`
  await until(async () => {
    process.kill(writer, 'SIGSTOP')
    return (await member.ask(isIdle)) === true || !process.kill(writer, 'SIGCONT')
  }, 'the WAL writer is stopped')
  try {
    if (standby) await hasReplayed(standby, member)
    await run(member, 'BEGIN', 'CREATE UNLOGGED TABLE public.lost (i int)', 'CREATE INDEX lost_i ON public.source (i)')
    return [await pathOf(member, 'lost'), await pathOf(member, 'lost_i')]
  } finally {
    process.kill(writer, 'SIGKILL')
    await member.lifecycle.stop(CRASH, never)
  }
}

async function suspectsOf(member: TestMember): Promise<readonly string[]> {
  const parts = { ...member, clock: systemClock, commands: new Commands(member.config, systemClock) }
  return (await examineFormerPrimary(parts, never)).suspects.toSorted()
}

function each(statement: string, times = 200): string {
  return `DO $$ BEGIN FOR i IN 1..${times} LOOP EXECUTE format('${statement}', i); END LOOP; END $$`
}

async function followsAsNewCopy(old: TestMember, current: TestMember): Promise<void> {
  assert.equal(await old.lifecycle.follow({ ...ALONE, upstream: current.upstream }, never), 'failed')
  assert.match(old.problems.list.find(({ code }) => code === 'cannot_start')?.text ?? '', /may be left over/)
  assert.equal(await old.lifecycle.restart({ timeoutMs: null }, never), 'failed', 'a restart keeps the upstream')
  await old.copies.setOldDataAside('kept')
  assert.ok(await old.copies.make({ source: current.upstream, systemIdentifier: null }, never))
  await follow(old, current)
}

test('a crashed primary gets a new copy if it has relation files that it wrote without WAL and whose file numbers the new primary has reused; older tables with higher file numbers are not mistaken for such files', async () => {
  const old = await primaryWithSource()
  await restartAtOid(old, 60_000)
  await run(
    old,
    'CREATE TABLE public.earlier AS SELECT 1 AS i',
    'CREATE UNLOGGED TABLE public.scratch (i int PRIMARY KEY)',
    'VACUUM FULL pg_class',
  )
  // The OID counter goes back, as after a wraparound.
  await restartAtOid(old, 50_000)
  const current = await herd.replicaOf(old, 'node-2', QUIET)
  const lost = await crashAmidCreation(old, current)
  assert.equal(await current.lifecycle.promote(30_000, never), 'promoted')
  await run(current, 'CREATE TABLE public.a AS SELECT 1 AS i', 'CREATE TABLE public.b AS SELECT 1 AS i', 'CHECKPOINT')
  assert.deepEqual([await pathOf(current, 'a'), await pathOf(current, 'b')], lost)

  assert.deepEqual(await suspectsOf(old), [`${lost[0]}_init`, lost[1]])
  await followsAsNewCopy(old, current)
  await hasReplayed(old, current)
  assert.equal(await old.ask(`SELECT pg_relation_size('public.b')::int`), 8192)
  // A promotion empties every table that has an init fork.
  assert.equal(await old.lifecycle.promote(30_000, never), 'promoted')
  for (const table of ['a', 'b', 'earlier']) assert.equal(await old.ask(`SELECT sum(i)::int FROM public.${table}`), 1)
  await old.ask('INSERT INTO public.scratch VALUES (1)')
})

test('a former primary with a leftover index file whose number the leader has reused for a table is not rewound, and its new copy has no page of that index', async () => {
  const old = await primaryWithSource()
  await restartAtOid(old, 50_000)
  const current = await herd.replicaOf(old, 'node-2', QUIET)
  const [, index = ''] = await crashAmidCreation(old, current)
  assert.equal(await current.lifecycle.promote(30_000, never), 'promoted')
  // From PostgreSQL 16 on, a bulk load extends its table by more pages than it fills.
  await run(current, 'CREATE TABLE public.a ()', 'CREATE TABLE public.b AS SELECT generate_series(1, 8000) AS i')
  assert.equal(await pathOf(current, 'b'), index)
  await current.sql.checkpoint(never)

  assert.equal(await old.recovery.recoverSingleUser(never), 'done')
  assert.equal((await old.recovery.rewind(current.upstream, never)).kind, 'postponed')
  await followsAsNewCopy(old, current)
  await hasReplayed(old, current)
  await old.ask('CHECKPOINT')
  // These bytes mark a B-tree page header: pd_special (8176), and pd_pagesize_version (8192 + 4).
  const indexHeader = Buffer.from(new Uint16Array([8176, 8196]).buffer)
  assert.ok(!(await readFile(join(old.dataDir, index))).includes(indexHeader), 'a page has the header of a B-tree')
  assert.equal(await old.ask('SELECT count(*)::int FROM public.b'), 8000)
})

test('leftover relation files, also in a tablespace, allow a start as a primary or as a standby without an upstream, but still prevent a later start with an upstream', async () => {
  const member = await primaryWithSource()
  await mkdir(join(member.root, 'space'))
  await run(
    member,
    `CREATE TABLESPACE space LOCATION '${join(member.root, 'space')}'`,
    'ALTER ROLE postgres SET default_tablespace = space',
  )
  await restartAtOid(member, 50_000)
  const [table, index] = await crashAmidCreation(member)
  assert.match(index ?? '', /^pg_tblspc/)
  const present = (): Promise<boolean[]> =>
    Promise.all([`${table}_init`, `${index}`].map((path) => exists(join(member.dataDir, path))))
  assert.equal(await member.lifecycle.startAsPrimary({ timeoutMs: null }, never), 'running')
  assert.deepEqual(await present(), [true, true])
  await member.lifecycle.stop(CLEAN, never)
  assert.equal(await member.lifecycle.follow(ALONE, never), 'running')
  assert.ok(await needsPreparingRestart(member.dataDir))
  assert.equal(await member.lifecycle.follow({ ...ALONE, upstream: member.upstream }, never), 'failed')
  assert.deepEqual(await suspectsOf(member), [`${table}_init`, index])
  assert.deepEqual(await present(), [true, true])
})

test('an ordinary crash during DDL leaves no file that keeps the server from starting with an upstream', async () => {
  const member = await primaryWithSource()
  await restartAtOid(member, 50_000)
  await run(member, 'CREATE TABLE public.recent AS SELECT 1 AS i', 'VACUUM FULL public.source')
  await run(member, 'BEGIN', 'CREATE UNLOGGED TABLE public.lost (i int)', 'CREATE INDEX ON public.source (i)')
  await member.lifecycle.stop(CRASH, never)
  assert.equal(await member.lifecycle.follow({ ...ALONE, upstream: member.upstream }, never), 'running')
  assert.equal(await member.ask('SELECT i FROM public.recent'), 1)
})

test('after a crash with a torn page of pg_class no table loses rows, and no relation file counts as left over once crash recovery has run', async () => {
  const member = await primaryWithSource()
  await restartAtOid(member, 60_000)
  await run(member, 'VACUUM FULL pg_class', each('CREATE TABLE public.t%s AS SELECT generate_series(1, 299) AS i', 150))
  await restartAtOid(member, 50_000)
  const catalog = join(member.dataDir, String(await member.ask(`SELECT pg_relation_filepath('pg_class')`)))
  const page = Number(await member.ask(`SELECT (ctid::text::point)[0] FROM pg_class WHERE relname = 't75'`))
  const moved = await member.ask(`SELECT relname FROM pg_class WHERE ctid = '(${page},1)'`)
  const controlFile = join(member.dataDir, 'global', 'pg_control')
  const [control, torn] = [await readFile(controlFile), await readFile(catalog)]
  // The update and the VACUUM remove this table's pg_class row from the second half of its page.
  await run(member, `ALTER TABLE public.${String(moved)} SET (fillfactor = 90)`, 'VACUUM pg_class')
  await run(member, each('INSERT INTO public.t%s VALUES (2)', 150), 'CHECKPOINT')
  await member.lifecycle.stop(CRASH, never)
  // The power failed during the checkpoint, which had written only the second half of that page.
  const half = page * 8192 + 4096
  torn.set((await readFile(catalog)).subarray(half, half + 4096), half)
  await writeFile(catalog, torn)
  await writeFile(controlFile, control)

  assert.equal(await member.lifecycle.follow(ALONE, never), 'running')
  const all = Array.from({ length: 150 }, (_, i) => `TABLE public.t${i + 1}`).join(' UNION ALL ')
  assert.equal(await member.ask(`SELECT count(*)::int FROM (${all}) AS rows`), 150 * 300)
  await member.lifecycle.stop(CLEAN, never)
  assert.notEqual(await member.recovery.suspectFile(never), null)
  assert.equal(await member.recovery.recoverSingleUser(never), 'done')
  assert.equal(await member.recovery.suspectFile(never), null)
})

test('a table is kept although its pg_class row is not on the disk after VACUUM has truncated pg_class', async () => {
  const member = await primaryWithSource()
  await member.ask(each('CREATE TABLE public.filler_%s ()'))
  await restartAtOid(member, 60_000)
  await member.ask('CREATE TABLE public.earlier AS SELECT 1 AS i')
  await restartAtOid(member, 50_000)
  await run(member, each('DROP TABLE public.filler_%s'), 'VACUUM (TRUNCATE false) pg_class', 'CHECKPOINT')
  const size = async (): Promise<number> => Number(await member.ask(`SELECT pg_relation_size('pg_class')::int`))
  const sizeAtCheckpoint = await size()
  // The updates fill the last page of pg_class with versions of one row. So the newest version goes to an earlier page, which stays in memory.
  await run(member, each('ALTER TABLE public.earlier SET (parallel_workers = %s)', 50), 'VACUUM pg_class')
  assert.ok((await size()) < sizeAtCheckpoint, 'the vacuum has truncated pg_class')
  await member.lifecycle.stop(CRASH, never)

  assert.equal(await member.lifecycle.follow(ALONE, never), 'running')
  assert.equal(await member.ask('SELECT i FROM public.earlier'), 1)
})
