import type { TestContext } from 'node:test'
import type { Instant } from '../../src/cluster/time.ts'
import { systemClock } from '../../src/system/clock.ts'

export { ManualClock } from '../../src/api/testing/clocks.ts'

/**
 * Measures how long the code under test chose to wait for real servers, independently of the machine's load.
 * @returns a function that sums the time limits that have expired so far, counting overlaps once
 */
export function expiredLimitsMs(t: TestContext): () => number {
  const deadline = systemClock.deadline.bind(systemClock)
  let sumMs = 0
  let countedTo = 0
  t.mock.method(systemClock, 'deadline', (at: Instant, parent?: AbortSignal) => {
    const from = systemClock.now()
    const limit = deadline(at, parent)
    limit.signal.addEventListener('abort', () => {
      if (parent?.aborted) return
      sumMs += Math.max(0, at - Math.max(from, countedTo))
      countedTo = Math.max(countedTo, at)
    })
    return limit
  })
  return () => sumMs
}
