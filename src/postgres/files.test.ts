import assert from 'node:assert/strict'
import { chmod, lstat, mkdir, mkdtemp, readdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { dataDirectoryModes, fileModeFor, inspectDataDirectory, isInside, replaceFile, updateFile } from './files.ts'

let root: string
before(async () => {
  root = await mkdtemp('/tmp/mt-files-')
})
after(() => rm(root, { recursive: true, force: true }))

test('a replaced file has the given text and mode, whatever the umask, and nothing is left beside it', async () => {
  const directory = join(root, 'replace')
  await mkdir(directory)
  const path = join(directory, 'a')
  await replaceFile(path, 'one', 0o640)
  assert.equal((await stat(path)).mode & 0o777, 0o640)
  await replaceFile(path, 'two', 0o600)
  assert.equal(await readFile(path, 'utf8'), 'two')
  assert.equal((await stat(path)).mode & 0o777, 0o600)
  assert.deepEqual(await readdir(directory), ['a'])
})

test('replacing a file through a symbolic link keeps the link', async () => {
  await writeFile(join(root, 'real'), 'one')
  await symlink('real', join(root, 'link'))
  await replaceFile(join(root, 'link'), 'two', 0o600)
  assert.ok((await lstat(join(root, 'link'))).isSymbolicLink())
  assert.equal(await readFile(join(root, 'real'), 'utf8'), 'two')
})

test('a file that already has the wanted text and mode is not rewritten', async () => {
  const path = join(root, 'same')
  assert.equal(await updateFile(path, 'x', 0o600), true)
  const { ino, mtimeMs } = await stat(path)
  assert.equal(await updateFile(path, 'x', 0o600), false)
  assert.deepEqual([(await stat(path)).ino, (await stat(path)).mtimeMs], [ino, mtimeMs])
  assert.equal(await updateFile(path, 'x', 0o640), true)
  assert.equal(await updateFile(path, 'y', 0o640), true)
})

test('2.1 files in the data directory get permissions that match its mode, and new files elsewhere get those of the umask that the agent started with', async () => {
  const dataDir = join(root, 'modes')
  await mkdir(dataDir)
  await chmod(dataDir, 0o700)
  assert.deepEqual(await dataDirectoryModes(dataDir), { file: 0o600, directory: 0o700 })
  await chmod(dataDir, 0o750)
  assert.deepEqual(await dataDirectoryModes(dataDir), { file: 0o640, directory: 0o750 })
  assert.equal(await fileModeFor(join(dataDir, 'postgresql.conf'), dataDir, 0o022), 0o640)
  assert.equal(await fileModeFor('/etc/postgresql.conf', dataDir, 0o022), 0o644)
  const closed = join(root, 'pg_hba.conf')
  await writeFile(closed, '', { mode: 0o640 })
  assert.equal(await fileModeFor(closed, dataDir, 0o022), 0o640)
})

test('a path is inside a directory only if it is below it', () => {
  assert.equal(isInside('/a/b', '/a'), true)
  assert.equal(isInside('/a', '/a'), false)
  assert.equal(isInside('/ab', '/a'), false)
  assert.equal(isInside('/a/..b', '/a'), true)
})

test('1.2 a data directory counts as empty if it is missing or has only lost+found and dot files, as present with any other file, and as inaccessible if it is no directory', async () => {
  const dataDir = join(root, 'data')
  assert.deepEqual(await inspectDataDirectory(dataDir), { kind: 'empty' })
  await mkdir(dataDir)
  await mkdir(join(dataDir, 'lost+found'))
  await writeFile(join(dataDir, '.keep'), '')
  assert.deepEqual(await inspectDataDirectory(dataDir), { kind: 'empty' })
  await writeFile(join(dataDir, 'x'), '')
  assert.deepEqual(await inspectDataDirectory(dataDir), { kind: 'present' })
  await writeFile(join(root, 'file'), '')
  assert.equal((await inspectDataDirectory(join(root, 'file'))).kind, 'inaccessible')
})
