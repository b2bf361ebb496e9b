import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from '../system/clock.ts'
import { WorkQueue } from './work-queue.ts'

test('a thing that changes while somebody works on it is looked at once more, and never by two at once', async () => {
  const end = new AbortController()
  const worked: string[] = []
  let atOnce = 0
  const queue: WorkQueue<string> = new WorkQueue({
    clock: systemClock,
    workers: 2,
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

test('a thing is due again after the time that its work names', async () => {
  const end = new AbortController()
  let looks = 0
  const queue = new WorkQueue<string>({
    clock: systemClock,
    workers: 1,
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

test('a look that comes early does not replace the one that was due', async () => {
  const end = new AbortController()
  const looks: (number | null)[] = [50, null]
  let count = 0
  const queue: WorkQueue<string> = new WorkQueue({
    clock: systemClock,
    workers: 1,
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

test('what is urgent goes first, and a thing that always changes does not starve the others', async () => {
  const end = new AbortController()
  const worked: string[] = []
  const queue: WorkQueue<string> = new WorkQueue({
    clock: systemClock,
    workers: 1,
    restMs: 60_000,
    work: async (item) => {
      await new Promise(setImmediate)
      if (worked.push(item) === 3) end.abort()
      queue.add('restless', 'restless')
      return null
    },
  })
  for (const name of ['restless', 'calm', 'urgent']) queue.add(name, name, name === 'urgent')
  await queue.run(end.signal)
  assert.deepEqual(worked, ['urgent', 'restless', 'calm'])
})
