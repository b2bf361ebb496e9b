import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import type { Instant } from '../cluster/time.ts'
import { systemClock } from '../system/clock.ts'
import { withStarvation } from './starvation.ts'

/** Each tick gives the time since the last one, and the wait for a CPU in it. `null`: the kernel does not tell that. */
function after(
  t: TestContext,
  ticks: readonly (readonly [number, number | null])[],
): { warnings: string[]; since: (ms: number) => number } {
  t.mock.timers.enable({ apis: ['setInterval'] })
  let nowMs = 0
  let queuedMs: number | null = 7000
  const warnings: string[] = []
  const clock = withStarvation(
    { ...systemClock, now: () => nowMs as Instant },
    { warning: (text) => warnings.push(text) },
    () => (queuedMs === null ? null : `1 ${queuedMs * 1e6} 1\n`),
  )
  for (const [passedMs, waitedMs] of ticks) {
    nowMs += passedMs
    queuedMs = waitedMs === null ? null : (queuedMs ?? 0) + waitedMs
    t.mock.timers.tick(1000)
  }
  return { warnings, since: (ms) => clock.starvedMs(ms as Instant) }
}

test('short waits for a CPU add up, and the agent warns of them once a minute', (t) => {
  const { warnings, since } = after(
    t,
    Array.from({ length: 70 }, () => [1000, 800]),
  )
  assert.equal(since(60_000), 8000)
  assert.equal(warnings.length, 2)
})

test('an agent that runs for most of the time does not warn', (t) => {
  assert.deepEqual(
    after(
      t,
      Array.from({ length: 70 }, () => [1000, 400]),
    ).warnings,
    [],
  )
})

test('a late timer shows a stall that the kernel does not count, and the stall excuses nothing that began after it', (t) => {
  const { warnings, since } = after(t, [[19_000, null]])
  assert.deepEqual([0, 15_000, 19_000].map(since), [18_000, 4000, 0])
  assert.match(warnings.join(), /could not run for 18\.0 of the last 19 s/)
})
