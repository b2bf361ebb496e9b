import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogBook, systemClock } from '../../../test/support/real.ts'
import { waitForStore } from './waiting.ts'

test('if the caller cancels the wait for the DCS during a retry, the outcome still gives the error of the previous attempt', async () => {
  const caller = new AbortController()
  const reasons = ['self-signed certificate', 'cancelled']
  const clock = { ...systemClock, sleep: async () => {} }
  const timing = { ttlMs: 30_000, loopWaitMs: 10_000, retryTimeoutMs: 10_000 }
  const outcome = await waitForStore('etcd', { clock, log: new LogBook(), timing }, caller.signal, async () => {
    if (reasons.length === 1) caller.abort()
    return { kind: 'stopped', reason: reasons.shift() ?? '' }
  })
  assert.deepEqual(outcome, { kind: 'stopped', reason: 'self-signed certificate' })
})
