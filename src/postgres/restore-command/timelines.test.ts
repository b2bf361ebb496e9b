import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { LogBook, systemClock } from '../../../test/support/real.ts'
import { PLACEHOLDER_HISTORY } from '../../cluster/wal/timeline.ts'
import { ArchivedTimelines, type TimelineParts } from './timelines.ts'

const HISTORY = '1\t0/1000000\tno recovery target specified\n'
const FOREIGN = '1\t0/2000000\tno recovery target specified\n'

/**
 * Lets a primary on timeline 4, which has skipped timeline 2 and left timeline 3, check its archive once.
 * @returns the files in `archive_status` afterwards
 */
async function marksAfterCheck(t: TestContext, archived: Record<string, string>, marks: string[]): Promise<string[]> {
  const dataDir = mkdtempSync(join(tmpdir(), 'mt-timelines-'))
  t.after(() => rmSync(dataDir, { recursive: true, force: true }))
  const [archive, status] = [join(dataDir, 'archive'), join(dataDir, 'pg_wal', 'archive_status')]
  for (const folder of [archive, status, join(dataDir, 'base')]) mkdirSync(folder, { recursive: true })
  writeFileSync(join(dataDir, 'pg_wal', '00000002.history'), PLACEHOLDER_HISTORY)
  for (const name of ['00000003.history', '00000004.history']) writeFileSync(join(dataDir, 'pg_wal', name), HISTORY)
  for (const [name, text] of Object.entries(archived)) writeFileSync(join(archive, name), text)
  for (const name of marks) writeFileSync(join(status, name), '')

  const end = new AbortController()
  let cycles = 0
  const sleep = async (): Promise<void> => {
    if (++cycles > 1) end.abort()
  }
  const run = async ([program = '', ...words]: string[]) => ({ code: spawnSync(program, words).status })
  const parts = {
    clock: { ...systemClock, sleep },
    commands: { run },
    config: () => ({ postgresql: { dataDir } }),
    settings: () => ({ loopWaitMs: 1000 }),
    log: new LogBook(),
    problems: { report: () => false },
    server: { role: 'primary', state: 'running' },
    files: { inForce: { recoveryConf: new Map([['restore_command', { value: `cp ${archive}/%f %p` }]]) } },
  } as unknown as TimelineParts
  await new ArchivedTimelines(parts).run(() => 'any', end.signal)
  return readdirSync(status)
}

test("a skipped timeline ID is marked for archiving only after the primary's own history file is in the archive", async (t) => {
  assert.deepEqual(await marksAfterCheck(t, {}, []), [])
  assert.deepEqual(await marksAfterCheck(t, { '00000004.history': HISTORY }, []), ['00000002.history.ready'])
})

test('a skipped timeline ID loses its mark if the archive has a file of that name', async (t) => {
  const archived = { '00000002.history': FOREIGN, '00000004.history': HISTORY }
  assert.deepEqual(await marksAfterCheck(t, archived, ['00000002.history.ready']), [])
})

test("an old mark of a skipped timeline ID does not keep the primary's own history file out of the archive", async (t) => {
  const marks = ['00000002.history.ready', '00000004.history.ready']
  assert.deepEqual(await marksAfterCheck(t, { '00000002.history': FOREIGN }, marks), ['00000004.history.ready'])
})

test("an earlier timeline's history file loses its mark only if the archive has the same history", async (t) => {
  const marks = ['00000003.history.ready', '00000004.history.ready']
  assert.deepEqual(await marksAfterCheck(t, { '00000003.history': HISTORY }, marks), ['00000004.history.ready'])
  assert.deepEqual(await marksAfterCheck(t, { '00000003.history': FOREIGN }, marks), marks)
  assert.deepEqual(await marksAfterCheck(t, {}, marks), marks)
})
