import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseBaseBackupLine } from '../../cluster/reports/work-progress.ts'
import type { Instant } from '../../cluster/time.ts'
import { BackupProgress } from './progress.ts'

test('5.3 the copied and total bytes are parsed from the progress lines of pg_basebackup, and its other lines are ignored', () => {
  const lines: readonly (readonly [string, ReturnType<typeof parseBaseBackupLine>])[] = [
    ['  2048/40960 kB (5%), 0/1 tablespace', { doneBytes: 2_097_152, totalBytes: 41_943_040 }],
    ['40961/40960 kB (100%), 2/2 tablespaces', { doneBytes: 41_944_064, totalBytes: 41_944_064 }],
    ['   7/0 kB (100%), 0/1 tablespace (...data/base/1/2)', { doneBytes: 7168, totalBytes: null }],
    ['pg_basebackup: error: connection failed', null],
    ['waiting for checkpoint', null],
  ]
  for (const [line, expected] of lines) assert.deepEqual(parseBaseBackupLine(line), expected, line)
})

test('5.3 a long copy logs its progress twice a minute', () => {
  let now = 0
  const lines: string[] = []
  const log = { debug() {}, warning() {}, error() {}, critical() {}, info: (text: string) => void lines.push(text) }
  const clock = {
    now: () => now as Instant,
    wallMs: () => now,
    sleep: async () => {},
    deadline: () => ({ signal: new AbortController().signal, done: () => {} }),
  }
  const progress = new BackupProgress(clock, log)
  progress.begin('pg_basebackup')
  for (now = 0; now <= 65_000; now += 1000) assert.ok(progress.read(`${now}/130000 kB (1%), 0/1 tablespace`))
  assert.deepEqual(lines, [
    'pg_basebackup: 31 MB of 133 MB (23%), 1.0 MB/s, 2 min left',
    'pg_basebackup: 61 MB of 133 MB (46%), 1.0 MB/s, 70 s left',
  ])
  assert.equal(progress.current?.doneBytes, 66_560_000)
  progress.end()
  assert.equal(progress.current, null)
})
