import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { parseTimelineHistory, timeline } from '../../cluster/wal/timeline.ts'
import { hasWalUpTo, readLeaderPosition, recordLeaderPosition } from './leader-position.ts'

const NOTED = { timeline: timeline(2), lsn: lsn(0x500) }

test('a later leader has the noted WAL only if it has reached that position, or has left its timeline there or later', () => {
  const cases = [
    [1, 0x900, '', 'not yet'],
    [2, 0x4ff, '1\t0/100\tx', 'not yet'],
    [2, 0x500, '1\t0/100\tx', 'yes'],
    [3, 0x900, '1\t0/100\tx\n2\t0/500\tx', 'yes'],
    [3, 0x900, '1\t0/100\tx\n2\t0/4FF\tx', 'no'],
    [3, 0x900, '1\t0/100\tx', 'no'],
  ] as const
  for (const [number, end, history, answer] of cases)
    assert.equal(
      hasWalUpTo({ timeline: timeline(number), lsn: lsn(end), history: parseTimelineHistory(history) }, NOTED),
      answer,
    )
})

test('a damaged note differs from a missing one, which old data of earlier releases have', async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'matriarch-position-'))
  t.after(() => rm(folder, { recursive: true }))
  await recordLeaderPosition(folder, NOTED)
  assert.deepEqual(await readLeaderPosition(folder), NOTED)
  await writeFile(join(folder, 'matriarch.leader-position'), '{"timeline": 2')
  assert.equal(await readLeaderPosition(folder), 'damaged')
  await recordLeaderPosition(folder, null)
  assert.equal(await readLeaderPosition(folder), null)
})
