import assert from 'node:assert/strict'
import { chmod, mkdir, mkdtemp, readdir, rename, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { after, beforeEach, test } from 'node:test'
import { asServerUser, asStranger, needsRoot } from '../../test/support/other-user.ts'
import { isPrivateFolder, ownFolder } from './own-folder.ts'
import { privateFilePath } from './private-path.ts'

/** This folder is world-writable and sticky, like `/tmp`. */
let shared = ''
const made: string[] = []
beforeEach(async () => {
  shared = await mkdtemp(join(tmpdir(), 'mt-shared-'))
  made.push(shared)
  await chmod(shared, 0o1777)
})
after(() => Promise.all(made.map((path) => rm(path, { recursive: true, force: true }))))

test('a new folder has mode 0700, and one that is open to others or is a symbolic link is refused', async () => {
  const path = join(shared, 'own')
  assert.equal(await ownFolder(path), path)
  assert.equal((await stat(path)).mode & 0o777, 0o700)
  assert.equal(await ownFolder(path), path)
  await chmod(path, 0o755)
  await assert.rejects(ownFolder(path), /is open to other users \(mode 0755\)/)
  await symlink(path, join(shared, 'link'))
  await assert.rejects(ownFolder(join(shared, 'link')), /is not a directory/)
})

test('a folder is private if only this user and root can change its content', async () => {
  const inner = join(shared, 'inner')
  await mkdir(inner)
  assert.equal(await isPrivateFolder(inner), true, 'others cannot rename it in a sticky folder')
  assert.equal(await isPrivateFolder(shared), false)
  await chmod(inner, 0o775)
  assert.equal(await isPrivateFolder(inner), false)
  await chmod(inner, 0o755)
  await chmod(shared, 0o777)
  assert.equal(await isPrivateFolder(inner), false, 'others can put another one in its place')
  await chmod(shared, 0o775)
  assert.equal(await isPrivateFolder(inner), true)
  assert.equal(await isPrivateFolder(join(shared, 'missing')), false)
})

test("another user's folder is not private", { skip: needsRoot }, async () => {
  const path = join(shared, 'his')
  await asStranger(() => mkdir(path))
  assert.equal(await isPrivateFolder(path), false)
})

test("privateFilePath returns a path in a folder named after the user's ID, and the same path on a second call", async () => {
  const place = await privateFilePath(shared, 'a')
  assert.deepEqual(place, { path: join(shared, `matriarch-${process.geteuid?.()}`, 'a'), obstacle: null })
  assert.deepEqual(await privateFilePath(shared, 'a'), place)
})

test('if another user has already created a folder of that name, privateFilePath uses a folder with a random suffix, and finds it again later', {
  skip: needsRoot,
}, async () => {
  const usual = join(shared, 'matriarch-65533')
  await asStranger(() => mkdir(usual, { mode: 0o777 }))
  await asStranger(() => mkdir(`${usual}-0`, { mode: 0o777 }))
  await asServerUser(async () => {
    const place = await privateFilePath(shared, 'a')
    assert.match(basename(dirname(place.path)), /^matriarch-65533-\w{6}$/)
    assert.match(place.obstacle ?? '', /matriarch-65533 belongs to another user \(uid 65534\)/)
    await writeFile(place.path, '')
    assert.deepEqual(await privateFilePath(shared, 'a'), place)
    assert.equal((await readdir(shared)).length, 3)
  })
  const [found] = (await readdir(shared)).filter((name) => /-\w{6}$/.test(name))
  await rename(usual, join(shared, 'gone'))
  await asServerUser(async () => {
    const again = await privateFilePath(shared, 'a')
    assert.deepEqual(again, { path: join(shared, found ?? '', 'a'), obstacle: null }, 'where the file is')
  })
})
