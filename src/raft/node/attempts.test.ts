import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../../../test/support/clocks.ts'
import { later } from '../../cluster/time.ts'
import { type Budget, budgetOf } from '../../ports/clock.ts'
import { firstSuccess } from './attempts.ts'

/**
 * Runs a request with a budget of 10 s, in which a further attempt starts after every 2 s without an answer.
 * @param delaysMs how long the answer to each attempt takes. Attempts beyond this list get no answer.
 */
async function request(delaysMs: readonly number[]) {
  const clock = new ManualClock()
  const budget = budgetOf(clock, 10_000, new AbortController().signal)
  const pacing = {
    mayTry: () => clock.now() < budget.deadline,
    headStart: () => clock.deadline(later(clock.now(), 2000)),
    pause: async () => {},
  }
  const attempts = { started: 0, ended: 0 }
  const attempt = async ({ signal }: Budget): Promise<string> => {
    attempts.started += 1
    const number = attempts.started
    await clock.sleep(delaysMs[number - 1] ?? Number.POSITIVE_INFINITY, signal)
    attempts.ended += 1
    return `${signal.aborted ? 'timeout' : 'answer'} ${number}`
  }
  const outcome = firstSuccess(budget, pacing, attempt, (text) => text.startsWith('answer'))
  const timed = outcome.then((text) => `${text} after ${clock.now()} ms`)
  await clock.advance(20_000)
  assert.equal(attempts.ended, attempts.started, 'no attempt stays open')
  return timed
}

test('a slow answer to the first attempt is accepted even after later attempts have started', async () => {
  assert.equal(await request([5000, 5000, 5000]), 'answer 1 after 5000 ms')
})

test('if an attempt gets no answer, the next one starts after the hedging delay of 2 s, not at the timeout of the request', async () => {
  assert.equal(await request([Number.POSITIVE_INFINITY, 10]), 'answer 2 after 2010 ms')
})

test('if no attempt gets an answer, the request ends at its timeout with the outcome of the last attempt', async () => {
  assert.equal(await request([]), 'timeout 5 after 10000 ms')
})
