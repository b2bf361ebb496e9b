import assert from 'node:assert/strict'
import { test } from 'node:test'
import { matches, SETUPS } from './setups.ts'
import { runTrial, trialsOf } from './trial.ts'

/** Declares one test for each setup that fits the pattern. */
export function testTrials(pattern: string): void {
  const setups = SETUPS.filter(({ name }) => matches(pattern, name))
  assert.notEqual(setups.length, 0, `no setup fits ${pattern}`)
  for (const setup of setups)
    test(`a failover ends with one writer although a call stays away or an agent is replaced: ${setup.name}`, async () => {
      const trials = (await trialsOf(setup)).filter(({ name }) => matches(pattern, name))
      assert.notEqual(trials.length, 0, `no trial fits ${pattern}`)
      const faults: string[] = []
      for (const trial of trials) {
        const { fault } = await runTrial(trial)
        if (fault) faults.push(`${fault}; replay: node test/simulation/needs/main.ts --lines 200 ${trial.name}`)
      }
      assert.deepEqual(faults, [])
    })
}
