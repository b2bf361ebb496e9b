import type { TestContext } from 'node:test'
import type { Instant } from '../../src/cluster/time.ts'
import { systemClock } from '../../src/system/clock.ts'

export { ManualClock } from '../../src/api/testing/clocks.ts'

/**
 * For code that waits for real servers: how long it chose to wait, whatever the load of the machine.
 * @returns the sum of the limits that have run out so far; of limits that overlap, the overlap counts once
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
