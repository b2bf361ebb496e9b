import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import { crashesAfterStarting, crashLoop, NO_CRASHES } from './crashes.ts'

type Pids = readonly [postmaster: number, startup: number | null, checkpointer: number | null]

function isLoop(...samples: readonly Pids[]): boolean {
  const now = 0 as Instant
  const crashes = samples.reduce(
    (before, [postmaster, startup, checkpointer]) =>
      crashesAfterStarting(before, { postmaster, startup, checkpointer }, now),
    NO_CRASHES,
  )
  return crashLoop(crashes, now).length > 0
}

test('a starting server is in a crash loop if its postmaster keeps replacing the startup process and the checkpointer', () => {
  assert.ok(isLoop([1, 10, 11], [1, null, null], [1, 20, null], [1, null, 31], [1, 40, 41]))
})

test('neither one long crash recovery nor several restarts of the postmaster count as a crash loop', () => {
  assert.ok(!isLoop([1, null, null], [1, 10, null], [1, 10, 11], [1, 10, 11], [1, null, 11]))
  assert.ok(!isLoop([1, 10, 11], [2, 20, 21], [3, 30, 31], [4, 40, 41]))
})

test('a loop of crashes 2 s apart is over after 30 s without a crash, but a loop of crashes 80 s apart is not over 100 s after the last one', () => {
  const lasts = (crashSeconds: readonly number[], second: number): boolean =>
    crashLoop({ at: crashSeconds.map((one) => (one * 1000) as Instant), last: null }, (second * 1000) as Instant)
      .length > 0
  assert.deepEqual([lasts([0, 2, 4], 30), lasts([0, 2, 4], 40), lasts([0, 80, 160], 260)], [true, false, true])
})
