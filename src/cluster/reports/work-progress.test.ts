import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../time.ts'
import { ProgressMeter, parseWorkProgress, progressDocument, progressText } from './work-progress.ts'

const MB = 1_000_000

function metered() {
  let now = 0
  const meter = new ProgressMeter({ now: () => now as Instant })
  /** Returns the progress text at `second`, after recording `doneMb` if that is given. */
  const at = (second: number, doneMb?: number, totalMb: number | null = 1000, step = 'copy'): string => {
    now = second * 1000
    if (doneMb !== undefined) meter.report(step, { doneBytes: doneMb * MB, totalBytes: totalMb && totalMb * MB })
    return meter.current ? progressText(meter.current) : 'none'
  }
  return { meter, at }
}

test('rate and time left appear with the second measurement, and follow a change of speed', () => {
  const { at } = metered()
  assert.equal(at(0, 0), '0 B of 1.0 GB (0%)')
  for (let second = 1; second < 40; second += 1) at(second, second * 10)
  assert.equal(at(40, 400), '400 MB of 1.0 GB (40%), 10 MB/s, 60 s left')
  for (let second = 41; second < 80; second += 1) at(second, 360 + second)
  assert.equal(at(80, 440), '440 MB of 1.0 GB (44%), 1.0 MB/s, 9 min left')
})

test('the rate of a stalled copy falls, and without any advance no time left is given', () => {
  const { at } = metered()
  at(0, 100)
  assert.equal(at(5, 100), '100 MB of 1.0 GB (10%), 0 B/s')
  assert.equal(at(10, 200), '200 MB of 1.0 GB (20%), 10 MB/s, 80 s left')
  assert.equal(at(100), '200 MB of 1.0 GB (20%), 1.0 MB/s, 13 min left')
})

test('the text says "total unknown" if no total is given, if the estimated total has been exceeded, or if the step reports no amounts', () => {
  const { meter, at } = metered()
  at(0, 0, null)
  assert.equal(at(2, 50, null), '50 MB, total unknown, 25 MB/s')
  assert.equal(at(4, 100, 80), '100 MB, total unknown, 25 MB/s')
  meter.report('pg_upgrade')
  assert.equal(at(16), '12 s so far, total unknown')
  meter.end()
  assert.equal(at(17), 'none')
})

test('the rate is measured anew after a retry and for each new step', () => {
  const { at } = metered()
  at(0, 0)
  at(10, 900)
  at(11, 0)
  assert.equal(at(21, 100), '100 MB of 1.0 GB (10%), 10 MB/s, 90 s left')
  assert.equal(at(22, 500, null, 'replay'), '500 MB, total unknown')
})

test('a progress document is parsed back as it was written, and invalid values in it are treated as unknown', () => {
  const progress = { step: 'copy', elapsedMs: 5, amount: { doneBytes: 10, totalBytes: 40 }, bytesPerSecond: 2 }
  assert.equal(progressDocument(progress)['seconds_left'], 15)
  assert.deepEqual(parseWorkProgress(progressDocument(progress)), progress)
  const wrong = parseWorkProgress({ step: 'copy', done_bytes: -1, bytes_per_second: 'fast' })
  assert.deepEqual(wrong, { step: 'copy', elapsedMs: 0, amount: null, bytesPerSecond: null })
  assert.equal(parseWorkProgress({ done_bytes: 1 }), null)
})
