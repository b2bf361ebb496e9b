import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { Instant } from '../cluster/time.ts'
import type { Clock } from '../ports/clock.ts'
import { isCancelled, leastTryMs, RetryBackoff, splitTimeIntoAttempts } from './budget.ts'

test('the timeout of a request is divided equally among the endpoints, and into three attempts if there are only one or two endpoints', () => {
  assert.deepEqual(splitTimeIntoAttempts(12_000, 1, 1000), { endpoints: 1, perTryMs: 4000, connectMs: 2000 })
  assert.deepEqual(splitTimeIntoAttempts(12_000, 2, 1000), { endpoints: 2, perTryMs: 4000, connectMs: 2000 })
  assert.deepEqual(splitTimeIntoAttempts(17_500, 7, 1000), { endpoints: 7, perTryMs: 2500, connectMs: 1500 })
})

test('if the timeout is short, there are fewer attempts instead of attempts below the minimum length', () => {
  assert.deepEqual(splitTimeIntoAttempts(4000, 7, 1000), { endpoints: 4, perTryMs: 1000, connectMs: 1000 })
  assert.deepEqual(splitTimeIntoAttempts(1600, 1, 1000), { endpoints: 1, perTryMs: 1600, connectMs: 1200 })
})

test('1.6 no attempt is made if the time left is less than the minimum length of an attempt', () => {
  assert.equal(splitTimeIntoAttempts(900, 1, 1000), null)
  assert.equal(splitTimeIntoAttempts(0, 3, 1000), null)
})

test('the number of attempts does not drop if preparing the request has used a few milliseconds of the timeout', () => {
  assert.equal(splitTimeIntoAttempts(2990, 3, 1000)?.endpoints, 3)
  assert.equal(splitTimeIntoAttempts(2990, 1, 1000)?.perTryMs, 2990 / 3)
})

test('a retry_timeout of only 1 s still allows three attempts, because their minimum length shrinks with it', () => {
  const least = leastTryMs(1000)
  assert.equal(splitTimeIntoAttempts(1000, 1, least)?.perTryMs, least)
  assert.equal(splitTimeIntoAttempts(1000, 3, least)?.endpoints, 3)
})

test('property: the attempts together never take longer than the time that is left', () => {
  fc.assert(
    fc.property(
      fc.double({ min: 0, max: 60_000, noNaN: true }),
      fc.integer({ min: 1, max: 9 }),
      (timeMs, endpoints) => {
        const division = splitTimeIntoAttempts(timeMs, endpoints, 1000)
        if (!division) return timeMs < 1000
        return (
          division.endpoints <= endpoints &&
          division.endpoints * division.perTryMs <= timeMs + 1e-6 &&
          division.connectMs <= division.perTryMs
        )
      },
    ),
  )
})

test('1.6 pauses double from 0.1 s to 1 s, and jitter makes them up to twice as long', () => {
  const without = new RetryBackoff({ next: () => 0 })
  assert.deepEqual(
    [1, 2, 3, 4, 5, 6].map(() => without.next()),
    [100, 200, 400, 800, 1000, 1000],
  )
  assert.equal(new RetryBackoff({ next: () => 0.5 }).next(), 150)
})

test('an abort signal that fires at most 3 ms before the deadline is treated as a timeout, not as a cancellation', () => {
  const budget = { deadline: 1000 as Instant, signal: AbortSignal.abort() }
  const at = (now: number): boolean => isCancelled({ now: () => now } as Clock, budget)
  assert.deepEqual([at(900), at(998.2), at(1001)], [true, false, false])
})
