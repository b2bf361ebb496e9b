import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { copyObstacle, oldestWal, SlotCopyBackoff, walFilesIn } from './copy-limits.ts'

test('a slot is copied only if the standby has, or can fetch, the WAL from its restart_lsn on', () => {
  const files = ['00000002.history', '000000020000000100000004', '000000010000000100000003', 'archive_status']
  const oldest = oldestWal(files, 0x1000000)
  const from = (position: number, isLost = false) =>
    copyObstacle({ restartLsn: lsn(position), confirmedFlushLsn: null, isLost }, oldest, 0)
  assert.equal(from(0x103000000), null)
  assert.match(from(0x102ffffff) ?? '', /lacks the WAL from its restart_lsn 1\/2FFFFFF/)
  assert.match(from(0x103000000, true) ?? '', /invalidated/)
  assert.deepEqual(walFilesIn(files, { from: 0x103ffffff, to: 0x104000000 }, 0x1000000), ['000000010000000100000003'])
})

test('the pause between attempts to copy a logical slot doubles, and is reset once a copy has stayed usable', () => {
  const pauses = new SlotCopyBackoff()
  const second = (count: number): Instant => (count * 1000) as Instant
  const pausedAt = (...counts: readonly number[]) => counts.map((count) => pauses.isPaused('l', second(count)))
  pauses.recordAttempt('l', second(0), true)
  pauses.recordReady('l', second(1))
  assert.deepEqual(pausedAt(9, 10), [true, false])
  pauses.recordAttempt('l', second(10), true)
  assert.deepEqual(pausedAt(29, 30), [true, false])
  pauses.recordReady('l', second(30))
  pauses.recordAttempt('l', second(40), true)
  assert.deepEqual(pausedAt(49, 50), [true, false])
})
