import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Amount } from '../../cluster/reports/work-progress.ts'
import { systemClock } from '../../system/clock.ts'
import { restoreWithProgress } from '../restore-progress.ts'
import { backupLogReader, pgBackRest } from './pgbackrest.ts'
import { WalG } from './wal-g.ts'

const SOURCE = { dataDir: '/data', port: '5432', socketDir: null, user: 'postgres', password: null }

test('the log of pgBackRest gives the bytes done, and a total once the percentage is exact enough', () => {
  const seen: Amount[] = []
  const lines = [
    'P00   INFO: execute non-exclusive backup start',
    'P01 DETAIL: backup file /data/base/5/1 (512KB, 0.01%) checksum 0a',
    'P01 DETAIL: backup file /data/base/5/2 (bundle 1/0, 1.5MB, 25.00%) checksum 0b',
    'P01 DETAIL: match file from prior backup /data/base/5/3 (6MB, 100.00%) checksum 0c',
  ]
  lines.forEach(backupLogReader((amount) => seen.push(amount)))
  assert.deepEqual(seen, [
    { doneBytes: 524_288, totalBytes: null },
    { doneBytes: 2_097_152, totalBytes: 8_388_608 },
    { doneBytes: 8_388_608, totalBytes: 8_388_608 },
  ])
})

test('a backup by WAL-G reports what its processes have read, without a total', { timeout: 60_000 }, async () => {
  const enough = new AbortController()
  const tool = new WalG(['sh', '-c', '{ head -c 5000000 /dev/zero >/dev/null; sleep 60; } & wait'], 's')
  const seen: Amount[] = []
  await tool.backup('full', SOURCE, enough.signal, (amount) => {
    seen.push(amount)
    if (amount.doneBytes >= 5_000_000) enough.abort()
  })
  assert.equal(Math.floor((seen.at(-1)?.doneBytes ?? 0) / 1_000_000), 5)
  assert.equal(seen.at(-1)?.totalBytes, null)
})

test('a restore reports the bytes in its directory and its tablespaces against the size of the backup', {
  timeout: 60_000,
}, async (t) => {
  const root = await mkdtemp(join(tmpdir(), 'restore-progress-'))
  t.after(() => rm(root, { recursive: true, force: true }))
  const into = join(root, 'data')
  const script =
    'mkdir -p "$0/base" "$0.tablespaces"; printf 1234 >"$0/base/1"; printf 12 >"$0.tablespaces/2"; sleep 60'
  const times = { startMs: 0, stopMs: 0, timeline: null, stopLsn: null }
  const backup = {
    label: 'b',
    type: 'full',
    bytes: 10,
    storedBytes: 1,
    hasErrors: false,
    test: null,
    ...times,
  } as const
  const enough = new AbortController()
  let last: unknown
  await restoreWithProgress(
    pgBackRest(['sh', '-c', script, into], 's'),
    { into, backup, until: { kind: 'newest' } },
    {
      clock: systemClock,
      signal: enough.signal,
      onProgress: (step, amount) => {
        last = [step, amount]
        if (amount?.doneBytes === 6) enough.abort()
      },
    },
  )
  assert.deepEqual(last, ['restoring files', { doneBytes: 6, totalBytes: 10 }])
})
