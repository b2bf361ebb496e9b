import assert from 'node:assert/strict'
import { cp, mkdir, readdir, readlink, rename, rm, symlink, truncate } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import type { TestMember } from '../../../test/support/member.ts'
import { follow, Herd, until } from '../../../test/support/pair.ts'
import { leaveRoot } from '../../../test/support/postgres.ts'
import { moveDataDirectoryAside } from '../data-change/move-aside.ts'
import { exists } from '../files.ts'

const never = new AbortController().signal
const herd = new Herd()
const FIRST_SEGMENT = '000000010000000000000001'
const ROWS = 'SELECT count(*)::int FROM public.notes'
let primary: TestMember

before(async () => {
  await leaveRoot()
  primary = await herd.primary('node-1')
  await primary.ask('CREATE TABLE public.notes (i int)')
})
after(() => herd.removeAll())

const crash = (member: TestMember) =>
  member.lifecycle.stop({ mode: 'immediate', checkpoint: false, limitMs: null }, never)
const start = (member: TestMember) => member.lifecycle.start({ timeoutMs: null, callback: false }, never)
const walOf = (member: TestMember): string => join(member.dataDir, 'pg_wal')
const problem = (member: TestMember, code: string): string =>
  member.problems.list.find((one) => one.code === code)?.text ?? ''

const placesIn = async (disk: string): Promise<string[]> => (await readdir(disk)).map((name) => join(disk, name))

/** Creates a directory that stands for a WAL disk, and makes it the member's `wal_dir`. @returns its path */
async function addDisk(member: TestMember): Promise<string> {
  const walDir = join(member.root, 'disk')
  await mkdir(walDir, { recursive: true })
  member.change({ postgresql: { walDir } })
  return walDir
}

test('a configured wal_dir that does not exist is reported and not created, and PostgreSQL starts with pg_wal in the data directory', async () => {
  const walDir = join(primary.root, 'unmounted')
  primary.change({ postgresql: { walDir } })
  await crash(primary)
  assert.equal(await start(primary), 'running')
  assert.match(problem(primary, 'wal_dir_unused'), /pg_wal is not in .*unmounted: ENOENT/)
  assert.ok(!(await exists(walDir)))
})

test('commits that are only in the WAL survive if the move of pg_wal to wal_dir is interrupted after any of its steps', async () => {
  const disk = await addDisk(primary)
  const place = join(disk, 'pg_wal-00000000')
  const wal = walOf(primary)
  const steps = [
    async () => {
      await cp(wal, place, { recursive: true })
      await truncate(join(place, FIRST_SEGMENT), 8192)
      await symlink(place, `${wal}.next`)
    },
    () => cp(wal, place, { recursive: true }),
    () => rename(wal, `${wal}.moved`),
    () => rename(`${wal}.next`, wal),
    () => rm(join(`${wal}.moved`, FIRST_SEGMENT)),
  ]
  for (let done = 0; done <= steps.length; done += 1) {
    await primary.ask('INSERT INTO public.notes VALUES (1)')
    await crash(primary)
    if (done > 0) await readlink(wal).then((moved) => rm(wal).then(() => rename(moved, wal)))
    for (const step of steps.slice(0, done)) await step()
    await primary.adopt()
    assert.ok(await exists(join(wal, FIRST_SEGMENT)), 'the WAL can be read before the first start')
    assert.equal(await start(primary), 'running', primary.log.lines.join('\n'))
    assert.equal(await primary.ask(ROWS), done + 1)
    assert.deepEqual(await placesIn(disk), [await readlink(wal)])
    assert.deepEqual(
      (await readdir(primary.dataDir)).filter((name) => name.startsWith('pg_wal')),
      ['pg_wal'],
    )
    assert.equal(problem(primary, 'wal_dir_unused'), '')
  }
})

test('with data and WAL on separate disks, a replica is copied anew after losing either disk without deleting WAL on the other, and a rewind keeps the pg_wal link', async () => {
  const replica = await herd.member('node-2')
  const disk = await addDisk(replica)
  /** Makes a new copy for the replica and starts it. @returns the target of its `pg_wal` link */
  const copy = async (): Promise<string> => {
    assert.ok(await replica.copies.make({ source: primary.upstream }, never), replica.log.lines.join('\n'))
    const place = await readlink(walOf(replica))
    assert.equal(dirname(place), disk)
    await follow(replica, primary)
    return place
  }
  const first = await copy()
  const ofPrimary = await readlink(walOf(primary))
  const foreign = join(disk, basename(ofPrimary))

  await crash(replica)
  await rm(first, { recursive: true })
  const disks = [
    async () => {},
    // This is the WAL disk of another member, which has the same system identifier and the same segments.
    () => cp(ofPrimary, foreign, { recursive: true }),
    () => mkdir(join(first, 'archive_status'), { recursive: true }),
  ]
  for (const mount of disks) {
    await mount()
    await rm(join(replica.dataDir, 'backup_label'), { force: true })
    assert.equal(await start(replica), 'failed')
    assert.match(problem(replica, 'cannot_start'), /its WAL in .*disk\/pg_wal-\w+ is missing/)
  }
  const others = await readdir(foreign)
  await replica.copies.setOldDataAside('replaced')
  const second = await copy()

  await crash(replica)
  const orphaned = await readdir(second)
  await rename(replica.dataDir, join(replica.root, 'lost'))
  assert.notEqual(await copy(), second)
  assert.deepEqual([await readdir(second), await readdir(foreign)], [orphaned, others])

  const rows = await primary.ask(ROWS)
  await until(async () => (await replica.ask(ROWS)) === rows, 'it has the rows', 60_000)
  assert.equal(await replica.lifecycle.promote(60_000, never), 'promoted')
  await replica.sql.checkpoint(never)
  await primary.ask('INSERT INTO public.notes VALUES (2)')
  await primary.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, never)
  const rewound = await primary.recovery.rewind(replica.upstream, never)
  await follow(primary, replica)
  assert.equal(await primary.ask(ROWS), rows, JSON.stringify(rewound))
  assert.equal(await readlink(walOf(primary)), ofPrimary)
})

test('if moving a data directory aside is interrupted after its linked WAL directory was renamed, the next attempt keeps that WAL', async () => {
  await crash(primary)
  const place = await readlink(walOf(primary))
  const names = await readdir(place)
  await rename(place, `${place}.failed`)
  await moveDataDirectoryAside(primary.dataDir, primary.log)
  assert.deepEqual(await readdir(`${primary.dataDir}.failed/pg_wal`), names)
})
