import assert from 'node:assert/strict'
import { readdir, readFile, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { fullDirectory } from '../../test/support/full-directory.ts'
import { needsRoot } from '../../test/support/other-user.ts'
import { withScratchFolder } from './scratch.ts'

const prefix = 'matriarch-scratch-'

test('a scratch folder is private, and work that fails in it is not repeated and leaves nothing', async () => {
  const used: string[] = []
  const work = withScratchFolder({ prefix, files: { secret: 'text' } }, async (folder) => {
    used.push(folder)
    assert.deepEqual(await readdir(folder), ['secret'])
    assert.equal(await readFile(join(folder, 'secret'), 'utf8'), 'text')
    for (const path of [folder, join(folder, 'secret')]) assert.equal((await stat(path)).mode & 0o077, 0)
    throw new Error('the tool failed')
  })
  await assert.rejects(work, { message: 'the tool failed' })
  assert.deepEqual(used.map(dirname), [tmpdir()])
  await assert.rejects(stat(used[0] ?? ''), { code: 'ENOENT' })
})

test('a full or missing place is passed over, and is named if no place is left', { skip: needsRoot }, async (t) => {
  const full = fullDirectory(t)
  const useless = [full, join(full, 'missing')]
  const chosen = (places: readonly string[]): Promise<string> =>
    withScratchFolder({ prefix, places }, async (folder) => dirname(folder))
  assert.equal(await chosen([...useless, tmpdir()]), tmpdir())
  await assert.rejects(chosen(useless), new RegExp(`ENOSPC[^;]* '${full}/[^;]*; ENOENT.* '${full}/missing/`))
  assert.deepEqual(await readdir(full), ['ballast'])
})
