import assert from 'node:assert/strict'
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { timeline } from '../cluster/wal/timeline.ts'
import { carryHistory } from './restored-wal.ts'

test("the history file of the backup's timeline is copied from the live data directory into the restored one, unless that already has it", async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'matriarch-history-'))
  t.after(() => rm(root, { recursive: true }))
  const [live, restored] = [join(root, 'live'), join(root, 'restored')]
  const file = (dataDir: string, id: number): string => join(dataDir, 'pg_wal', `0000000${id}.history`)
  for (const dataDir of [live, restored]) await mkdir(join(dataDir, 'pg_wal'), { recursive: true })
  for (const id of [2, 3, 4]) await writeFile(file(live, id), `live ${id}`)
  await writeFile(file(restored, 2), 'restored 2')
  for (const id of [1, 2, 3]) await carryHistory(timeline(id), live, restored)
  assert.deepEqual((await readdir(join(restored, 'pg_wal'))).sort(), ['00000002.history', '00000003.history'])
  assert.equal(await readFile(file(restored, 2), 'utf8'), 'restored 2')
  assert.equal(await readFile(file(restored, 3), 'utf8'), 'live 3')
})
