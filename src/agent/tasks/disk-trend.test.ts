import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import { DiskTrend, RETAINED_WAL_FORECAST } from './disk-trend.ts'

const HOUR_MS = 3_600_000
const GB = 1e9

/** Samples `freeGb` every ten seconds for `minutes`, and returns the predicted milliseconds until the disk is full. */
function after(minutes: number, freeGb: (minute: number) => number): number | null {
  const trend = new DiskTrend()
  for (let second = 0; second <= minutes * 60; second += 10)
    trend.addSample((second * 1000) as Instant, freeGb(second / 60) * GB)
  return trend.fullInMs()
}

const hours = (ms: number | null): number | null => ms && Math.round((ms / HOUR_MS) * 10) / 10

test('the time until a disk is full is extrapolated from its samples', () => {
  assert.equal(hours(after(60, (minute) => 100 - minute / 6)), 9)
})

test('the time until a disk is full is predicted from the faster of two fill rates: that of the last half hour and that of the last six hours', () => {
  assert.equal(hours(after(360, (minute) => 100 - Math.max(0, minute - 330))), 1.2)
  const slow = hours(after(360, (minute) => 100 - Math.min(minute, 330) / 6))
  assert.ok(slow !== null && slow > 4 && slow < 6, String(slow))
})

test('no time until full is predicted for a disk that is not filling, would take years to fill, or has too few samples', () => {
  assert.deepEqual(
    [after(60, () => 100), after(60, (minute) => 50 + minute), after(60, (minute) => 100 - minute / 1e6)],
    [null, null, null],
  )
  assert.equal(
    after(9, (minute) => 100 - minute),
    null,
  )
  // This disk would be full in 15 hours, which is too far ahead for 15 minutes of samples. A restore fills a disk like that for a while.
  assert.equal(
    after(15, (minute) => 100 - minute / 9),
    null,
  )
})

test('the WAL of a new cluster that grows to its usual size does not cause a prediction that the disk will fill', () => {
  const trend = new DiskTrend()
  for (let minute = 0; minute <= 12; minute += 1)
    trend.addSample((minute * 60_000) as Instant, 1.8 * GB - minute * 9e6, minute * 9e6)
  assert.equal(trend.fullInMs(), null)
})

test('the time until retained WAL fills the disk is predicted after two seconds of samples, and only while that WAL grows', () => {
  const left = (...roomsGb: readonly number[]): number | null => {
    const trend = new DiskTrend(RETAINED_WAL_FORECAST)
    for (const [second, room] of roomsGb.entries()) trend.addSample((second * 1000) as Instant, room * GB)
    return trend.fullInMs()
  }
  assert.deepEqual([left(102, 101), left(102, 101, 100), left(100, 100, 100)], [null, 100_000, null])
})

test('a few installations that have ended cause no prediction that the disk will fill', () => {
  assert.equal(
    after(35, (minute) => 2.3 - 0.1 * [3, 8, 13].filter((at) => minute >= at).length),
    null,
  )
})

test('a disk that was full and has its space back is not predicted to fill up', () => {
  assert.equal(
    after(30, (minute) => (minute < 18 ? 1.4 : minute < 28 ? 0.1 : 1.3)),
    null,
  )
})

test('space that was used up once, as in an upgrade, causes no prediction that the disk will fill, but a burst of writes that continues or repeats does', () => {
  const once = (minute: number): number => 8.4 - Math.min(1, Math.max(0, (minute - 10) / 3))
  assert.deepEqual([after(16, once), after(25, once), after(90, once)], [null, null, null])
  assert.notEqual(after(13, once), null)
  assert.notEqual(
    after(200, (minute) => 8.4 - Math.floor(minute / 60)),
    null,
  )
})
