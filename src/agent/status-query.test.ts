import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ManualClock } from '../api/testing/clocks.ts'
import { primarySeen } from '../api/testing/fake-agent.ts'
import { budgetOf } from '../ports/clock.ts'
import type { ObservationOutcome } from '../ports/postgres-sql.ts'
import { SharedStatusQuery } from './status-query.ts'

test('the agent reuses a recent answer of PostgreSQL for the REST server, but not a refusal', async () => {
  const clock = new ManualClock()
  let looks = 0
  const look = async (): Promise<ObservationOutcome> =>
    ++looks === 1 ? { kind: 'unreachable', reason: 'starting up' } : { kind: 'observed', observation: primarySeen() }
  const observer = new SharedStatusQuery({ observeNow: look }, clock)
  const ask = async () => (await observer.observe(500, budgetOf(clock, 1000, new AbortController().signal))).kind
  assert.deepEqual([await ask(), await ask(), await ask(), looks], ['unreachable', 'observed', 'observed', 2])
})
