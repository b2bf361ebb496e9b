import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../cluster/time.ts'
import { systemClock } from '../system/clock.ts'
import { type Lane, WorkQueue } from './work-queue.ts'

test('an item that is added again while a worker handles it is handled once more afterwards, and never by two workers at once', async () => {
  const end = new AbortController()
  const worked: string[] = []
  let atOnce = 0
  const queue: WorkQueue<string> = new WorkQueue({
    clock: systemClock,
    workers: 2,
    groupOf: () => '',
    restMs: 60_000,
    work: async (item) => {
      atOnce += 1
      assert.equal(atOnce, 1)
      worked.push(item)
      if (worked.length === 1) {
        queue.add('a', 'a')
        queue.add('a', 'a')
      }
      await new Promise(setImmediate)
      atOnce -= 1
      if (worked.length === 2) end.abort()
      return null
    },
  })
  queue.add('a', 'a')
  await queue.run(end.signal)
  assert.deepEqual(worked, ['a', 'a'])
})

test('an item is handled again after the delay that its handler returns', async () => {
  const end = new AbortController()
  let looks = 0
  const queue = new WorkQueue<string>({
    clock: systemClock,
    workers: 1,
    groupOf: () => '',
    restMs: 60_000,
    work: async () => {
      looks += 1
      if (looks === 3) end.abort()
      return 1
    },
  })
  queue.add('a', 'a')
  await queue.run(end.signal)
  assert.equal(looks, 3)
})

test('an item that is added again before its scheduled run is handled at once, and the scheduled run still takes place', async () => {
  const end = new AbortController()
  const looks: (number | null)[] = [50, null]
  let count = 0
  const queue: WorkQueue<string> = new WorkQueue({
    clock: systemClock,
    workers: 1,
    groupOf: () => '',
    restMs: 3_600_000,
    work: async () => {
      count += 1
      if (count === 1) queue.add('a', 'a')
      if (count === 3) end.abort()
      return looks[count - 1] ?? null
    },
  })
  queue.add('a', 'a')
  await queue.run(end.signal)
  assert.equal(count, 3)
})

test('urgent items go first, and an item that keeps changing does not starve the others', async () => {
  const end = new AbortController()
  const worked: string[] = []
  const queue: WorkQueue<string> = new WorkQueue({
    clock: systemClock,
    workers: 1,
    groupOf: () => '',
    restMs: 60_000,
    work: async (item) => {
      await new Promise(setImmediate)
      if (worked.push(item) === 3) end.abort()
      queue.add('restless', 'restless')
      return null
    },
  })
  for (const name of ['restless', 'calm', 'urgent']) queue.add(name, name, name === 'urgent' ? name : 'progress')
  await queue.run(end.signal)
  assert.deepEqual(worked, ['urgent', 'restless', 'calm'])
})

/**
 * Runs a queue whose work never ends. An item's first letter is its group.
 * @returns the items on which work has begun
 */
async function begunOf(...batches: readonly (readonly [Lane, string])[]): Promise<string> {
  const end = new AbortController()
  const begun: string[] = []
  const queue = new WorkQueue<string>({
    clock: { ...systemClock, now: () => 0 as Instant },
    workers: 2,
    groupOf: (item) => item.charAt(0),
    restMs: 60_000,
    work: (item) => new Promise(() => begun.push(item)),
  })
  const running = queue.run(end.signal)
  for (const [lane, items] of batches) {
    for (const item of items.split(' ')) queue.add(item, item, lane)
    await new Promise(setImmediate)
  }
  end.abort()
  await running
  return begun.join(' ')
}

test('items in the lanes urgent and progress are started although routine items occupy all routine workers', async () => {
  const begun = await begunOf(['routine', 'a1 a2 a3 a4 a5 a6'], ['progress', 'a3 a4 a5'], ['urgent', 'a1 a6'])
  assert.equal(begun, 'a1 a2 a3 a4 a6')
})

test('a group whose items hang does not keep the items of other groups from starting, up to an overall limit of concurrent items', async () => {
  assert.equal(await begunOf(['urgent', 'a1 a2 a3 a4 b1 b2 c1 d1']), 'a1 a2 b1 c1')
})

test('while urgent items hang, one more urgent item is started each second, up to a limit', async () => {
  const end = new AbortController()
  const begunAt: number[] = []
  let now = 0
  // Time passes only while the queue waits for a free worker. Any longer sleep ends the test.
  const sleep = async (ms: number): Promise<void> => {
    if (ms > 1000) end.abort()
    now += ms
  }
  const queue = new WorkQueue<number>({
    clock: { ...systemClock, now: () => now as Instant, sleep },
    workers: 1,
    groupOf: () => '',
    restMs: 60_000,
    work: () => new Promise(() => begunAt.push(now / 1000)),
  })
  for (let item = 0; item < 20; item++) queue.add(String(item), item, 'urgent')
  await queue.run(end.signal)
  assert.deepEqual(begunAt, [0, 1, 2, 3, 4, 5, 6, 7, 8])
})
