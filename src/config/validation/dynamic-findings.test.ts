import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dynamicFindings } from './dynamic-findings.ts'

test('an unusable fast_failover_timeout is reported with the range', () => {
  assert.deepEqual(dynamicFindings({ fast_failover_timeout: 1.5 }), [])
  for (const value of [0.2, 11, 'soon'])
    assert.match(
      JSON.stringify(dynamicFindings({ fast_failover_timeout: value })),
      /fast_failover_timeout.*a number of seconds from 1 to 10/,
    )
})
