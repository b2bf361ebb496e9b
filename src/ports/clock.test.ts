import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Instant, later } from '../cluster/time.ts'
import { type Clock, pollUntil } from './clock.ts'

const signal = new AbortController().signal

/** A fake clock whose `sleep` advances the time and returns at once. */
function jumpingClock(onSleep = (): void => {}): Pick<Clock, 'now' | 'sleep'> {
  let now = 0 as Instant
  return {
    now: () => now,
    sleep: async (ms) => {
      now = later(now, ms)
      onSleep()
    },
  }
}

test('polling returns at once when the probe gives anything but null, undefined or false, even 0', async () => {
  const clock = jumpingClock()
  const answers = [null, false, undefined, 0, 1] as (number | false | null | undefined)[]
  assert.equal(await pollUntil(clock, { everyMs: 100, signal }, async () => answers.shift()), 0)
  assert.equal(clock.now(), 300)
})

test('polling probes a last time when its time limit is reached, and then returns null', async () => {
  const clock = jumpingClock()
  const probes: number[] = []
  assert.equal(
    await pollUntil(clock, { everyMs: 100, limitMs: 250, signal }, () => void probes.push(clock.now())),
    null,
  )
  assert.deepEqual(probes, [0, 100, 200, 250])
})

test('polling does not probe again after an abort', async () => {
  const stop = new AbortController()
  const clock = jumpingClock(() => stop.abort())
  let probes = 0
  assert.equal(await pollUntil(clock, { everyMs: 100, signal: stop.signal }, () => ++probes > 1), null)
  assert.equal(probes, 1)
})

test('an exception of the probe ends the polling', async () => {
  const polling = pollUntil(jumpingClock(), { everyMs: 100, signal }, () => Promise.reject(new Error('refused')))
  await assert.rejects(polling, /refused/)
})
