import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fillAtomically } from './fill-atomically.ts'

test('fetching a backup leaves the data directory either complete or empty, and removes what an earlier attempt left behind', async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'matriarch-fill-'))
  t.after(() => rm(root, { recursive: true }))
  const data = join(root, 'data')
  for (const failure of ['no room', null]) {
    await mkdir(`${data}.fetching/rest`, { recursive: true })
    const told = await fillAtomically(data, async (folder) => {
      await writeFile(join(folder, 'PG_VERSION'), '17')
      assert.deepEqual(await readdir(data), [])
      return failure
    })
    assert.equal(told, failure)
    assert.deepEqual(
      (await readdir(root, { recursive: true })).sort(),
      failure ? ['data'] : ['data', 'data/PG_VERSION'],
    )
  }
})
