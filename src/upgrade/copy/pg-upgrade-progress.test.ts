import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { ManualClock } from '../../../test/support/clocks.ts'
import {
  ProgressMeter,
  parseWorkProgress,
  progressDocument,
  progressText,
} from '../../cluster/reports/work-progress.ts'
import { PgUpgradeProgress } from './pg-upgrade-progress.ts'

test("pg_upgrade's progress is shown in relation files while it restores the schema, and in bytes while it links, each with the rate and the time left", async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'pg-upgrade-progress-'))
  t.after(() => rmSync(root, { recursive: true }))
  const write = (side: string, bytes: number, ...names: readonly string[]): void => {
    for (const path of names.map((name) => join(root, side, 'base', name))) {
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(path, Buffer.alloc(bytes))
    }
  }
  const clock = new ManualClock()
  const meter = new ProgressMeter(clock)
  const progress = new PgUpgradeProgress({ old: join(root, 'old'), new: join(root, 'new') }, meter.report)
  const { signal } = new AbortController()
  /** Returns the progress as matriarchctl gets it from the agent. */
  const shown = async (): Promise<string> => {
    await clock.advance(1000)
    await progress.measure(signal)
    const received = meter.current && parseWorkProgress(progressDocument(meter.current))
    return received ? `${received.step}: ${progressText(received)}` : ''
  }
  const relations = ['5/16400', '5/16401', '5/16402', '16390/16400', '16390/16500', '16390/16501']
  write('old', 100, ...relations)
  write('old', 0, '5/1259', '5/16400.1', '5/16400_fsm', '5/t3_16600', '5/PG_VERSION', 'pgsql_tmp/16700')
  write('new', 0, '5/1259')

  progress.onLine('Restoring global objects in the new cluster                 ok')
  assert.equal(await shown(), 'pg_upgrade restores the schema: 0 files of 6 files (0%)')
  write('new', 0, ...relations.slice(0, 2))
  assert.equal(await shown(), 'pg_upgrade restores the schema: 2 files of 6 files (33%), 2 files/s, 2 s left')
  assert.equal(meter.current && progressDocument(meter.current)['done_bytes'], null)

  progress.onLine('Adding ".old" suffix to old global/pg_control               ok')
  await shown()
  write('new', 100, ...relations.slice(0, 3))
  assert.equal(await shown(), 'pg_upgrade links the data files: 300 B of 600 B (50%), 300 B/s, 1 s left')

  const late = progress.measure(signal)
  progress.onLine('Linking user relation files                                 ok')
  await late
  assert.equal(await shown(), 'pg_upgrade after "Linking user relation files": 1 s so far, total unknown')
})
