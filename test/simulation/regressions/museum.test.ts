import assert from 'node:assert/strict'
import { test } from 'node:test'
import { perform } from '../scenario.ts'
import { MUSEUM } from './all.ts'

// The museum is a collection of known incidents of HA managers. Each must pass with its safeguard, and must fail without it.
for (const scenario of MUSEUM) {
  test(`the cluster breaks no invariant in this incident: ${scenario.name}`, async () => {
    const { violations, trace } = await perform(scenario, { guarded: true, traceLines: 60 })
    assert.deepEqual(
      violations.map(({ invariant, text }) => `${invariant}: ${text}`),
      [],
      trace.join('\n'),
    )
  })

  test(`with the safeguard "${scenario.guard.name}" disabled, the simulator reports a violation in this incident: ${scenario.name}`, async () => {
    const { violations } = await perform(scenario, { guarded: false })
    assert.notEqual(violations.length, 0)
  })
}
