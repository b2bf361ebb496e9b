import assert from 'node:assert/strict'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import type { MemberChanges, TestMember } from '../../../test/support/member.ts'
import { follow, Herd, until } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import { type Lsn, parseLsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { TornRecords } from './torn-record.ts'

const never = new AbortController().signal
const herd = new Herd()
const CRASH = { mode: 'immediate', checkpoint: false, limitMs: null } as const
const ALONE = { upstream: null, role: 'replica', timeoutMs: null, reload: false } as const
const SETTINGS: MemberChanges = {
  parameters: { autovacuum: 'off', max_wal_size: '1GB', wal_retrieve_retry_interval: '100ms' },
  bootstrap: { initdb: [{ locale: 'C' }, { 'wal-segsize': '1' }, 'no-sync'] },
}

let successor: TestMember
let standby: TestMember
let fork: Lsn
let replayPid: number | null = null

async function position(member: TestMember, what: string): Promise<Lsn> {
  return parseLsn(await member.ask(`SELECT (${what})::text`)) ?? ZERO_LSN
}

async function look(member: TestMember): Promise<Observation> {
  const outcome = await member.sql.observeNow(never)
  assert.ok(outcome.kind === 'observed')
  return outcome.observation
}

/** Leaves both standbys with only the first part of a WAL record, which breaks off at the end of a segment. */
async function tearRecord(): Promise<void> {
  const primary = await herd.primary('node-1', SETTINGS)
  const delayed = { ...SETTINGS, postgresql: { recoveryConf: { recovery_min_apply_delay: '1h' } } }
  standby = await herd.replicaOf(primary, 'node-3', delayed)
  successor = await herd.replicaOf(primary, 'node-2', delayed)
  await primary.ask('SELECT pg_switch_wal()')
  // Because of `recovery_min_apply_delay`, the standbys' replay waits at this commit, and so does not reach the long record that follows.
  await primary.ask('CREATE TABLE public.orders (id int)')
  const message = "pg_logical_emit_message(true, 'test', repeat('x', 1100000))"
  const next = String(await primary.ask(`SELECT pg_walfile_name(${message})`))
  const flushed = await position(primary, 'pg_current_wal_flush_lsn()')
  for (const member of [standby, successor]) {
    await until(async () => (await position(member, 'pg_last_wal_receive_lsn()')) >= flushed, 'it has received all')
    await member.lifecycle.stop(CRASH, never)
    await rm(join(member.dataDir, 'pg_wal', next))
    member.change({ postgresql: {} })
    assert.equal(await member.lifecycle.follow(ALONE, never), 'running')
  }
  await primary.lifecycle.stop(CRASH, never)
}

before(async () => {
  await leaveRoot()
  await tearRecord()
  assert.equal(await successor.lifecycle.promote(30_000, never, timeline(2)), 'promoted')
  fork = (await successor.dataDirectory.timelineHistory(timeline(2)))?.switches[0]?.switchpoint ?? assert.fail()
  await successor.ask('INSERT INTO public.orders VALUES (1)')
  await follow(standby, successor)
  await until(async () => (await standby.dataDirectory.timelineHistory(timeline(2))) !== null, 'it has the history')
  await streamBeyondTheGap()
})
after(async () => {
  if (replayPid !== null) process.kill(replayPid, 'SIGCONT')
  await herd.removeAll()
})

/**
 * Makes the standby stream from a segment after the timeline's fork, while it lacks the WAL between the fork and that segment. Replay would end this
 * state within moments, so the startup process gets SIGSTOP while the WAL receiver waits for a connection.
 */
async function streamBeyondTheGap(): Promise<void> {
  const pidOf = async (type: string): Promise<number> =>
    Number(await standby.ask(`SELECT max(pid) FROM pg_stat_activity WHERE backend_type = '${type}'`))
  const postmaster = Number.parseInt(await readFile(join(successor.dataDir, 'postmaster.pid'), 'utf8'), 10)
  process.kill(postmaster, 'SIGSTOP')
  try {
    const waits = `SELECT count(*)::int FROM pg_stat_activity
      WHERE backend_type = 'walreceiver' AND clock_timestamp() - backend_start > '500 ms'`
    await until(async () => (await standby.ask(waits)) === 1, 'its WAL receiver waits')
    replayPid = await pidOf('startup')
    process.kill(replayPid, 'SIGSTOP')
    await successor.ask('SELECT pg_switch_wal()')
    await successor.ask('INSERT INTO public.orders VALUES (2)')
  } finally {
    process.kill(postmaster, 'SIGCONT')
  }
  const confirmed = 'SELECT count(*)::int FROM pg_stat_replication WHERE flush_lsn = pg_current_wal_flush_lsn()'
  await until(async () => (await successor.ask(confirmed)) === 1, 'PostgreSQL says that the standby has all WAL')
}

test("if a standby streams WAL from after the timeline's fork but lacks the WAL in between, the new primary's agent takes the fork as that standby's position", async () => {
  assert.equal(await standby.ask('SELECT count(*)::int FROM public.orders'), 0)
  const [sender] = (await look(successor)).walSenders
  assert.deepEqual([sender?.writeLsn, sender?.flushLsn, sender?.replayLsn], [fork, fork, fork])
})

test('a standby that lacks the WAL after the fork does not tell an election that it is on the new timeline', async () => {
  const { walReceiver } = await look(standby)
  assert.deepEqual([walReceiver?.status, walReceiver?.timeline], ['streaming', null])
  assert.equal(await standby.sql.identifyTimeline(never), 1)
})

test('once a standby has fetched the WAL that it lacked after the fork, its real position and the new timeline are reported again', async () => {
  const tornRecords = new TornRecords()
  const pass = async (): Promise<unknown> => {
    await tornRecords.switchWalIfNeeded(
      successor.sql,
      { members: [], seen: await look(successor), log: successor.log },
      never,
    )
    return successor.ask('SELECT pg_walfile_name(pg_current_wal_lsn())')
  }
  assert.equal(await pass(), await pass(), 'a standby that stands still causes one segment switch, and no more')
  process.kill(replayPid ?? assert.fail(), 'SIGCONT')
  replayPid = null
  const end = await position(successor, 'pg_current_wal_flush_lsn()')
  await until(async () => {
    // PostgreSQL may end with a PANIC when it notices the gap.
    if (!standby.postgres.isAlive()) await follow(standby, successor)
    return (await look(successor)).walSenders.some(({ flushLsn }) => (flushLsn ?? 0) >= end)
  }, 'it counts')
  await until(async () => (await look(standby)).walReceiver?.timeline === 2, 'it is on the new timeline')
  await until(async () => (await standby.ask('SELECT count(*)::int FROM public.orders')) === 2, 'it has the rows')
})
