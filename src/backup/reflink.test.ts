import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdir, mkdtemp, readdir, readFile, rm, truncate, utimes, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { reflinkUnchangedFiles } from './reflink.ts'
import { pgBackRest } from './tools/pgbackrest.ts'

const LARGE = Buffer.alloc(3 * 2 ** 20, 1)
const BACKUP_MS = 2_000_000
const skip =
  (process.getuid?.() !== 0 && 'only root can mount a file system') ||
  (spawnSync('mkfs.xfs', ['-V']).status !== 0 && 'xfsprogs is not installed')

async function fill(folder: string): Promise<{ live: string; into: string }> {
  const [live, into] = [join(folder, 'live'), join(folder, 'into')]
  await mkdir(join(live, 'base/5'), { recursive: true })
  await mkdir(into)
  const files = { PG_VERSION: '18\n', 'base/5/cold': LARGE, 'base/5/small': 'x', 'base/5/written': LARGE }
  for (const [name, content] of Object.entries(files)) {
    await writeFile(join(live, name), content)
    if (name !== 'base/5/written') await utimes(join(live, name), 1000, 1000)
  }
  return { live, into }
}

async function mountXfs(t: TestContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'mt-xfs-'))
  const image = `${folder}.image`
  t.after(async () => {
    spawnSync('umount', ['-l', folder])
    for (const path of [image, folder]) await rm(path, { recursive: true, force: true })
  })
  await writeFile(image, '')
  await truncate(image, 320 * 2 ** 20)
  execFileSync('mkfs.xfs', ['-q', image])
  execFileSync('mount', ['-o', 'loop', image, folder])
  return folder
}

test("on XFS a copy begins with the large files that the member has not written since the backup, and its writes leave the member's alone", {
  skip,
}, async (t) => {
  const { live, into } = await fill(await mountXfs(t))
  assert.equal(await reflinkUnchangedFiles(live, into, BACKUP_MS, t.signal), true)
  assert.deepEqual((await readdir(into, { recursive: true })).sort(), ['PG_VERSION', 'base', 'base/5', 'base/5/cold'])
  await writeFile(join(into, 'base/5/cold'), 'changed', { flag: 'r+' })
  assert.ok(LARGE.equals(await readFile(join(live, 'base/5/cold'))))
})

test("a delta restore follows no link or mapping of pgBackRest's file, which may lead to the member's own directories", {
  skip,
}, async (t) => {
  const folder = await mountXfs(t)
  const { live, into } = await fill(folder)
  const tool = pgBackRest(['sh', '-c', `printf '%s\\n' "$@" > ${folder}/words`, 'sh'], 's', undefined, 1)
  await tool.restore({ into, liveDir: live, backup: { label: 'b' }, until: { kind: 'newest' } }, t.signal)
  const words = (await readFile(join(folder, 'words'), 'utf8')).split('\n')
  for (const option of ['--delta', '--no-link-all', '--reset-link-map', '--reset-tablespace-map'])
    assert.ok(words.includes(option), option)
})

test('without reflinks nothing is copied, so the directory stays empty for a whole restore', async (t) => {
  const folder = await mkdtemp('/dev/shm/mt-reflink-')
  t.after(() => rm(folder, { recursive: true }))
  const { live, into } = await fill(folder)
  assert.equal(await reflinkUnchangedFiles(live, into, BACKUP_MS, t.signal), false)
  assert.deepEqual(await readdir(into), [])
})
