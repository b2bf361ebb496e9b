import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { copyFile, mkdir, readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, type TestContext, test } from 'node:test'
import { promisify } from 'node:util'
import type { MemberChanges, TestMember } from '../../../test/support/member.ts'
import { Herd, hasReplayed, until } from '../../../test/support/pair.ts'
import { leaveRoot, postgresBinDir } from '../../../test/support/postgres.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { ClusterTimelines } from '../../ports/archive-watch.ts'
import { exists } from '../files.ts'
import { LIMIT_FILE } from './wrapper.ts'

const never = new AbortController().signal
const herd = new Herd()
const STOP = { mode: 'fast', checkpoint: false, limitMs: null } as const
const ALONE = { upstream: null, role: 'replica', timeoutMs: null, reload: false } as const
const SMALL: MemberChanges = {
  parameters: { wal_retrieve_retry_interval: '100ms', password_encryption: 'scram-sha-256' },
  bootstrap: { initdb: [{ locale: 'C' }, { 'wal-segsize': '1' }, 'no-sync'] },
}
let archive: string
let first: TestMember
/** These members are stopped on timeline 1, before the fork. So they could replay timeline 3 from the archive, which creates the table `later`. */
const behind: TestMember[] = []

before(async () => {
  await leaveRoot()
  first = await herd.primary('node-1', SMALL)
  archive = join(first.root, 'archive')
  await mkdir(archive)
  const settings = { ...SMALL, postgresql: { recoveryConf: { restore_command: `cp ${archive}/%f %p` } } }
  for (const name of ['node-2', 'node-3', 'node-4']) behind.push(await herd.replicaOf(first, name, settings))
  for (const member of behind) await member.lifecycle.stop(STOP, never)
  const other = await herd.replicaOf(first, 'node-5', SMALL)
  await hasReplayed(other, first)
  assert.equal(await other.lifecycle.promote(30_000, never), 'promoted')
  await other.lifecycle.stop(STOP, never)
  assert.equal(await other.lifecycle.follow(ALONE, never), 'running')
  assert.equal(await other.lifecycle.promote(30_000, never), 'promoted')
  await other.ask('CREATE TABLE public.later ()')
  const last = String(await other.ask('SELECT pg_walfile_name(pg_switch_wal())'))
  const copy = async (from: TestMember, wanted: (name: string) => boolean): Promise<void> => {
    const wal = join(from.dataDir, 'pg_wal')
    for (const name of (await readdir(wal)).filter(wanted)) await copyFile(join(wal, name), join(archive, name))
  }
  await copy(first, (name) => /^\w{24}$/.test(name) && name.slice(8) < last.slice(8))
  await copy(other, (name) => /^0000000[23]/.test(name) && (name <= last || name.endsWith('.history')))
})
after(() => herd.removeAll())

const on = (id: number, hasPrimary: boolean): ClusterTimelines => ({
  current: timeline(id),
  parent: timeline(Math.max(1, id - 1)),
  hasPrimary,
})

function watch(t: TestContext, member: TestMember, timelines: () => ClusterTimelines): void {
  const end = new AbortController()
  const ended = member.archiveWatch.run({ need: () => 'only source', timelines, leader: () => null }, end.signal)
  t.after(() => (end.abort(), ended))
}

const hasLater = async (member: TestMember): Promise<boolean> =>
  (await member.ask(`SELECT to_regclass('public.later')::text`)) !== null

test('a restarted member stays on the timeline that the DCS records, although the archive has a later one that it could replay', async (t) => {
  const member = behind[0] ?? assert.fail()
  watch(t, member, () => on(1, false))
  assert.equal(await member.lifecycle.follow(ALONE, never), 'running')
  assert.equal(await exists(join(member.dataDir, 'pg_wal', '00000002.history')), false)
  // The member has not replayed past the fork, so it can still follow its own primary.
  await first.ask('CREATE TABLE public.own ()')
  assert.equal(await member.lifecycle.follow({ ...ALONE, upstream: first.upstream }, never), 'running')
  await hasReplayed(member, first)
  assert.equal(await hasLater(member), false)
})

test('a DCS that was restored from an older snapshot does not keep a member from replaying later timelines', async (t) => {
  const member = behind[1] ?? assert.fail()
  let cluster = on(2, true)
  watch(t, member, () => cluster)
  assert.equal(await member.lifecycle.follow(ALONE, never), 'running')
  cluster = on(1, false)
  await until(() => hasLater(member), 'it has the commits of timeline 3', 30_000)
  cluster = on(3, true)
  const limit = (): Promise<string> => readFile(join(member.dataDir, LIMIT_FILE), 'utf8')
  await until(async () => (await limit()) === '3\n', 'the next primary limits the timelines again', 30_000)
})

test("a standby that the agent has adopted fetches no timeline later than the cluster's from the archive, but a snapshot of that standby that is started by hand does", async () => {
  const member = behind[2] ?? assert.fail()
  const env = { ...process.env, PATH: `${await postgresBinDir()}:${process.env['PATH']}`, PGDATA: member.dataDir }
  const shell = (line: string): Promise<unknown> => promisify(execFile)('sh', ['-ec', line], { cwd: member.root, env })
  const asked = async (): Promise<number> => (await readFile(join(member.root, 'log'), 'utf8')).split('cp: ').length
  await first.lifecycle.stop(STOP, never)
  await shell(`echo 1 > data/${LIMIT_FILE}; mv ${archive} away; pg_ctl -l log -o --cluster_name=demo start`)
  await member.adopt()
  const askedAgain = async (): Promise<void> => {
    const before = await asked()
    await until(async () => (await asked()) > before + 5, 'it has polled the archive', 30_000)
  }
  await askedAgain()
  await shell(`mv away ${archive}`)
  await askedAgain()
  assert.equal(await exists(join(member.dataDir, 'pg_wal', '00000002.history')), false)
  await shell('ln data/postmaster.pid pid; pg_ctl -m immediate stop; mv pid data/postmaster.pid; mv data snapshot')
  for (const signal of ['standby', 'recovery']) {
    // The old postmaster may linger as a zombie, which PostgreSQL would take for a running server.
    await shell(
      `rm -rf data; cp -a snapshot data; (echo 2147483646; sed 1d snapshot/postmaster.pid) > data/postmaster.pid`,
    )
    await shell(`rm data/standby.signal; touch data/${signal}.signal; pg_ctl -l log start`)
    await until(
      () => hasLater(member).catch(() => false),
      `with ${signal}.signal it has the commits of timeline 3`,
      30_000,
    )
    assert.equal(await member.timelineLimit.applyToRunningServer(), false)
    await shell('pg_ctl -m immediate stop')
  }
})
