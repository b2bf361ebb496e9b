import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmod, chown, link, mkdir, mkdtemp, readdir, rename, rm, symlink, utimes, writeFile } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { after, before, beforeEach, test } from 'node:test'
import { asServerUser, asStranger, needsRoot } from '../../test/support/other-user.ts'
import { recordedLog } from '../../test/support/server.ts'
import { MemberProblems } from '../cluster/reports/member-problem.ts'
import { type Instant } from '../cluster/time.ts'
import type { Config } from '../config/types.ts'
import type { Clock } from '../ports/clock.ts'
import { systemClock } from '../system/clock.ts'
import { exists } from './files.ts'
import { withUnfinishedMarker } from './marked-data.ts'
import { StartGuard } from './rewind/start-guard.ts'
import { dataFingerprint, orphanedTools, rewindWork, UnfinishedWorkMarker } from './unfinished-work.ts'

let root: string
let dataDir: string

before(async () => {
  root = await mkdtemp('/tmp/mt-note-')
})
after(() => rm(root, { recursive: true, force: true }))
beforeEach(async () => {
  await rm(root, { recursive: true, force: true })
  dataDir = join(root, 'data')
  await mkdir(root, { mode: 0o755 })
  for (const directory of ['base/1', 'global', 'pg_xact']) await mkdir(join(dataDir, directory), { recursive: true })
  for (const file of ['base/1/pg_filenode.map', 'global/pg_control', 'pg_xact/0000'])
    await writeFile(join(dataDir, file), 'x')
})

const note = () => new UnfinishedWorkMarker(dataDir, [join(root, 'elsewhere')])

test('a marker is read as it was written, and gone when it is removed', async () => {
  assert.equal(await note().read(), null)
  const work = { kind: 'rewind', fingerprint: 'f', timeline: 7 } as const
  await note().write(work)
  assert.deepEqual(await note().read(), work)
  await note().write({ kind: 'copy' })
  assert.deepEqual(await note().read(), { kind: 'copy' })
  await note().remove()
  assert.equal(await note().read(), null)
})

test('a marker that names another data directory is ignored, and a marker that cannot be read forbids a start', async () => {
  const path = join(root, '.data.unfinished')
  await writeFile(path, JSON.stringify({ kind: 'copy', data_dir: '/other' }))
  assert.equal(await note().read(), null)
  await writeFile(path, '{')
  assert.equal((await note().read())?.kind, 'rewind')
})

test('the marker is written beside the data directory even if the parent directory does not exist yet', async () => {
  dataDir = join(root, 'pg', '15', 'main')
  await note().write({ kind: 'copy' })
  assert.deepEqual(await readdir(join(root, 'pg', '15')), ['.main.unfinished'])
  assert.deepEqual(await note().read(), { kind: 'copy' })
})

test('if the parent of the data directory is world-writable, the marker gets a folder of its own, which is removed with the marker', async () => {
  await chmod(root, 0o1777)
  await note().write({ kind: 'copy' })
  assert.deepEqual(await note().read(), { kind: 'copy' })
  assert.equal((await readdir(root)).filter((name) => /^\.matriarch-\d+-\w+$/.test(name)).length, 1)
  // The parent of the data directory is passed as the home directory too, because the two may be the same.
  await new UnfinishedWorkMarker(dataDir, [root]).remove()
  assert.equal(await note().read(), null)
  assert.deepEqual(await readdir(root), ['data'])
})

test('a marker that another user may have written is ignored, so the data directory is not deleted', {
  skip: needsRoot,
}, async () => {
  const text = JSON.stringify({ kind: 'copy', data_dir: dataDir })
  const path = join(root, '.data.unfinished')
  const plants: readonly [string, () => Promise<unknown>][] = [
    ['his file', () => asStranger(() => writeFile(path, text))],
    ['our file that he may write', () => writeFile(path, text).then(() => chmod(path, 0o666))],
    ['a link to his file', () => asStranger(() => writeFile(join(root, 'his'), text).then(() => symlink('his', path)))],
    [
      'a second name of an old note',
      () => writeFile(join(root, 'old'), text).then(() => link(join(root, 'old'), path)),
    ],
  ]
  for (const mode of [0o1777, 0o777]) {
    for (const [what, plant] of plants) {
      await chmod(root, mode)
      await plant()
      for (const rights of [mode, 0o755]) {
        await chmod(root, rights)
        assert.equal(await note().read(), null, `${what}, ${rights.toString(8)}`)
        assert.equal(await guardAt({ value: 0 }).guard.startForbidden(true), null)
      }
      for (const name of ['his', 'old', basename(path)]) await rm(join(root, name), { force: true })
    }
  }
  assert.ok(await exists(join(dataDir, 'global', 'pg_control')))
})

test('if the marker of an unfinished copy cannot be removed, the data directory is not deleted either', {
  skip: needsRoot,
}, async () => {
  await writeFile(join(root, '.data.unfinished'), JSON.stringify({ kind: 'copy', data_dir: dataDir }))
  await chown(join(root, '.data.unfinished'), 65533, 65533)
  await asServerUser(async () => {
    assert.deepEqual(await note().read(), { kind: 'copy' })
    const { guard } = guardAt({ value: 0 })
    for (const _ of [1, 2]) await assert.rejects(guard.startForbidden(true), /is left as it is: the note about it/)
  })
  assert.ok(await exists(join(dataDir, 'global', 'pg_control')))
})

test('a rewind has a marker inside the data directory too, for a volume that is mounted elsewhere later', async () => {
  const work = { kind: 'rewind', fingerprint: 'f', timeline: 7 } as const
  await note().write(work)
  await rm(join(root, '.data.unfinished'))
  await rename(dataDir, join(root, 'volume'))
  const there = new UnfinishedWorkMarker(join(root, 'volume'), [])
  assert.deepEqual(await there.read(), work)
  await there.remove()
  assert.equal(await there.read(), null)
})

test('the fingerprint of a data directory changes when one of its files is written, and otherwise stays the same', async () => {
  const before = await dataFingerprint(dataDir)
  assert.equal(await dataFingerprint(dataDir), before)
  await writeFile(join(dataDir, 'base/1/pg_filenode.map'), 'x')
  const changed = await dataFingerprint(dataDir)
  assert.notEqual(changed, before)
  await utimes(join(dataDir, 'pg_xact/0000'), 1, 1)
  assert.notEqual(await dataFingerprint(dataDir), changed)
})

function guardAt(now: { value: number }) {
  const log = recordedLog()
  const clock: Clock = { ...systemClock, now: () => now.value as Instant }
  const config = () => ({ postgresql: { dataDir } }) as Config
  const problems = new MemberProblems()
  return {
    guard: new StartGuard({ config, unfinishedMarker: note, clock, log, problems }, { isAlive: () => false }),
    log,
    problems,
  }
}

test('without a marker a server may start', async () => {
  const { guard } = guardAt({ value: 0 })
  assert.equal(await guard.startForbidden(true), null)
})

test('an interrupted copy with pg_control is moved aside, because it may be complete or other data may have replaced it', async () => {
  await note().write({ kind: 'copy' })
  assert.ok(await guardAt({ value: 0 }).guard.startForbidden(true))
  assert.equal(await exists(dataDir), false)
  assert.ok(await exists(join(`${dataDir}.failed`, 'global', 'pg_control')))
  assert.equal(await note().read(), null)
})

test('if earlier data were already moved aside to a .kept directory, the data of an interrupted bootstrap are moved aside only once there is a leader', async () => {
  const earlier = `${dataDir}.kept-20260101T000000000Z`
  await mkdir(earlier)
  await guardAt({ value: 0 }).guard.bootstrap.beginSetup(false)
  const { guard, problems } = guardAt({ value: 0 })
  assert.equal(await guard.cleanUp('none'), 'setup')
  assert.match(problems.list[0]?.text ?? '', /data.kept-20260101T000000000Z has earlier data.*run: rm /)
  assert.equal(await guard.cleanUp('leader'), null)
  assert.deepEqual([await exists(dataDir), await exists(earlier)], [false, true])
  assert.equal((await readdir(root)).filter((name) => name.startsWith('data.kept-')).length, 2)
})

test('a copy that was never finished is removed, and not started', async () => {
  await rm(join(dataDir, 'global', 'pg_control'))
  await note().write({ kind: 'copy' })
  const { guard } = guardAt({ value: 0 })
  assert.match((await guard.startForbidden(true)) ?? '', /was not started: it was never finished/)
  assert.equal(await exists(dataDir), false)
  assert.equal(await exists(`${dataDir}.failed`), false)
  assert.equal(await note().read(), null)
})

test('without a leader, neither the data nor the tablespaces of an unfinished copy are moved, and the reported problem says how to remove the marker', async () => {
  const table = join(root, 'space', 'PG_15_1')
  await mkdir(table, { recursive: true })
  await note().write({ kind: 'copy', places: [join(root, 'space')] })
  const { guard, problems } = guardAt({ value: 0 })
  assert.ok(await guard.startForbidden(false))
  assert.deepEqual([await exists(dataDir), await exists(table)], [true, true])
  for (const replacements of ['none', 'backup', 'hands off'] as const)
    assert.equal(await guard.cleanUp(replacements), 'copy')
  await rm(join(dataDir, 'global', 'pg_control'))
  assert.equal(await guard.cleanUp('none'), 'copy', 'a restore may be under way')
  assert.deepEqual([await exists(dataDir), await exists(table)], [true, true])
  await rm(problems.list[0]?.text.split('run: rm ')[1] ?? assert.fail())
  assert.deepEqual([await guard.isMarked(), problems.list], [false, []])
})

test('the remains of a failed bootstrap are moved aside even without a leader, but other data that have replaced them are not', async () => {
  const context = { clock: systemClock, config: () => ({ postgresql: { dataDir } }) as Config, unfinishedMarker: note }
  const control = join(dataDir, 'global', 'pg_control')
  const replace = (): Promise<void> => writeFile(`${control}.new`, 'x').then(() => rename(`${control}.new`, control))
  const { guard } = guardAt({ value: 0 })
  await withUnfinishedMarker(context, { kind: 'copy', by: 'bootstrap' }, replace)
  await replace()
  assert.equal(await guard.cleanUp('none'), 'copy')
  await withUnfinishedMarker(context, { kind: 'copy', by: 'bootstrap' }, replace)
  assert.equal(await guard.cleanUp('hands off'), 'copy')
  assert.equal(await guard.cleanUp('none'), null)
  assert.deepEqual(await readdir(root), ['data.failed'])
})

test('the marker of a rewind that was interrupted before it wrote anything is removed, and the server may start', async () => {
  await note().write(await rewindWork(dataDir, 2))
  const { guard } = guardAt({ value: 0 })
  assert.equal(await guard.startForbidden(true), null)
  assert.equal(await note().read(), null)
})

test('after a reboot, or with the marker of an older release, an interrupted rewind forbids a start even if the files look unchanged', async () => {
  for (const boot of [{ boot: 'an earlier one' }, {}]) {
    await note().write({ kind: 'rewind', fingerprint: await dataFingerprint(dataDir), timeline: 2, ...boot })
    const { guard, problems } = guardAt({ value: 0 })
    assert.match((await guard.startForbidden(false)) ?? '', /pg_rewind was cut off/)
    assert.match(problems.list[0]?.text ?? '', /needs a leader/)
  }
})

test('a half-rewound data directory is never started, and stays in place for a second rewind until the HA cycle gives up and moves it aside', async () => {
  await note().write({ ...(await rewindWork(dataDir, 2)), fingerprint: 'of other files' })
  const { guard } = guardAt({ value: 0 })
  assert.equal(await guard.isHalfRewound(), true)
  for (const hasLeader of [true, false])
    assert.match((await guard.startForbidden(hasLeader)) ?? '', /was not started: pg_rewind was cut off/)
  assert.ok(await exists(dataDir))
  assert.equal(await guard.giveUpRewind('no second pg_rewind can finish it'), true)
  assert.equal(await guard.isHalfRewound(), false)
  assert.equal(await exists(dataDir), false)
  assert.ok(await exists(`${dataDir}.failed`))
  assert.equal(await note().read(), null)
})

test('tools that an earlier agent left working on the directory are found and ended', async () => {
  const tool = (name: string, ...words: readonly string[]) =>
    spawn('sh', ['-c', 'sleep 5; :', ...words], { argv0: name, stdio: 'ignore' })
  const other = tool('/usr/bin/pg_rewind', '-D', '/another')
  const rewind = tool('/usr/bin/pg_rewind', '-D', dataDir)
  const copy = tool('own-method', `--datadir=${dataDir}`)
  try {
    await new Promise((resolve) => setTimeout(resolve, 100))
    assert.deepEqual(new Set(orphanedTools(dataDir)), new Set([rewind.pid, copy.pid]))
    await note().write({ kind: 'copy' })
    const ended = Promise.all([rewind, copy].map((one) => once(one, 'exit')))
    const { guard, log } = guardAt({ value: 0 })
    assert.equal(await guard.cleanUp('hands off'), 'copy')
    assert.equal(orphanedTools(dataDir).length, 2, 'in a pause they may be those of a DBA')
    await guard.cleanUp('leader')
    await ended
    assert.ok(log.lines.some((line) => line.includes(`Ending process ${copy.pid}`)))
    assert.equal(await exists(dataDir), false)
  } finally {
    for (const one of [other, rewind, copy]) one.kill('SIGKILL')
  }
})
