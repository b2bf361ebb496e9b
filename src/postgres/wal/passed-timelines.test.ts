import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { timeline } from '../../cluster/wal/timeline.ts'
import { removeTrailingPlaceholders, skipTimelines } from './passed-timelines.ts'

async function directory(t: TestContext, ...real: readonly string[]) {
  const dataDir = await mkdtemp(join(tmpdir(), 'pga-'))
  t.after(() => rm(dataDir, { recursive: true }))
  const wal = join(dataDir, 'pg_wal')
  await mkdir(wal)
  for (const name of real) await writeFile(join(wal, name), '1\t0/3000060\tno recovery target specified\n')
  return { dataDir, wal, names: async () => (await readdir(wal)).sort((a, b) => (a < b ? -1 : 1)) }
}

test('each timeline ID that a promotion skips gets a history file without ancestors, and existing files stay', async (t) => {
  const { dataDir, wal, names } = await directory(t, '00000003.history', '00000005.history')
  const passed = await skipTimelines(dataDir, timeline(3), timeline(7))
  assert.ok('undo' in passed)
  assert.deepEqual(await names(), ['00000003.history', '00000004.history', '00000005.history', '00000006.history'])
  assert.match(await readFile(join(wal, '00000004.history'), 'utf8'), /^#.*\n$/)
  assert.match(await readFile(join(wal, '00000005.history'), 'utf8'), /^1\t/)
  await passed.undo()
  assert.deepEqual(await names(), ['00000003.history', '00000005.history'])
})

test('a promotion to the next timeline ID needs no placeholder history file', async (t) => {
  const { dataDir, names } = await directory(t)
  assert.ok('undo' in (await skipTimelines(dataDir, timeline(1), timeline(2))))
  assert.deepEqual(await names(), [])
})

test('a promotion cannot skip to a timeline ID that is not ahead of the current one, or is absurdly far ahead', async (t) => {
  const { dataDir, names } = await directory(t)
  for (const begins of [2, 3, 4_000_000_000])
    assert.ok('refusal' in (await skipTimelines(dataDir, timeline(3), timeline(begins))))
  assert.deepEqual(await names(), [])
})

test('the placeholder history files of a promotion that never happened are removed, and those with a lower ID than an existing timeline stay', async (t) => {
  const { dataDir, wal, names } = await directory(t, '00000002.history')
  await skipTimelines(dataDir, timeline(2), timeline(4))
  await writeFile(join(wal, '00000004.history'), '2\t0/4000000\tno recovery target specified\n')
  await skipTimelines(dataDir, timeline(4), timeline(12))
  await removeTrailingPlaceholders(dataDir)
  assert.deepEqual(await names(), ['00000002.history', '00000003.history', '00000004.history'])
})
