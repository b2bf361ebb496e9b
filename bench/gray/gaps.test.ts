import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gapsOf, gapsText } from './gaps.ts'

test('a gap counts from the fault, and gaps of a second and more add up', () => {
  assert.equal(gapsText(gapsOf([0, 7000, 7100], 2000, 7200)), '5.0')
  assert.equal(gapsText(gapsOf([100, 3100, 3200, 5200], 0, 5300)), '3.0 (5.0 in all)')
})

test('writes that come back only after the watch do not end the gap', () => {
  assert.equal(gapsText(gapsOf([100, 76_000], 0, 75_000)), 'over 74')
})
