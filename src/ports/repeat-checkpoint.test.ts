import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../cluster/time.ts'
import { repeatCheckpoint } from './repeat-checkpoint.ts'

/** @param lengths how long each checkpoint takes, in milliseconds; `null` makes it fail */
async function rounds(...lengths: readonly (number | null)[]): Promise<string> {
  let [now, count] = [0, 0]
  const outcome = await repeatCheckpoint({ now: () => now as Instant }, async () => {
    const ms = lengths[count++]
    now += ms ?? 0
    return ms === null ? 'failed' : 'done'
  })
  return `${outcome} after ${count}`
}

test('a CHECKPOINT is repeated until one of them finishes quickly', async () => {
  assert.equal(await rounds(20, 10), 'done after 1')
  assert.equal(await rounds(3000, 400, 90, 40, 30), 'done after 4')
})

test('a CHECKPOINT is not repeated if it was hardly faster than the previous one, if it has failed, or after eight rounds', async () => {
  assert.equal(await rounds(3000, 2900, 100), 'done after 2')
  assert.equal(await rounds(3000, null, 100), 'failed after 2')
  assert.equal(await rounds(...Array.from({ length: 20 }, (_, i) => 2 ** (30 - i))), 'done after 8')
})
