import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { chmod, link, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { asStranger, needsRoot } from '../../test/support/other-user.ts'
import { ForeignFileError, openOwn, readOwn } from './own-file.ts'

let root: string
before(async () => {
  root = await mkdtemp(join(tmpdir(), 'mt-own-'))
  await chmod(root, 0o1777)
})
after(() => rm(root, { recursive: true, force: true }))

test('a file that this user owns can be created, appended to, updated and read', async () => {
  const path = join(root, 'ours')
  assert.equal(await readOwn(path, 10), null)
  for (const [purpose, text] of [
    ['create', 'one'],
    ['append', 'two'],
    ['update', 'ONE'],
  ] as const) {
    const file = await openOwn(path, purpose)
    await file.write(text)
    await file.close()
  }
  assert.equal(await readOwn(path, 10, { othersMay: 'do nothing' }), 'ONEtwo')
  await assert.rejects(readOwn(path, 5), /is longer than 5 bytes/)
  await assert.rejects(openOwn(path, 'create'), { code: 'EEXIST' })
})

test('a symbolic link, a pipe, a directory, a hard link and a file that others may write are refused without blocking', async () => {
  const path = (name: string): string => join(root, name)
  await writeFile(path('real'), 'x', { mode: 0o600 })
  await symlink(path('real'), path('link'))
  await writeFile(path('twice'), 'x', { mode: 0o600 })
  await link(path('twice'), path('second'))
  await writeFile(path('open'), 'x')
  await chmod(path('open'), 0o666)
  execFileSync('mkfifo', ['-m', '600', path('pipe')])
  const cases = [
    ['link', /link is a symbolic link/],
    ['pipe', /pipe is not a regular file/],
    ['second', /second has a second name/],
    ['open', /open is open to other users \(mode 0666\)/],
  ] as const
  for (const [name, expected] of cases) {
    for (const purpose of ['read', 'update', 'append'] as const) {
      await assert.rejects(openOwn(path(name), purpose), (error: Error) => {
        assert.match(error.message, expected)
        return error instanceof ForeignFileError
      })
    }
  }
  await assert.rejects(openOwn(root, 'read'), /is not a regular file/)
})

test('a secret is not read from a file that others may read', async () => {
  const path = join(root, 'readable')
  await writeFile(path, 'x')
  await chmod(path, 0o644)
  assert.equal(await readOwn(path, 10), 'x')
  await assert.rejects(readOwn(path, 10, { othersMay: 'do nothing' }), /mode 0644/)
})

test("another user's file is refused, whatever its mode", { skip: needsRoot }, async () => {
  const path = join(root, 'planted')
  await asStranger(() => writeFile(path, 'x', { mode: 0o600 }))
  for (const purpose of ['read', 'update', 'append'] as const)
    await assert.rejects(openOwn(path, purpose), /belongs to another user \(uid 65534\)/)
})
