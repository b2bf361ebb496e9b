import assert from 'node:assert/strict'
import { cp, mkdir, mkdtemp, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { recordedLog } from '../../../test/support/server.ts'
import { deleteReplacedData, finishSettingAside, setDataAside, whyOldDataCannotStay } from './old-data.ts'

const never = new AbortController().signal
const SUFFIX = '.replaced-19700101T000000000Z'

/** A data directory with its WAL and a tablespace beside it. */
async function fill(root: string, text: string): Promise<void> {
  for (const directory of ['data/pg_tblspc', 'wal', 'space']) await mkdir(join(root, directory), { recursive: true })
  for (const file of ['data/PG_VERSION', 'wal/segment', 'space/table']) await writeFile(join(root, file), text)
  await symlink('../wal', join(root, 'data/pg_wal'))
  await symlink(join(root, 'space'), join(root, 'data/pg_tblspc/16384'))
}

async function layout(t: TestContext) {
  const root = await mkdtemp(join(tmpdir(), 'mt-old-'))
  t.after(() => rm(root, { recursive: true }))
  await fill(root, 'old')
  return { root, data: join(root, 'data') }
}

const contents = (data: string) =>
  Promise.all(
    ['PG_VERSION', 'pg_wal/segment', 'pg_tblspc/16384/table'].map((file) => readFile(join(data, file), 'utf8')),
  )
const entries = async (root: string) => (await readdir(root)).filter((name) => !name.startsWith('.')).sort()

test('old data that were set aside keep their WAL and tablespace beside the new copy, and deleting them leaves the new copy intact', async (t) => {
  const { root, data } = await layout(t)
  const aside = await setDataAside(data, 'replaced', 0, recordedLog())
  await fill(root, 'new')
  assert.deepEqual(await contents(aside), ['old', 'old', 'old'])
  await deleteReplacedData(data, recordedLog(), 'It streams')
  assert.deepEqual(await entries(root), ['data', 'space', 'wal'])
  assert.deepEqual(await contents(data), ['new', 'new', 'new'])
})

test('if an agent is killed at any step of renaming the old data, WAL and tablespace directories, the next agent finishes the renaming', async (t) => {
  for (const renamed of [['data'], ['data', 'wal'], ['data', 'wal', 'space']]) {
    const { root, data } = await layout(t)
    for (const name of renamed) await rename(join(root, name), join(root, `${name}${SUFFIX}`))
    await finishSettingAside(data)
    await finishSettingAside(data)
    assert.deepEqual(await entries(root), [`data${SUFFIX}`, `space${SUFFIX}`, `wal${SUFFIX}`])
    assert.deepEqual(await contents(`${data}${SUFFIX}`), ['old', 'old', 'old'])
  }
})

test('old data with the suffix .kept are never deleted, nor are old WAL and tablespace directories that a copied-back data directory links to', async (t) => {
  const kept = await layout(t)
  const aside = await setDataAside(kept.data, 'kept', 0, recordedLog())
  await deleteReplacedData(kept.data, recordedLog(), 'It streams')
  assert.deepEqual(await contents(aside), ['old', 'old', 'old'])

  const { data } = await layout(t)
  await cp(await setDataAside(data, 'replaced', 0, recordedLog()), data, { recursive: true })
  await deleteReplacedData(data, recordedLog(), 'It streams')
  assert.deepEqual(await contents(data), ['old', 'old', 'old'])
})

test('old data that were set aside are deleted only if the new copy has the same system identifier', async (t) => {
  const control = (data: string, text: string) => writeFile(join(data, 'global', 'pg_control'), text.padEnd(8192))
  const { root, data } = await layout(t)
  await mkdir(join(data, 'global'))
  await control(data, 'system 1, old')
  const aside = await setDataAside(data, 'replaced', 0, recordedLog())
  await fill(root, 'new')
  await mkdir(join(data, 'global'))
  await control(data, 'system 2, new')
  await deleteReplacedData(data, recordedLog(), 'It streams')
  assert.deepEqual(await contents(aside), ['old', 'old', 'old'])
  await control(data, 'system 1, new')
  await deleteReplacedData(data, recordedLog(), 'It streams')
  assert.deepEqual(await entries(root), ['data', 'space', 'wal'])
})

test('old data cannot be kept if they are a mount point, or if their disk has no room for the new copy', async (t) => {
  const { data } = await layout(t)
  assert.equal(await whyOldDataCannotStay(data, 0, never), null)
  assert.match((await whyOldDataCannotStay(data, 2 ** 60, never)) ?? '', /free, and a second copy needs/)
  assert.equal(await whyOldDataCannotStay('/proc', 0, never), '/proc is a mount point')
})
