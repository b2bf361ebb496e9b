import assert from 'node:assert/strict'
import { chmod, link, lstat, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, beforeEach, test } from 'node:test'
import { asServerUser, asStranger, needsRoot } from '../../test/support/other-user.ts'
import { putFile } from './put-file.ts'

let shared = ''
const made: string[] = []
beforeEach(async () => {
  shared = await mkdtemp(join(tmpdir(), 'mt-put-'))
  made.push(shared)
  await chmod(shared, 0o1777)
})
after(() => Promise.all(made.map((path) => rm(path, { recursive: true, force: true }))))

test('a new file replaces a symbolic or hard link, and the target of the link stays unchanged', async () => {
  const precious = join(shared, 'precious')
  await writeFile(precious, 'precious')
  await symlink(precious, join(shared, 'link'))
  await link(precious, join(shared, 'second'))
  for (const name of ['link', 'second', 'new']) {
    const path = join(shared, name)
    await putFile(path, 'secret', 0o600)
    assert.equal(await readFile(path, 'utf8'), 'secret')
    assert.equal((await lstat(path)).mode & 0o777, 0o600)
  }
  assert.equal(await readFile(precious, 'utf8'), 'precious')
  assert.deepEqual((await readdir(shared)).sort(), ['link', 'new', 'precious', 'second'])
})

test("if the path is another user's file that cannot be replaced, putFile fails and writes nothing into that file", {
  skip: needsRoot,
}, async () => {
  const path = join(shared, 'pgpass')
  await asStranger(async () => {
    await writeFile(path, '')
    await chmod(path, 0o666)
  })
  await asServerUser(() =>
    assert.rejects(
      putFile(path, 'secret', 0o600),
      /pgpass belongs to another user \(uid 65534\) and cannot be replaced/,
    ),
  )
  assert.equal((await stat(path)).size, 0)
  assert.deepEqual(await readdir(shared), ['pgpass'])
})
