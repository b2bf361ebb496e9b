import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SETUPS } from './setups.ts'
import { testTrials } from './suite.ts'
import { runTrial, trialsOf } from './trial.ts'

testTrials('host-async-failsafe')
testTrials('postmaster-sync-plain/old|winner')
testTrials('disk-sync-failsafe/old')
testTrials('host-quorum-fast/winner//fails')
testTrials('disk-async-both/all/lifecycle.*')

test('a failover that waits for an indispensable call passes only if no other member could do without it', async () => {
  const trials = await trialsOf(SETUPS.find(({ name }) => name === 'host-async-plain') ?? assert.fail())
  const trial = trials.find(({ name }) => name.endsWith('/all/dcs.acquire/hangs')) ?? assert.fail()
  const { fault, excuse } = await runTrial(trial)
  assert.deepEqual([fault, excuse], [null, 'without the lock there could be two primaries'])
  // The call still hangs on all hosts, but the judge believes that the other standby has it.
  assert.equal((await runTrial({ ...trial, target: 'winner' })).fault, 'fails over: no server commits steadily')
})
