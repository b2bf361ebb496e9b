import assert from 'node:assert/strict'
import { open, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { MemberChanges, TestMember } from '../../../test/support/member.ts'
import { Herd, until } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import { type Lsn, parseLsn } from '../../cluster/wal/lsn.ts'
import { observedWalEnd } from '../../cluster/wal/wal-end.ts'

const never = new AbortController().signal
const herd = new Herd()
const CRASH = { mode: 'immediate', checkpoint: false, limitMs: null } as const
const ALONE = { upstream: null, role: 'replica', timeoutMs: null, reload: false } as const
const SETTINGS: MemberChanges = {
  parameters: { autovacuum: 'off', max_wal_size: '1GB' },
  bootstrap: { initdb: [{ locale: 'C' }, { 'wal-segsize': '1' }, 'no-sync'] },
}

let primary: TestMember
let standby: TestMember
/** The end of the primary's WAL, all of which the standby has received. */
let end: Lsn
let middleSegment: string

async function position(member: TestMember, what: string): Promise<Lsn> {
  const found = parseLsn(await member.ask(`SELECT ${what}()::text`))
  assert.ok(found !== null)
  return found
}

before(async () => {
  await leaveRoot()
  primary = await herd.primary('node-1', SETTINGS)
  const delayed = { ...SETTINGS, postgresql: { recoveryConf: { recovery_min_apply_delay: '1h' } } }
  standby = await herd.replicaOf(primary, 'node-2', delayed)
  await primary.ask('CREATE TABLE public.orders AS SELECT repeat(md5(g::text), 20) FROM generate_series(1, 4000) g')
  middleSegment = String(await primary.ask('SELECT pg_walfile_name(pg_current_wal_lsn())'))
  await primary.ask('INSERT INTO public.orders SELECT * FROM public.orders')
  // The last record spans pages and segments.
  await primary.ask("SELECT pg_logical_emit_message(false, 'test', repeat('x', 2500000))")
  const inserted = await position(primary, 'pg_current_wal_insert_lsn')
  await primary.ask('CREATE TABLE public.flushed ()')
  await until(async () => (await position(standby, 'pg_last_wal_receive_lsn')) > inserted, 'it has received all')
  await primary.lifecycle.stop(CRASH, never)
  await until(async () => (await standby.ask('SELECT count(*)::int FROM pg_stat_wal_receiver')) === 0, 'it is alone')
  end = await position(standby, 'pg_last_wal_receive_lsn')
  await standby.lifecycle.stop(CRASH, never)
})
after(() => herd.removeAll())

test('measureWal on a crashed standby returns exactly the LSN up to which the standby had received WAL', async () => {
  const { lsn, timeline, damage } = (await standby.recovery.measureWal(null, never)) ?? {}
  assert.deepEqual({ lsn, timeline, damage }, { lsn: end, timeline: 1, damage: null })
})

test('a restarted standby that is still replaying reports an LSN below the end of its WAL, and measureWal returns the true end', async () => {
  assert.equal(await standby.lifecycle.follow(ALONE, never), 'running')
  const look = await standby.sql.observeNow(never)
  assert.ok(look.kind === 'observed')
  assert.ok(look.observation.replayedLsn < end)
  assert.equal(observedWalEnd(look.observation), null)
  assert.equal((await standby.recovery.measureWal(look.observation.replayedLsn, never))?.lsn, end)
})

test('measureWal reports a missing or corrupt segment as damage, and does not mistake it for the end of the WAL', async () => {
  const intact = await primary.recovery.measureWal(null, never)
  assert.ok(intact && intact.damage === null && intact.lsn >= end)
  const path = join(primary.dataDir, 'pg_wal', middleSegment)
  await rename(path, `${path}.away`)
  assert.match((await primary.recovery.measureWal(null, never))?.damage ?? '', /cannot be read after .* goes on at/)
  await rename(`${path}.away`, path)
  const file = await open(path, 'r+')
  const original = Buffer.alloc(100)
  await file.read(original, 0, 100, 500_000)
  await file.write(Buffer.alloc(100, 7), 0, 100, 500_000)
  const damaged = await primary.recovery.measureWal(null, never)
  await file.write(original, 0, 100, 500_000)
  await file.close()
  assert.ok(damaged && damaged.lsn < end)
  assert.match(damaged.damage ?? '', /cannot be read after/)
  assert.equal(damaged.pagesEnd, damaged.lsn)
})

test('a standby without an upstream that has replayed all its WAL reports the same end LSN that measureWal found before its start', async () => {
  const measured = await primary.recovery.measureWal(null, never)
  assert.equal(await primary.lifecycle.follow(ALONE, never), 'running')
  let shown: Lsn | null = null
  await until(async () => {
    const look = await primary.sql.observeNow(never)
    shown = look.kind === 'observed' ? observedWalEnd(look.observation) : null
    return shown !== null
  }, 'it waits for more WAL')
  assert.equal(shown, measured?.lsn)
})

test('crash recovery in single-user mode writes WAL, so measureWal returns a higher LSN after it than before', async () => {
  const other = await herd.primary('node-3', SETTINGS)
  await other.lifecycle.stop(CRASH, never)
  const crashed = await other.recovery.measureWal(null, never)
  assert.equal(await other.recovery.recoverSingleUser(never), 'done')
  const recovered = await other.recovery.measureWal(null, never)
  assert.ok(crashed && recovered && recovered.lsn > crashed.lsn && recovered.damage === null)
})

test('after a crash in a transaction with 70 subtransactions, measureWal correctly predicts that the server would accept no connection as a standby', async () => {
  const other = await herd.primary('node-4', SETTINGS)
  assert.equal((await other.recovery.measureWal(null, never))?.opensAsStandby, true)
  for (const sql of ['CREATE TABLE public.batch (id int)', 'BEGIN']) await other.ask(sql)
  for (let i = 0; i < 70; i += 1)
    for (const sql of ['SAVEPOINT s', 'INSERT INTO public.batch VALUES (1)']) await other.ask(sql)
  await other.ask('CHECKPOINT')
  await other.lifecycle.stop(CRASH, never)
  assert.equal((await other.recovery.measureWal(null, never))?.opensAsStandby, false)
  await other.lifecycle.follow({ ...ALONE, timeoutMs: 2000 }, never)
  assert.ok(other.postgres.isAlive())
  assert.equal((await other.sql.observeNow(never)).kind, 'unreachable')
})

test('if the last record is only partly written, measureWal returns both the end of the complete records and the end of the written pages', async () => {
  const other = await herd.primary('node-5', SETTINGS)
  // The segment switch and the message are one statement, because between two statements a catalog lookup or the background writer may write a
  // record.
  const emitted = await other.ask(
    "SELECT pg_logical_emit_message(true, 'test', repeat('x', 100000))::text FROM pg_switch_wal()",
  )
  const recordEnd = parseLsn(emitted) ?? assert.fail(String(emitted))
  const begin = recordEnd - (recordEnd % 2 ** 20)
  const segment = String(await other.ask(`SELECT pg_walfile_name('${String(emitted)}')`))
  await other.lifecycle.stop(CRASH, never)
  const flushed = begin + 5 * 8192
  const file = await open(join(other.dataDir, 'pg_wal', segment), 'r+')
  await file.write(Buffer.alloc(200_000), 0, 200_000, flushed % 2 ** 20)
  await file.close()
  const measured = await other.recovery.measureWal(null, never)
  assert.deepEqual([measured?.lsn, measured?.pagesEnd], [begin, flushed])
})
