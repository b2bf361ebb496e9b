import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { type TestContext, test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Ticks } from './ticks.ts'

function world(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout'] })
  let now = 0
  const ticks = new Ticks(() => now)
  const end = new AbortController()
  t.after(() => end.abort())
  /** Lets time pass in one step, as in a stall of the process. */
  const stall = async (ms: number): Promise<void> => {
    now += ms
    t.mock.timers.tick(ms)
    await nextTurn()
  }
  return {
    stall,
    /** Lets time pass while a loop works, so that no timer can fire. */
    block: (ms: number): void => {
      now += ms
    },
    runUntil: async (at: number): Promise<void> => {
      for (let leftMs = at - now; leftMs > 0; leftMs -= 10) await stall(10)
    },
    /** @returns the times at which the loop has run */
    loop: (periodMs: number, signal = end.signal, work = (_at: number): void => {}): readonly number[] => {
      const times: number[] = []
      void (async () => {
        for (await ticks.next(periodMs, signal); !signal.aborted; await ticks.next(periodMs, signal)) {
          times.push(now)
          work(now)
        }
      })()
      return times
    },
  }
}

test('loops that begin at different times run together, and none waits longer than its period', async (t) => {
  const { loop, runUntil } = world(t)
  const slow = loop(1000)
  await runUntil(130)
  const middle = loop(500)
  await runUntil(910)
  const fast = loop(250)
  await runUntil(2000)
  assert.deepEqual(slow, [1000, 2000])
  assert.deepEqual(middle, [500, 1000, 1500, 2000])
  assert.deepEqual(fast, [1000, 1250, 1500, 1750, 2000])
})

test('after a stall the ticks do not catch up, and a slower loop that is overdue runs at once', async (t) => {
  const { loop, runUntil, stall } = world(t)
  const [fast, slow] = [loop(250), loop(1000)]
  await runUntil(250)
  await stall(990)
  await runUntil(2000)
  assert.deepEqual(fast, [250, 1240, 1490, 1740, 1990])
  assert.deepEqual(slow, [1240, 1740])
})

test('a stall in the work of the fastest loop does not lengthen its next wait', async (t) => {
  const { loop, runUntil, block } = world(t)
  const slow = loop(1000)
  const fast = loop(250, undefined, (at) => block(at === 750 ? 800 : 0))
  await runUntil(750)
  await runUntil(2310)
  assert.deepEqual(fast, [250, 500, 750, 1560, 1810, 2060, 2310])
  assert.deepEqual(slow, [1560])
})

test('an abort ends only the waits of its signal, which has one listener however many ticks pass', async (t) => {
  const { loop, runUntil } = world(t)
  const stop = new AbortController()
  const [fast, slow] = [loop(250, stop.signal), loop(1000)]
  await runUntil(600)
  assert.equal(getEventListeners(stop.signal, 'abort').length, 1)
  stop.abort()
  await runUntil(2000)
  assert.deepEqual(fast, [250, 500])
  assert.deepEqual(slow, [1000, 2000])
})

test('no timer keeps the process alive after the last wait was aborted', async () => {
  const timers = (): number => process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length
  const [before, stop] = [timers(), new AbortController()]
  const wait = new Ticks().next(3_600_000, stop.signal)
  assert.equal(timers(), before + 1)
  stop.abort()
  await wait
  assert.equal(timers(), before)
})
