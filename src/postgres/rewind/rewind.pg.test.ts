import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { chmod, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { after, before, test } from 'node:test'
import { preventCheckpoints } from '../../../test/support/checkpointer.ts'
import type { TestMember } from '../../../test/support/member.ts'
import { follow, Herd, hasReplayed, until } from '../../../test/support/pair.ts'
import { leaveRoot, postgresBinDir } from '../../../test/support/postgres.ts'
import { type ClusterView, EMPTY_VIEW } from '../../cluster/keys/view.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { systemClock } from '../../system/clock.ts'
import { exists } from '../files.ts'
import { readPostmasterFile } from '../processes/postmaster-file.ts'
import { processStat } from '../processes/process-table.ts'
import { fetchFromArchive } from '../restore-command/fetch.ts'
import { Commands } from '../tools/command-runner.ts'
import { archiveReadySegments } from '../wal/archive.ts'

const never = new AbortController().signal
const herd = new Herd()
let scripts: string

before(async () => {
  await leaveRoot()
  scripts = await mkdtemp('/tmp/mt-rewind-')
})
after(async () => {
  await herd.removeAll()
  await rm(scripts, { recursive: true, force: true })
})

/** Creates two primaries that have diverged: `old` has the table `lost` and is stopped, and `current` has the table `kept` and runs. */
async function diverged(): Promise<{ readonly old: TestMember; readonly current: TestMember }> {
  const old = await herd.primary('node-1')
  const current = await herd.replicaOf(old, 'node-2')
  assert.equal(await current.lifecycle.promote(10_000, never), 'promoted')
  await current.sql.checkpoint(never)
  await old.ask('CREATE TABLE public.lost (i int)')
  await current.ask('CREATE TABLE public.kept (i int)')
  await old.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  return { old, current }
}

/** Replaces pg_rewind with a shell script. In `body`, `$DATA` is the data directory, and the function `real` runs the real pg_rewind. */
async function replaceTool(member: TestMember, body: string): Promise<void> {
  const binDir = await postgresBinDir()
  const path = join(scripts, `pg_rewind-${member.port}`)
  const real = join(binDir, 'pg_rewind')
  const script = `#!/bin/sh\n[ "$1" = --help ] && exit 0\nDATA=${member.dataDir}\nreal() { exec ${real} "$@"; }\n${body}\n`
  await writeFile(path, script, { mode: 0o755 })
  member.change({ postgresql: { binName: { pg_rewind: relative(binDir, path) } } })
}

async function hasNewHistory(member: TestMember): Promise<void> {
  await until(
    async () => (await member.ask(`SELECT to_regclass('public.kept')::text`)) === 'public.kept',
    'new history',
  )
  assert.equal(await member.ask(`SELECT to_regclass('public.lost')::text`), null)
}

const noteOf = (member: TestMember): string => join(member.root, '.data.unfinished')

test('6.1, 6.4 and 6.5 a diverged primary is rewound and follows; the marker of the rewind is gone', async () => {
  const { old, current } = await diverged()
  assert.equal(await old.recovery.rewindObstacle(never), null)
  const local = await old.recovery.localPosition(never)
  assert.equal(local?.timeline, 1)
  assert.equal(local.inRecovery, false)
  const end = await old.recovery.shutdownCheckpointEnd(local, never)
  assert.ok(end > local.lsn && end < local.lsn + 200)
  const source = await old.recovery.rewindSource(current.upstream, never)
  assert.equal(source.kind, 'primary')
  if (source.kind !== 'primary') return
  assert.equal(source.timeline, 2)
  assert.equal(source.history[0]?.timeline, 1)
  assert.ok(source.history[0].switchpoint < local.lsn)

  assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' }, old.log.lines.join('\n'))
  assert.ok(old.log.lines.includes('INFO pg_rewind exit code=0'))
  assert.ok(!(await exists(noteOf(old))))
  await follow(old, current)
  await hasNewHistory(old)
  assert.doesNotMatch(old.log.lines.join('\n'), /password=/)
})

test('a rewind from a remote source is postponed until that source has a checkpoint on its new timeline, which the agent requests only if the rewind user is a superuser', async () => {
  const old = await herd.primary('node-1')
  const current = await herd.replicaOf(old, 'node-2')
  const standbyCluster = { host: '127.0.0.1', port: String(current.port) }
  const remote = { kind: 'remote', name: 'remote_member', standbyCluster } as Upstream
  const release = await preventCheckpoints((sql) => current.ask(sql), current.dataDir)
  try {
    assert.equal(await current.lifecycle.promote(30_000, never), 'promoted')
    await old.ask('CREATE TABLE public.lost (i int)')
    const reason = 'it has no checkpoint on timeline 2 yet'
    assert.deepEqual(await old.recovery.rewind(remote, never), { kind: 'postponed', reason })
  } finally {
    release('SIGCONT')
  }
  await current.ask('CREATE TABLE public.kept (i int)')
  await current.ask('ALTER ROLE rewinder SUPERUSER')
  assert.deepEqual(await old.recovery.rewind(remote, never), { kind: 'done' }, old.log.lines.join('\n'))
  await follow(old, current)
  await hasNewHistory(old)
})

test('a crash recovery recycles no segment, and leaves the archive_status files of the archived ones', async () => {
  const parameters = { archive_mode: 'on', archive_command: 'true', wal_keep_size: '16MB', wal_keep_segments: 1 }
  const old = await herd.primary('node-1', { parameters })
  const first = String(await old.ask('SELECT pg_walfile_name(pg_current_wal_lsn())'))
  for (let i = 0; i < 3; i++) await old.ask(`SELECT pg_logical_emit_message(true, 'ballast', 'x'), pg_switch_wal()`)
  const [segment, mark] = [join(old.dataDir, 'pg_wal', first), join(old.dataDir, `pg_wal/archive_status/${first}.done`)]
  await until(() => exists(mark), 'it is archived')
  await old.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
  assert.equal(await old.recovery.recoverSingleUser(never), 'done', old.log.lines.join('\n'))
  assert.deepEqual([await exists(segment), await exists(mark)], [true, true])
})

test('a crash recovery runs although a backend has outlived the postmaster, or another process has its PID as after a reboot', async (t) => {
  const old = await herd.primary('node-1')
  const lockFile = join(old.dataDir, 'postmaster.pid')
  const lock = await readFile(lockFile, 'utf8')
  const backend = Number(await old.ask(`SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'`))
  const postmaster = Number.parseInt(lock, 10)
  process.kill(backend, 'SIGSTOP')
  t.after(() => void (processStat(backend) && process.kill(backend, 'SIGKILL')))
  process.kill(postmaster, 'SIGKILL')
  await until(async () => !old.postgres.isAlive(), 'the postmaster has ended')
  assert.equal(await old.recovery.recoverSingleUser(never), 'done', old.log.lines.join('\n'))

  const other = spawn('sleep', ['600'], { stdio: 'ignore' })
  t.after(() => other.kill('SIGKILL'))
  await writeFile(lockFile, lock.replace(/^\d+/, String(other.pid)))
  assert.equal(await old.recovery.recoverSingleUser(never), 'done', old.log.lines.join('\n'))
})

test('pg_rewind does not copy a file that the agent of its source is fetching from the archive', async () => {
  const { old, current } = await diverged()
  const parts = { config: current.config, clock: systemClock, commands: new Commands(current.config, systemClock) }
  const rewindMeanwhile = async (path: string): Promise<boolean> => {
    assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' })
    return exists(join(old.dataDir, relative(current.dataDir, path)))
  }
  const file = { command: 'cp pg_wal/%f %p', name: '00000002.history' }
  assert.deepEqual(await fetchFromArchive(parts, file, rewindMeanwhile, never), { kind: 'delivered', value: false })
})

test('a rewound server keeps its WAL from the redo point on, although the source has recycled it', async () => {
  const settings = {
    parameters: { max_wal_size: '12MB', min_wal_size: '2MB', wal_keep_size: '16MB', wal_keep_segments: 16 },
    bootstrap: { initdb: [{ locale: 'C' }, { 'wal-segsize': '1' }, 'no-sync'] },
  }
  const old = await herd.primary('node-1', settings)
  const current = await herd.replicaOf(old, 'node-2', settings)
  await old.ask('CREATE TABLE public.dirty AS SELECT generate_series(1, 5000) AS i')
  const isSpread = 'SELECT checkpoint_lsn - redo_lsn > 3 * 2 ^ 20 FROM pg_control_checkpoint()'
  await until(
    async () => (await old.ask('UPDATE public.dirty SET i = i + 1').then(() => old.ask(isSpread))) === true,
    'a checkpoint spans several segments',
    60_000,
  )
  const end = String(await old.ask('SELECT pg_current_wal_flush_lsn()::text'))
  await until(async () => (await current.ask(`SELECT pg_last_wal_replay_lsn() >= '${end}'`)) === true, 'it has all')
  assert.equal(await current.lifecycle.promote(30_000, never), 'promoted')
  await old.ask('CREATE TABLE public.lost (i int)')
  await old.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
  assert.equal(await old.recovery.recoverSingleUser(never), 'done')
  // This slot retains the WAL from the fork on, like the slot that a new primary keeps for the former one.
  await current.sql.checkpoint(never)
  await current.ask("SELECT pg_create_physical_replication_slot('node_1', true)")
  await current.ask('CREATE TABLE public.kept (i int)')
  await current.ask("SELECT pg_logical_emit_message(true, 'test', repeat('x', 18000000))")
  await current.sql.checkpoint(never)

  assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' }, old.log.lines.join('\n'))
  assert.match(old.log.lines.join('\n'), /Put back \d+ WAL segments/)
  await follow(old, current)
  await hasNewHistory(old)
})

test('WAL that the leader has already removed keeps a rewound server from starting, but not a cleanly stopped standby', async () => {
  const settings = {
    parameters: { wal_keep_size: '16MB', wal_keep_segments: 16 },
    bootstrap: { initdb: [{ locale: 'C' }, { 'wal-segsize': '1' }, 'no-sync'] },
  }
  const old = await herd.primary('node-1', settings)
  const current = await herd.replicaOf(old, 'node-2', settings)
  const behind = await herd.replicaOf(old, 'node-3', settings)
  await behind.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  await hasReplayed(current, old)
  assert.equal(await current.lifecycle.promote(30_000, never), 'promoted')
  await old.ask('CREATE TABLE public.lost (i int)')
  await current.ask("SELECT pg_logical_emit_message(true, 'test', repeat('x', 20000000))")
  // The first checkpoint may be the one that the promotion has begun.
  for (let i = 0; i < 2; i++) await current.sql.checkpoint(never)
  assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' }, old.log.lines.join('\n'))
  const blocksStart = async (member: TestMember): Promise<boolean> => {
    const found = await member.copies.searchWal({ leader: current.upstream, upstream: null, end: null }, never)
    return found.kind === 'removed' ? found.blocksStart : assert.fail(JSON.stringify(found))
  }
  assert.deepEqual([await blocksStart(old), await blocksStart(behind)], [true, false])

  const request = { upstream: current.upstream, role: 'replica', timeoutMs: 2000, reload: false } as const
  assert.notEqual(await old.lifecycle.follow(request, never), 'running')
  assert.deepEqual([old.postgres.isAlive(), await blocksStart(old)], [true, true])
  assert.equal(await behind.lifecycle.follow({ ...request, timeoutMs: null }, never), 'running')
})

test('5.3 the WAL that single-user crash recovery adds to a former primary does not count as a change that its successor lacks', async () => {
  const old = await herd.primary('node-1')
  const current = await herd.replicaOf(old, 'node-2')
  await old.ask('CREATE TABLE public.kept (i int)')
  await until(async () => (await current.ask(`SELECT to_regclass('public.kept')::text`)) === 'public.kept', 'it has it')
  await old.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
  assert.equal(await current.lifecycle.promote(10_000, never), 'promoted')
  assert.equal(await old.recovery.recoverSingleUser(never), 'done')
  const local = await old.recovery.localPosition(never)
  const source = await old.recovery.rewindSource(current.upstream, never)
  assert.ok(local && source.kind === 'primary')
  const switchpoint = source.history[0]?.switchpoint ?? 0
  assert.ok(local.lsn > switchpoint + 1_000_000, 'it has ended the segment')
  const last = await old.recovery.lastChange(local, never)
  assert.ok(last && last.begin < switchpoint, `${last?.begin} is before ${switchpoint}`)
})

test('6.5 a primary that crashed before its first checkpoint, and was restarted as a standby, is rewound', async () => {
  const first = await herd.primary('node-1')
  const old = await herd.replicaOf(first, 'node-2')
  const current = await herd.replicaOf(old, 'node-3')
  await first.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  await old.ask('ALTER SYSTEM SET restart_after_crash = off')
  await old.ask('SELECT pg_reload_conf()')
  const release = await preventCheckpoints((sql) => old.ask(sql), old.dataDir)
  try {
    assert.equal(await old.lifecycle.promote(30_000, never), 'promoted')
    await old.ask('CREATE TABLE public.shared AS SELECT 1 AS i')
    // The last common checkpoint then lies several segments back, where a later checkpoint could recycle it.
    for (let i = 0; i < 3; i++) await old.ask(`SELECT pg_logical_emit_message(true, 'ballast', 'x'), pg_switch_wal()`)
    const end = await old.ask('SELECT pg_current_wal_flush_lsn()::text')
    const hasReplayed = async (): Promise<boolean> =>
      (await current.ask(`SELECT pg_last_wal_replay_lsn() >= '${String(end)}'`)) === true
    await until(hasReplayed, 'the successor is on the second timeline', 60_000)
    assert.equal(await current.lifecycle.promote(30_000, never), 'promoted')
    const isActive = `SELECT active FROM pg_replication_slots WHERE slot_name = 'node_3'`
    await until(async () => (await old.ask(isActive)) === false, 'its WAL sender has ended')
    await old.ask(`SELECT pg_drop_replication_slot('node_3')`)
    await old.ask('UPDATE public.shared SET i = 2')
    await old.ask('CREATE TABLE public.lost (i int)')
  } finally {
    release('SIGKILL')
  }
  await old.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
  await current.sql.checkpoint(never)
  await current.ask('CREATE TABLE public.kept (i int)')
  await follow(old, current)
  assert.equal((await old.dataDirectory.controlData(never))?.checkpointTimeline, 1)

  assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' }, old.log.lines.join('\n'))
  await follow(old, current)
  await hasNewHistory(old)
  assert.equal(await old.ask('SELECT i FROM public.shared'), 1)
})

test('5.3 after two promotions to the same timeline ID pg_rewind sees nothing to do, but the history files show the divergence', async () => {
  const first = await herd.primary('node-1')
  const early = await herd.replicaOf(first, 'node-2')
  const late = await herd.replicaOf(first, 'node-3')
  assert.equal(await early.lifecycle.promote(10_000, never), 'promoted')
  await first.ask('CREATE TABLE public.kept (i int)')
  await until(async () => (await late.ask(`SELECT to_regclass('public.kept')::text`)) === 'public.kept', 'it has more')
  assert.equal(await late.lifecycle.promote(10_000, never), 'promoted')
  await late.sql.checkpoint(never)
  await early.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  const [local, source] = [
    await early.recovery.localPosition(never),
    await early.recovery.rewindSource(late.upstream, never),
  ]
  assert.ok(source.kind === 'primary' && local?.timeline === source.timeline)
  assert.ok(source.lsn > local.lsn)
  const own = await early.dataDirectory.timelineHistory(local.timeline)
  assert.equal(own?.switches.length, 1)
  assert.notEqual(own.switches[0]?.switchpoint, source.history[0]?.switchpoint)
  assert.deepEqual(await early.recovery.rewind(late.upstream, never), { kind: 'done' })
  assert.match(early.log.lines.join('\n'), /no rewind required/)
  assert.deepEqual(await early.dataDirectory.timelineHistory(local.timeline), own)
})

test('a server that cannot be queried, or is in recovery, is not used as the source of a rewind', async () => {
  const first = await herd.primary('node-1')
  const second = await herd.replicaOf(first, 'node-2')
  assert.deepEqual(await first.recovery.rewindSource(second.upstream, never), { kind: 'in-recovery' })
  await second.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  assert.equal((await first.recovery.rewindSource(second.upstream, never)).kind, 'unreachable')
  const outcome = await first.recovery.rewind(second.upstream, never)
  assert.equal(outcome.kind, 'postponed')
})

test('a source that refuses the login of the rewind user is reported with the name of that user', async () => {
  const first = await herd.primary('node-1')
  const second = await herd.replicaOf(first, 'node-2')
  for (const password of ['old secret', null]) {
    second.change({ postgresql: { rewind: { username: 'rewinder', password, options: {} } } })
    const source = await second.recovery.rewindSource(first.upstream, never)
    assert.ok(source.kind === 'unreachable' && source.refused, JSON.stringify(source))
    assert.match(source.reason, /^cannot log in as rewinder: .*password/)
    assert.ok(!source.reason.includes('secret'))
  }
})

test('11 a server that does not answer the query for its role, or refuses the login, has the role unknown and does not count as stopped', async () => {
  const first = await herd.primary('node-1')
  const second = await herd.replicaOf(first, 'node-2')
  const ask = (limitMs: number) => second.recovery.roleOf(first.upstream, AbortSignal.timeout(limitMs))
  assert.equal(await ask(3000), 'primary')
  assert.equal(await first.recovery.roleOf(second.upstream, AbortSignal.timeout(3000)), 'standby')
  assert.equal(await first.recovery.roleAfterPause(second.upstream, never), 'standby')
  const pid = readPostmasterFile(first.dataDir)?.pid ?? assert.fail('no postmaster')
  process.kill(pid, 'SIGSTOP')
  try {
    await until(async () => processStat(pid)?.state === 'T', 'it stands still')
    assert.equal(await ask(500), 'unknown')
  } finally {
    process.kill(pid, 'SIGCONT')
  }
  await first.ask('UPDATE pg_authid SET rolcanlogin = false')
  assert.equal(await ask(3000), 'unknown')
  await first.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  assert.equal(await ask(3000), 'not-running')
})

test("after a pause, another member's standby is recognized as a standby even if the rewind user lacks the grants to check whether a PITR is under way there", async () => {
  const first = await herd.primary('node-1')
  await first.ask("CREATE ROLE ungranted LOGIN PASSWORD 'secret'")
  const second = await herd.replicaOf(first, 'node-2')
  first.change({ postgresql: { rewind: { username: 'ungranted', password: 'secret', options: {} } } })
  assert.equal(await first.recovery.roleOf(second.upstream, never), 'standby')
  assert.equal(await first.recovery.roleAfterPause(second.upstream, never), 'standby')
})

test('6.5 after a rewind, an idle source is made to write WAL past the minimum recovery point of the rewound server', async () => {
  const { old, current } = await diverged()
  assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' }, old.log.lines.join('\n'))
  const end = (await old.dataDirectory.controlData(never))?.items['Minimum recovery ending location']
  await until(async () => (await current.ask(`SELECT pg_current_wal_flush_lsn() > '${end}'`)) === true, 'it has')
})

test('6.5 a pg_rewind that fails before it writes anything leaves the data directory as it was', async () => {
  const { old, current } = await diverged()
  await replaceTool(old, 'echo "pg_rewind: error: I do not like this" >&2; exit 1')
  const outcome = await old.recovery.rewind(current.upstream, never)
  const reason = 'pg_rewind exited with code=1: pg_rewind: error: I do not like this'
  assert.deepEqual(outcome, { kind: 'failed', reason, sourceHealthy: true })
  assert.ok(!(await exists(noteOf(old))))
  assert.ok(await exists(old.dataDir))
  await replaceTool(old, 'real "$@"')
  assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' })
})

test('6.5 a rewind is postponed if its source refuses the login or freezes, and succeeds although the rewind user is read-only by default', async () => {
  const { old, current } = await diverged()
  await current.ask('ALTER ROLE rewinder SET default_transaction_read_only = on')
  const rewind = async () => JSON.stringify(await old.recovery.rewind(current.upstream, AbortSignal.timeout(90_000)))
  await replaceTool(old, 'export PGPASSWORD=wrong; real "$@"')
  assert.match(await rewind(), /postponed.*password authentication failed/)

  const pid = readPostmasterFile(current.dataDir)?.pid ?? assert.fail('no postmaster')
  await replaceTool(old, `kill -STOP ${pid}; real "$@"`)
  Object.assign(old.config(), { timing: { ...old.config().timing, ttl: 1 } })
  try {
    assert.match(await rewind(), /postponed.*its source has not responded for 1 s/)
  } finally {
    process.kill(pid, 'SIGCONT')
  }

  await replaceTool(old, 'real "$@"')
  assert.match(await rewind(), /"done"/)
})

test('a pg_rewind whose source is frozen is ended without waiting for the ttl if another member has become the primary', async () => {
  const { old, current } = await diverged()
  const pid = readPostmasterFile(current.dataDir)?.pid ?? assert.fail('no postmaster')
  const members = [{ name: 'node-3', data: { role: 'primary' } }]
  old.change({ view: { ...EMPTY_VIEW, leader: { name: 'node-3' }, members } as unknown as ClusterView })
  await replaceTool(old, `kill -STOP ${pid}; real "$@"`)
  try {
    const reason = 'pg_rewind was ended: its source does not respond, and node-3 is the primary now'
    assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'postponed', reason })
  } finally {
    process.kill(pid, 'SIGCONT')
  }
  assert.ok(!(await exists(noteOf(old))), 'the data are untouched')

  await replaceTool(old, 'real "$@"')
  assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' }, 'a source that responds')
})

test('pg_rewind that is ended while it restores a segment leaves no part of it', async () => {
  const { old, current } = await diverged()
  const members = [{ name: 'node-3', data: { role: 'primary' } }]
  old.change({ view: { ...EMPTY_VIEW, leader: { name: 'node-3' }, members } as unknown as ClusterView })
  const pid = readPostmasterFile(current.dataDir)?.pid ?? assert.fail('no postmaster')
  const part = join(old.dataDir, 'pg_wal', '0000000100000000000000F0')
  await replaceTool(old, `kill -STOP ${pid}; sh -c 'echo part > ${part}; sleep 600; true'; exit 1`)
  try {
    assert.match(JSON.stringify(await old.recovery.rewind(current.upstream, never)), /node-3 is the primary now/)
  } finally {
    process.kill(pid, 'SIGCONT')
  }
  assert.ok(!(await exists(part)))
})

test('6.5 if pg_rewind fails after it has begun to write, the data directory is renamed to .failed, and a new copy can be made', async () => {
  const { old, current } = await diverged()
  await replaceTool(old, 'for f in $DATA/base/*/pg_filenode.map; do printf x >> $f; done; exit 1')
  const outcome = await old.recovery.rewind(current.upstream, never)
  assert.equal(outcome.kind, 'failed')
  assert.ok(!(await exists(old.dataDir)))
  assert.ok(await exists(`${old.dataDir}.failed`))
  assert.ok(!(await exists(noteOf(old))))
  assert.ok(await old.copies.make({ source: current.upstream }, never), 'there is room for a copy')
  await follow(old, current)
  await hasNewHistory(old)
})

test('6.5 after pg_rewind is interrupted, the half-rewound server is not started, and a second rewind repairs it', async () => {
  const { old, current } = await diverged()
  await replaceTool(old, 'touch $DATA/base/1/pg_filenode.map; echo begun > $DATA/begun; sleep 30')
  const killed = new AbortController()
  const cutOff = old.recovery.rewind(current.upstream, killed.signal)
  await until(() => exists(join(old.dataDir, 'begun')), 'it has begun to write')
  killed.abort()
  assert.equal((await cutOff).kind, 'failed')
  assert.ok(await exists(noteOf(old)), 'what a killed agent leaves behind')

  const request = { upstream: current.upstream, role: 'replica', timeoutMs: null, reload: false } as const
  assert.equal(await old.lifecycle.follow(request, never), 'failed')
  assert.equal(await old.lifecycle.start({ timeoutMs: null, role: 'primary', callback: false }, never), 'failed')
  assert.ok(
    old.log.lines.some((line) => line.includes('was not started: pg_rewind was cut off while it was changing it')),
  )
  assert.equal(old.postgres.isAlive(), false)

  await replaceTool(old, 'real "$@"')
  assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' }, old.log.lines.join('\n'))
  assert.ok(!(await exists(noteOf(old))))
  await follow(old, current)
  await hasNewHistory(old)
})

test('half-rewound data are moved aside if a second pg_rewind reports "no rewind required"', async () => {
  const old = await herd.primary('node-1')
  const current = await herd.replicaOf(old, 'node-2')
  // A WAL sender that is still starting ends without sending the shutdown checkpoint.
  const streams = `SELECT state = 'streaming' FROM pg_stat_replication WHERE application_name = 'node-2'`
  await until(async () => (await old.ask(streams)) === true, 'it streams')
  await old.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  assert.equal(await current.lifecycle.promote(10_000, never), 'promoted')
  await current.sql.checkpoint(never)
  await replaceTool(old, 'printf x >> $DATA/base/1/pg_filenode.map; echo "server closed the connection" >&2; exit 1')
  assert.equal((await old.recovery.rewind(current.upstream, never)).kind, 'postponed')
  assert.equal(await old.recovery.startGuard.isHalfRewound(), true)

  await replaceTool(old, 'real "$@"')
  const outcome = await old.recovery.rewind(current.upstream, never)
  assert.match(old.log.lines.join('\n'), /no rewind required/)
  assert.deepEqual(outcome, { kind: 'failed', reason: 'a second pg_rewind found nothing to do', sourceHealthy: true })
  assert.deepEqual([await exists(old.dataDir), await exists(`${old.dataDir}.failed`)], [false, true])
})

test('6.4 and 6.5 completed segments are archived before a rewind, and a segment that pg_rewind needs but pg_wal lacks is restored from the archive', async () => {
  const archive = await mkdtemp('/tmp/mt-archive-')
  const parameters = { archive_mode: 'on', archive_command: 'false', restore_command: `cp ${archive}/%f "%p"` }
  try {
    const old = await herd.primary('node-1', { parameters })
    const current = await herd.replicaOf(old, 'node-2', { parameters: { restore_command: `cp ${archive}/%f "%p"` } })
    assert.equal(await current.lifecycle.promote(10_000, never), 'promoted')
    await current.sql.checkpoint(never)
    await old.ask('CREATE TABLE public.lost (i int)')
    const gone = await old.ask('SELECT pg_walfile_name(pg_switch_wal())')
    await current.ask('CREATE TABLE public.kept (i int)')
    await old.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
    assert.equal(await old.recovery.recoverSingleUser(never), 'done', old.log.lines.join('\n'))
    const wal = join(old.dataDir, 'pg_wal')
    await writeFile(join(wal, 'archive_status', `${String(gone)}.ready`), '')
    old.change({ parameters: { ...parameters, archive_command: `cp %p ${archive}/%f` } })
    await old.configuration.apply({ force: true }, never)

    const commands = new Commands(old.config, systemClock)
    await archiveReadySegments({ config: old.config, commands, log: old.log }, never)
    assert.ok(await exists(join(archive, String(gone))))
    assert.ok(await exists(join(wal, 'archive_status', `${String(gone)}.done`)))
    await rm(join(wal, String(gone)))
    assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' }, old.log.lines.join('\n'))
    await follow(old, current)
    await hasNewHistory(old)
  } finally {
    await rm(archive, { recursive: true, force: true })
  }
})

test('6.5 a data directory that still has the marker of an unfinished rewind is never started, even if the rewind looks complete and the directory cannot be moved aside', async () => {
  const { old, current } = await diverged()
  assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' })
  const note = join(old.dataDir, 'matriarch.unfinished')
  await writeFile(note, JSON.stringify({ kind: 'rewind', fingerprint: 'before', timeline: 2, data_dir: old.dataDir }))
  const older = join(`${old.dataDir}.failed`, 'older')
  await mkdir(older, { recursive: true })
  const request = { upstream: current.upstream, role: 'replica', timeoutMs: null, reload: false } as const
  old.change({ postgresql: { pgpass: join(scripts, 'pgpass') } })
  await chmod(old.root, 0o500)
  try {
    assert.equal(await old.lifecycle.follow(request, never), 'failed')
    assert.equal(await old.recovery.recoverSingleUser(never), 'failed')
    assert.equal((await old.recovery.rewind(current.upstream, never)).kind, 'failed')
    assert.equal(await old.lifecycle.follow(request, never), 'failed')
    assert.match(JSON.stringify(old.problems.list), /cannot_start.*half rewound, and cannot be moved aside.*EACCES/)
    assert.deepEqual([await exists(note), await exists(older)], [true, true])
    assert.equal(await old.recovery.startGuard.isHalfRewound(), true)
  } finally {
    await chmod(old.root, 0o700)
  }
  assert.equal(await old.lifecycle.follow(request, never), 'failed')
  assert.deepEqual(await old.dataDirectory.inspect(), { kind: 'empty' })
})

test('the segment with the shutdown checkpoint is archived if the server has archiving on', async () => {
  const archive = await mkdtemp('/tmp/mt-archive-')
  try {
    const only = await herd.primary('node-1', {
      parameters: { archive_mode: 'on', archive_command: `cp %p ${archive}/%f` },
    })
    await only.ask('CREATE TABLE public.t (i int)')
    await only.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
    const segment = (await only.dataDirectory.controlData(never))?.items["Latest checkpoint's REDO WAL file"] ?? ''
    await rm(join(archive, segment), { force: true })
    assert.equal(await only.recovery.isArchiving(never), true)
    assert.equal(await only.recovery.archiveLatestCheckpoint(never), true)
    assert.ok(await exists(join(archive, segment)))
    only.change({ parameters: { archive_mode: 'off' } })
    await only.configuration.apply({ force: true }, never)
    assert.equal(await only.recovery.isArchiving(never), false)
    assert.equal(await only.recovery.archiveLatestCheckpoint(never), false)
  } finally {
    await rm(archive, { recursive: true, force: true })
  }
})
