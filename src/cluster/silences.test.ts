import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Silences, smallestSafeTimeoutMs } from './silences.ts'
import type { Instant } from './time.ts'

const at = (ms: number): Instant => ms as Instant
const lengths = (silences: Silences, now: number): number[] => silences.summary(at(now)).longest.map(({ ms }) => ms)

test('the five longest silences between heartbeats are kept, each with the time at which it ended', () => {
  const silences = new Silences()
  let now = 0
  for (const ms of [100, 700, 100, 300, 200, 900, 100, 400]) {
    silences.record(at(now), at(now + ms))
    now += ms
  }
  assert.deepEqual(lengths(silences, 1e12), [900, 700, 400, 300, 200])
  assert.deepEqual(silences.summary(at(now)).longest[0], { ms: 900, endedAt: 2300 })
  assert.equal(silences.summary(at(now)).observedMs, 2800)
})

test('the total time for which heartbeats were observed is the sum of the recorded silences, with overlaps counted once and the time between them left out', () => {
  const silences = new Silences()
  assert.deepEqual(silences.summary(at(0)), { observedMs: 0, longest: [] })
  silences.record(at(0), at(110))
  silences.record(at(100), at(210))
  silences.record(at(5000), at(5100))
  silences.record(at(5100), at(5100))
  assert.equal(silences.summary(at(5100)).observedMs, 310)
  assert.deepEqual(lengths(silences, 5100), [110, 110, 100])
})

test('an old silence is forgotten, and later, shorter silences are then reported as the longest', () => {
  const silences = new Silences(10_000)
  silences.record(at(0), at(900))
  for (let now = 900; now < 10_000; now += 100) silences.record(at(now), at(now + 100))
  assert.equal(lengths(silences, 10_899)[0], 900)
  assert.equal(lengths(silences, 10_900)[0], 100)
  assert.deepEqual(silences.summary(at(20_000)), { observedMs: 0, longest: [] })
})

test('the smallest safe fast_failover_timeout is twice the silence, rounded up to a permitted value, or null if none is long enough', () => {
  assert.deepEqual([90, 500, 500.5, 740, 5000, 5001].map(smallestSafeTimeoutMs), [500, 1000, 1100, 1500, 10_000, null])
})
