import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { preventCheckpoints } from '../../../test/support/checkpointer.ts'
import type { MemberChanges, TestMember } from '../../../test/support/member.ts'
import { follow, Herd, hasReplayed, until } from '../../../test/support/pair.ts'
import { leaveRoot, postgresBinDir } from '../../../test/support/postgres.ts'

const never = new AbortController().signal
const herd = new Herd()
const CRASH = { mode: 'immediate', checkpoint: false, limitMs: null } as const
const ALONE = { upstream: null, role: 'replica', timeoutMs: null, reload: false } as const
const REPLAYS = /opens for reads when it has replayed/
const NO_TARGET = ['lsn', 'name', 'time', 'xid'].map((kind) => `--recovery_target_${kind}=`)
const PARAMETERS = {
  autovacuum: 'off',
  restart_after_crash: 'off',
  shared_buffers: '1MB',
  password_encryption: 'scram-sha-256',
  wal_retrieve_retry_interval: '100ms',
}
const SETTINGS: MemberChanges = {
  parameters: PARAMETERS,
  bootstrap: { initdb: [{ locale: 'C' }, { 'wal-segsize': '1' }, 'no-sync'] },
}

before(leaveRoot)
after(() => herd.removeAll())

async function primaryWithOrders(): Promise<TestMember> {
  const primary = await herd.primary('node-1', SETTINGS)
  await primary.ask('CREATE TABLE public.orders AS SELECT generate_series(1, 1000) AS i')
  return primary
}

/** Promotes a server that has been restarted as a standby, and crashes it before its first checkpoint. */
async function crashAfterPromotion(member: TestMember, meanwhile: () => Promise<unknown>): Promise<void> {
  const release = await preventCheckpoints((sql) => member.ask(sql), member.dataDir)
  try {
    assert.equal(await member.lifecycle.promote(30_000, never), 'promoted')
    await meanwhile()
  } finally {
    release('SIGKILL')
    await member.lifecycle.stop(CRASH, never)
  }
}

async function restartAsStandby(member: TestMember): Promise<void> {
  await member.lifecycle.stop({ ...CRASH, mode: 'fast' }, never)
  assert.equal(await member.lifecycle.follow(ALONE, never), 'running')
}

async function nextAgent(member: TestMember, recoveryConf: Readonly<Record<string, string>>): Promise<TestMember> {
  member.close()
  const next = await herd.member(member.name, { ...SETTINGS, at: member, postgresql: { recoveryConf } })
  await next.adopt()
  return next
}

/** Deletes all orders. Then it fills a table that is larger than `shared_buffers`, which forces the changed pages of `orders` to the disk. */
async function deleteOrders(member: TestMember): Promise<void> {
  await member.ask('DELETE FROM public.orders')
  await member.ask('CREATE TABLE public.ballast (i int)')
  await member.ask('INSERT INTO public.ballast SELECT generate_series(1, 50000)')
}

test('a primary that crashed before its first checkpoint, when started as a standby, opens for reads only after it has replayed all its own WAL', async () => {
  const member = await primaryWithOrders()
  await restartAsStandby(member)
  await crashAfterPromotion(member, () => deleteOrders(member))
  // recovery_min_apply_delay takes effect only after the consistency point. If that point came too early, the rows below would be missing.
  const delayed = await nextAgent(member, { recovery_min_apply_delay: '1h' })
  assert.equal(await delayed.lifecycle.follow(ALONE, never), 'running')
  assert.equal(await delayed.ask('SELECT count(*)::int FROM public.ballast'), 50_000)
})

test('a crashed primary with a logical slot, when started as a standby, replays all its own WAL and keeps the slot', async () => {
  const member = await herd.primary('node-1', { ...SETTINGS, parameters: { ...PARAMETERS, wal_level: 'logical' } })
  await member.ask('CREATE TABLE public.orders ()')
  await member.ask(`SELECT pg_create_logical_replication_slot('consumer', 'pgoutput')::text`)
  await restartAsStandby(member)
  await crashAfterPromotion(member, () => deleteOrders(member))
  assert.equal(await member.lifecycle.follow(ALONE, never), 'running')
  assert.equal(await member.ask('SELECT count(*)::int FROM public.ballast'), 50_000)
  assert.equal(await member.ask('SELECT slot_name::text FROM pg_replication_slots'), 'consumer')
})

test('a primary that crashed before its first checkpoint is rewound, and does not follow an archived timeline that lacks changes which are already in its data files', async () => {
  let old = await primaryWithOrders()
  const current = await herd.replicaOf(old, 'node-2', SETTINGS)
  await restartAsStandby(old)
  await crashAfterPromotion(old, async () => {
    await old.ask('CREATE TABLE public.shared ()')
    await hasReplayed(current, old)
    assert.equal(await current.lifecycle.promote(30_000, never), 'promoted')
    await deleteOrders(old)
  })
  await current.sql.checkpoint(never)
  await current.ask('SELECT pg_switch_wal()')
  old = await nextAgent(old, { restore_command: `cp ${current.dataDir}/pg_wal/%f %p` })
  assert.equal(await old.lifecycle.follow({ ...ALONE, upstream: current.upstream }, never), 'failed')

  const local = await old.recovery.localPosition(never)
  const source = await old.recovery.rewindSource(current.upstream, never)
  assert.ok(local?.timeline === 2 && source.kind === 'primary')
  assert.ok(local.lsn > (source.history[1]?.switchpoint ?? Number.POSITIVE_INFINITY))
  assert.equal(await old.recovery.recoverSingleUser(never), 'done')
  assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' })
  await follow(old, current)
  await hasReplayed(old, current)
  assert.equal(await old.ask('SELECT count(*)::int FROM public.orders'), 1000)
})

test('a crashed primary that follows as a standby keeps its minimum recovery point at or beyond the LSN of the pages that it writes', async () => {
  const old = await primaryWithOrders()
  const current = await herd.replicaOf(old, 'node-2', SETTINGS)
  await old.ask(`SELECT pg_logical_emit_message(true, 'test', repeat('x', 20000000))`)
  await old.lifecycle.stop(CRASH, never)
  // So much WAL makes PostgreSQL ask for a restartpoint while it replays its own WAL.
  old.change({ parameters: { ...PARAMETERS, shared_buffers: '8MB', max_wal_size: '2MB', min_wal_size: '2MB' } })
  await follow(old, current)
  await hasReplayed(current, old)
  assert.equal(await current.lifecycle.promote(30_000, never), 'promoted')
  await current.sql.checkpoint(never)
  await current.ask('DELETE FROM public.orders')
  const path = String(await current.ask(`SELECT pg_relation_filepath('public.orders')`))
  await hasReplayed(old, current)
  await old.ask('CHECKPOINT')

  const [high = 0, low = 0] = new Uint32Array(new Uint8Array(await readFile(join(old.dataDir, path))).buffer, 0, 2)
  const control = await old.dataDirectory.controlData(never)
  assert.ok(high * 2 ** 32 + low > (control?.checkpointLsn ?? 0), 'the page is newer than the restartpoint')
  assert.ok(high * 2 ** 32 + low <= (control?.minRecoveryLsn ?? 0), 'the page is newer than the minimum recovery point')
})

test('a crashed primary starts as a standby although its last WAL record continues in a segment that is missing', async () => {
  const member = await primaryWithOrders()
  await restartAsStandby(member)
  let last: unknown
  await crashAfterPromotion(member, async () => {
    await member.ask('SELECT pg_switch_wal()')
    await member.ask('DELETE FROM public.orders')
    last = await member.ask(`SELECT pg_walfile_name(pg_logical_emit_message(true, 'test', repeat('x', 1500000)))`)
  })
  await rm(join(member.dataDir, 'pg_wal', String(last)))
  assert.equal(await member.lifecycle.follow(ALONE, never), 'running')
  assert.equal(await member.ask('SELECT count(*)::int FROM public.orders'), 0)
  assert.match(member.log.lines.join('\n'), REPLAYS)
})

test('a crashed primary replays its WAL to the end, past a checkpoint that its control file lacks, even after earlier attempts have hung or ended early', async () => {
  const member = await primaryWithOrders()
  const controlFile = join(member.dataDir, 'global', 'pg_control')
  await restartAsStandby(member)
  await crashAfterPromotion(member, () => deleteOrders(member))
  const control = await readFile(controlFile)
  assert.equal(await member.lifecycle.startAsPrimary({ timeoutMs: null }, never), 'running')
  await member.ask(`SELECT pg_logical_emit_message(true, 'test', 'changes no page')`)
  const end = Number(await member.ask(`SELECT pg_current_wal_flush_lsn() - '0/0'`))
  await member.lifecycle.stop(CRASH, never)
  await writeFile(controlFile, control)

  // Opening a named pipe blocks, like a disk that hangs.
  const pipe = join(member.dataDir, 'pg_logical', 'replorigin_checkpoint')
  await rm(pipe)
  execFileSync('mkfifo', [pipe])
  member.change({ postgresql: { pgCtlTimeoutMs: 2000 } })
  assert.equal(await member.lifecycle.follow(ALONE, never), 'failed')
  assert.match(member.log.lines.join('\n'), /replay of its own WAL made no progress for 2 s/)
  await rm(pipe)
  // This imitates a replay that was killed later: it leaves the control file of a standby, with a minimum recovery point that is too early.
  const early = ['-c', 'recovery_target=immediate', '-c', 'recovery_target_action=shutdown']
  await until(
    async () =>
      spawnSync(join(await postgresBinDir(), 'postgres'), ['-D', member.dataDir, ...NO_TARGET, ...early]).status === 0,
    'it has replayed a part',
  )
  assert.equal((await member.dataDirectory.controlData(never))?.clusterState, 'shut down in recovery')

  const next = await nextAgent(member, {})
  assert.equal(await next.lifecycle.follow(ALONE, never), 'running')
  assert.ok(((await next.dataDirectory.controlData(never))?.minRecoveryLsn ?? 0) >= end)
})

test('a crashed primary that starts as a standby without an upstream needs no separate replay of its WAL, and needs a restart to get an upstream', async () => {
  const crashed = await primaryWithOrders()
  const { upstream } = await herd.replicaOf(crashed, 'node-2', SETTINGS)
  await crashed.lifecycle.stop(CRASH, never)
  assert.equal(await crashed.lifecycle.follow(ALONE, never), 'running')
  assert.equal(await crashed.configuration.recoveryDifference(null, never), 'none')
  const member = await nextAgent(crashed, {})
  assert.equal(await member.configuration.recoveryDifference(upstream, never), 'restart')
  assert.equal(await member.lifecycle.follow({ ...ALONE, upstream }, never), 'running')
  assert.equal(await member.configuration.recoveryDifference(upstream, never), 'none')
  assert.doesNotMatch([...crashed.log.lines, ...member.log.lines].join('\n'), REPLAYS)
})

test('a damaged segment in the archive does not replace the WAL that only the crashed primary has', async () => {
  const crashed = await primaryWithOrders()
  await crashed.ask('CHECKPOINT')
  await crashed.ask('SELECT pg_switch_wal()')
  await crashed.ask('INSERT INTO public.orders VALUES (1001)')
  const segment = String(await crashed.ask('SELECT pg_walfile_name(pg_switch_wal())'))
  await crashed.ask('INSERT INTO public.orders VALUES (1002)')
  await crashed.lifecycle.stop(CRASH, never)
  const archive = join(crashed.root, 'archive')
  await mkdir(archive)
  await writeFile(join(archive, segment), Buffer.alloc(2 ** 20))
  const member = await nextAgent(crashed, { restore_command: `cp ${archive}/%f %p` })
  assert.equal(await member.lifecycle.follow({ ...ALONE, timeoutMs: 30_000 }, never), 'running')
  assert.equal(await member.ask('SELECT count(*)::int FROM public.orders'), 1002)
})
