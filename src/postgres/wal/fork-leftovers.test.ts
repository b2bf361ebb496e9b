import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readdir, rm, truncate, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { markForkLeftovers } from './archive.ts'

test('the segment in which a timeline was left is kept from the archiver, unless it already waits for it', async (t) => {
  const wal = await mkdtemp(join(tmpdir(), 'matriarch-fork-'))
  t.after(() => rm(wal, { recursive: true }))
  await mkdir(join(wal, 'archive_status'))
  const name = (timeline: number, segment: number): string => `0000000${timeline}000000000000000${segment}`
  for (const file of [name(1, 4), name(1, 5), name(2, 5), name(2, 6), name(3, 6)]) {
    await writeFile(join(wal, file), '')
    await truncate(join(wal, file), 2 ** 24)
  }
  await writeFile(join(wal, '00000003.history'), '1\t0/5000000\tno target\n2\t0/6000100\tno target\n')
  await writeFile(join(wal, 'archive_status', `${name(2, 6)}.ready`), '')
  await markForkLeftovers(wal)
  assert.deepEqual((await readdir(join(wal, 'archive_status'))).sort(), [`${name(1, 5)}.done`, `${name(2, 6)}.ready`])
})
