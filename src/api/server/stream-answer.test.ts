import assert from 'node:assert/strict'
import { Writable } from 'node:stream'
import { test } from 'node:test'
import { ManualClock } from '../testing/clocks.ts'
import { streamAnswer } from './stream-answer.ts'

async function* numbers(made: number[]): AsyncGenerator<string> {
  for (let i = 0; ; i += 1) {
    made.push(i)
    yield String(i)
  }
}

test('a stream produces nothing more for a client that does not read, and finally closes its connection', async () => {
  const clock = new ManualClock()
  const made: number[] = []
  const client = new Writable({ highWaterMark: 3, write: () => {} })
  const ended = streamAnswer(numbers(made), client, clock)
  await clock.advance(29_000)
  assert.deepEqual([made, client.destroyed], [[0, 1, 2], false])
  await clock.advance(2_000)
  await ended
  assert.deepEqual([made, client.destroyed], [[0, 1, 2], true])
})

test('a client that keeps reading gets every piece of a streamed answer, and its connection is closed when the producer throws', async () => {
  const taken: string[] = []
  const client = new Writable({
    highWaterMark: 1,
    write: (chunk: Buffer, _encoding, done) => {
      taken.push(chunk.toString())
      setImmediate(done)
    },
  })
  async function* failing(): AsyncGenerator<string> {
    yield 'a'
    yield 'b'
    throw new Error('bug')
  }
  await streamAnswer(failing(), client, new ManualClock())
  assert.deepEqual([taken, client.destroyed], [['a', 'b'], true])
})
