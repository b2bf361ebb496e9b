import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { constants } from 'node:fs'
import { copyFile, mkdir, open, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, mock, test } from 'node:test'
import { EMPTY_VIEW } from '../../../src/cluster/keys/view.ts'
import { clusterSettings } from '../../../src/cluster/settings/settings.ts'
import { exists } from '../../../src/postgres/files.ts'
import { processIds, titleOf } from '../../../src/postgres/processes/process-table.ts'
import { readySegments } from '../../../src/postgres/wal/archive.ts'
import { keepsAllWal, setKeepsAllWal } from '../../../src/postgres/wal/keep-all.ts'
import type { TestMember } from '../../support/member.ts'
import { follow, Herd, hasReplayed, until } from '../../support/pair.ts'
import { leaveRoot } from '../../support/postgres.ts'

const never = new AbortController().signal
const LIMIT_MS = 90_000
const herd = new Herd()
before(() => leaveRoot())
after(() => herd.removeAll())

/** Shell code with which `archive_command` and `restore_command` first run a script beside the data directory, if that script exists. */
const first = (script: string): string => `{ [ ! -e ROOT/${script} ] || sh ROOT/${script} %p; }`
const COMMANDS = {
  archive_command: `${first('archive.sh')} && test ! -e ROOT/archive/%f && cp %p ROOT/archive/%f`,
  restore_command: `${first('restore.sh')} && cp ROOT/archive/%f %p`,
}

/** Returns a former primary that crashed with WAL segments that it could not archive, and the member that has taken over. */
async function crashedWithBacklog(moreSegments = 0) {
  const old = await herd.primary('node-1', { parameters: { archive_mode: 'on', archive_command: 'false' } })
  const archive = join(old.root, 'archive')
  await mkdir(archive)
  const commands = Object.entries(COMMANDS).map(([name, line]) => [name, line.replaceAll('ROOT', old.root)] as const)
  const current = await herd.replicaOf(old, 'node-2')
  await writeFile(join(old.root, 'archive.sh'), 'exit 1')
  const parameters = { archive_mode: 'on', ...Object.fromEntries(commands) }
  old.change({ parameters, dynamic: { restore_command_timeout: 1 } })
  await old.configuration.apply({ force: true }, never)
  assert.equal(await current.lifecycle.promote(30_000, never), 'promoted')
  await current.sql.checkpoint(never)
  for (let i = 0; i < moreSegments; i++) await old.ask('SELECT txid_current(), pg_switch_wal()')
  await old.ask('CREATE TABLE public.lost (i int)')
  const last = String(await old.ask('SELECT pg_walfile_name(pg_switch_wal())'))
  await old.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
  const wal = join(old.dataDir, 'pg_wal')
  const backlog = await readySegments(wal)
  assert.ok(backlog.length >= 2 && backlog.includes(last))
  return { old, current, archive, wal, backlog, last }
}

const problem = (member: TestMember): string =>
  member.problems.list.find(({ code }) => code === 'wal_not_archived')?.text ?? ''

test('a hanging archive_command does not hold up the rewind of a former primary, whose unarchived WAL is archived once the command works again', async () => {
  const { old, current, archive, wal, backlog, last } = await crashedWithBacklog()
  const content = await readFile(join(wal, last))
  const script = join(old.root, 'archive.sh')
  // The first call of `archive_command` copies its file and then hangs, so a second attempt for that file fails.
  await writeFile(script, `[ -z "$(ls ${archive})" ] || exit 1; cp $1 ${archive}; tail -f ${script}`)
  assert.deepEqual(await old.recovery.rewind(current.upstream, never), { kind: 'done' }, old.log.lines.join('\n'))
  await until(async () => !processIds().some((pid) => titleOf(pid) === `tail -f ${script}`), 'the command has ended')
  await follow(old, current)
  await until(async () => new RegExp(`has not taken .*${last}`).test(problem(old)), 'it is reported', LIMIT_MS)

  await rm(script)
  await until(async () => problem(old) === '', 'the report ends', LIMIT_MS)
  assert.deepEqual((await readdir(archive)).sort(), backlog)
  assert.ok(content.equals(await readFile(join(archive, last))))
})

test('saved segments that the archive always refuses do not keep the later ones out of it', async () => {
  const { old, archive, backlog } = await crashedWithBacklog(3)
  const refused = backlog.slice(0, 3)
  await writeFile(join(old.root, 'archive.sh'), `case $(basename $1) in ${refused.join('|')}) exit 1; esac`)
  assert.equal(await old.backlog.archiveOrCopy(never), null)
  await until(async () => (await readdir(archive)).length === backlog.length - 3, 'the others are archived', 30_000)
  assert.deepEqual((await readdir(archive)).sort(), backlog.slice(3))
})

test('a crash recovery in single-user mode leaves the unarchived WAL in pg_wal, marked for the archiver', async () => {
  const { old, wal, backlog } = await crashedWithBacklog()
  assert.equal(await old.recovery.recoverSingleUser(never), 'done')
  const ready = await readySegments(wal)
  for (const name of backlog) assert.ok(ready.includes(name) && (await exists(join(wal, name))), name)
  assert.equal(await old.recovery.countUnarchived(never), ready.length)
  assert.equal(await exists(old.config().divergedWal.dir), false)
})

test('a former primary is allowed to start as a replica even if saving its unarchived WAL hangs, and all of that WAL is saved later', async () => {
  const { old, wal, backlog } = await crashedWithBacklog()
  const system = await old.dataDirectory.systemIdentifier(never)
  const folder = join(old.config().divergedWal.dir, `unarchived-${system}`)
  await mkdir(folder, { recursive: true, mode: 0o700 })
  // A write to this pipe waits for a reader, which simulates a disk that hangs.
  const pipe = join(folder, `${backlog[0]}.new.tmp`)
  execFileSync('mkfifo', [pipe])
  let mayStart = false
  const waited = old.backlog.beforeFollowing(never).then(() => (mayStart = true))
  try {
    await until(async () => mayStart, 'the server may start', LIMIT_MS)
    assert.deepEqual(await readySegments(wal), backlog)
  } finally {
    await (await open(pipe, constants.O_RDONLY | constants.O_NONBLOCK)).close()
    await waited
  }
  assert.equal(await old.backlog.archiveOrCopy(never), null)
  assert.deepEqual(await readySegments(folder), backlog)
})

test('a standby recycles no WAL that it could neither archive nor copy as a primary, and saves it without a copy', async () => {
  const old = await herd.primary('node-1', { parameters: { archive_mode: 'on', archive_command: 'false' } })
  const archive = join(old.root, 'archive')
  await mkdir(archive)
  await writeFile(join(old.root, 'archive.sh'), 'exit 1')
  mock.method(old.backlog.copies, 'save', () => Promise.reject(new Error('no room')))
  const current = await herd.replicaOf(old, 'node-2')
  const commands = Object.entries(COMMANDS).map(([name, line]) => [name, line.replaceAll('ROOT', old.root)] as const)
  old.change({ parameters: { archive_mode: 'on', wal_keep_size: '16MB', ...Object.fromEntries(commands) } })
  await old.configuration.apply({ force: true }, never)
  for (let i = 0; i < 3; i++) await old.ask('SELECT txid_current(), pg_switch_wal()')
  await hasReplayed(current, old)
  await old.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  const wal = join(old.dataDir, 'pg_wal')
  const backlog = await readySegments(wal)
  assert.ok(backlog.length >= 3)
  // The new primary archives the segments that it has too, and the command refuses a second copy.
  await copyFile(join(wal, backlog[1] ?? ''), join(archive, backlog[1] ?? ''))
  assert.equal(await current.lifecycle.promote(30_000, never), 'promoted')
  await follow(old, current)
  await old.ask("SELECT pg_drop_replication_slot('node_2')")
  const restartpoint = async (): Promise<void> => {
    for (let i = 0; i < 3; i++) await current.ask('SELECT txid_current(), pg_switch_wal()')
    await current.sql.checkpoint(never)
    await hasReplayed(old, current)
    await old.sql.checkpoint(never)
  }
  await restartpoint()
  for (const name of backlog) assert.ok(await exists(join(wal, name)), `${name} is recycled`)

  const [first = ''] = backlog
  const { ino } = await stat(join(wal, first))
  const cluster = { view: EMPTY_VIEW, settings: clusterSettings({}, old.config().timing) }
  const host = { cluster: () => cluster, isRepairing: () => false, wake() {}, onSample() {}, signal: never }
  await old.adopt()
  const hasItsOwnSetting = async (): Promise<boolean> => {
    await old.walKeeper.run(host)
    old.sql.forgetObservation()
    await old.sql.observe(never)
    return (await old.ask('SHOW wal_keep_size')) === '16MB'
  }
  await until(hasItsOwnSetting, 'it no longer keeps all WAL', LIMIT_MS)
  for (const name of backlog) assert.ok(!(await exists(join(wal, name))), `${name} is still in pg_wal`)
  const system = await old.dataDirectory.systemIdentifier(never)
  assert.equal((await stat(join(old.config().divergedWal.dir, `unarchived-${system}`, first))).ino, ino)

  await rm(join(old.root, 'archive.sh'))
  await until(async () => (await readdir(archive)).length === backlog.length, 'all is archived', LIMIT_MS)
  assert.deepEqual((await readdir(archive)).sort(), backlog)
  await until(async () => problem(old) === '', 'the report ends', LIMIT_MS)
})

test('a new agent resumes the copying of the WAL that a former primary keeps, and deletes no archived segment while there is room', async () => {
  const { old, wal, backlog } = await crashedWithBacklog()
  await setKeepsAllWal(wal, true)
  const isReleased = async (): Promise<boolean> => {
    await old.backlog.releaseKeptWal(() => true, false)
    return !(await keepsAllWal(wal))
  }
  await until(isReleased, 'the WAL is no longer kept', LIMIT_MS)
  const system = await old.dataDirectory.systemIdentifier(never)
  assert.deepEqual(await readySegments(join(old.config().divergedWal.dir, `unarchived-${system}`)), backlog)
  const inWal = async () => (await readdir(wal)).filter((name) => backlog.includes(name)).sort()
  assert.deepEqual(await inWal(), backlog)
  await old.backlog.releaseKeptWal((name) => name === backlog[0], true)
  assert.deepEqual(await inWal(), backlog.slice(1))
})

test('a crashed primary that has no leader to follow starts without waiting for its unarchived WAL to be saved, and still has that WAL when it is promoted', async () => {
  const { old, wal, backlog } = await crashedWithBacklog()
  assert.equal(await old.recovery.recoverSingleUser(never), 'done')
  const save = mock.method(old.backlog.copies, 'save', () => new Promise(() => {}))
  const request = { upstream: null, role: 'replica', timeoutMs: null, reload: false } as const
  assert.equal(await old.lifecycle.follow(request, never), 'running')
  assert.equal(save.mock.callCount(), 1)
  assert.doesNotMatch(old.log.lines.join('\n'), /is still being copied/, 'no wait has run out')
  await old.sql.checkpoint(never)
  assert.equal(await old.lifecycle.promote(30_000, never), 'promoted')
  await old.sql.checkpoint(never)
  const ready = await readySegments(wal)
  for (const name of backlog) assert.ok(ready.includes(name) && (await exists(join(wal, name))), name)
})

test('a rewind is postponed while unarchived WAL can be neither archived nor saved, and while restore_command hangs on a segment that pg_rewind needs', async () => {
  const { old, current, archive, wal, backlog, last } = await crashedWithBacklog()
  const rewind = async (): Promise<string> => JSON.stringify(await old.recovery.rewind(current.upstream, never))
  await writeFile(old.config().divergedWal.dir, 'no directory')
  assert.match(await rewind(), /postponed.*WAL is neither archived nor saved/)
  assert.deepEqual(await readySegments(wal), backlog)
  assert.match(problem(old), /neither archived nor saved/)

  await rm(join(old.root, 'archive.sh'))
  await until(async () => (await old.backlog.archiveOrCopy(never)) === null, 'it is archived', LIMIT_MS)
  assert.equal(await old.recovery.recoverSingleUser(never), 'done')
  assert.ok(!(await readySegments(wal)).some((name) => backlog.includes(name)), 'nothing is archived twice')
  assert.equal(problem(old), '')

  await rm(join(wal, last))
  await writeFile(join(old.root, 'restore.sh'), 'echo part > $1; sleep 3600')
  assert.match(await rewind(), new RegExp(`postponed.*pg_rewind needs ${last}, and restore_command has not delivered`))
  await rm(join(old.root, 'restore.sh'))
  assert.ok(await exists(join(archive, last)))
  assert.equal(await rewind(), '{"kind":"done"}')
})

test('when the agents manage backups, a member does not report unarchived WAL that it has lost, because the leader checks the archive for gaps', async () => {
  const { old, wal, backlog } = await crashedWithBacklog()
  const { dir } = old.config().divergedWal
  const dynamic = { backup: { full: 'every 1 week' } }
  const reports = (text: RegExp): Promise<unknown> => until(async () => text.test(problem(old)), String(text), LIMIT_MS)
  old.change({ dynamic })
  await writeFile(dir, 'no directory')
  assert.match(String(await old.backlog.archiveOrCopy(never)), /neither archived nor saved/)
  assert.match(problem(old), /neither archived nor saved/)
  for (const name of backlog) await rm(join(wal, name))
  await reports(/^$/)

  await rm(dir)
  old.change({ dynamic: { ...dynamic, standby_cluster: { restore_command: 'false' } } })
  await old.backlog.copies.markMissing(backlog)
  void old.backlog.copies.archive()
  // In a standby cluster the member reports the loss itself, because the leader there takes no backups and does not read the archive.
  await reports(/the archive may lack/)
  old.change({ dynamic: { ...dynamic, standby_cluster: null } })
  await reports(/^$/)
})
