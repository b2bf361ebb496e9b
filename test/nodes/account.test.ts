import assert from 'node:assert/strict'
import { test } from 'node:test'
import { byDeposedPrimary, longestFalseClaimMs, type Written } from './account.ts'

const row = (sentAt: number, at: number, timeline = 1): Written => ({ node: 'c', seq: at, sentAt, at, timeline })
const claims = (...pairs: [number, boolean][]) => pairs.map(([at, isWritable]) => ({ at, isWritable }))

test('a row counts as written by a deposed primary only if it was sent after the new primary had acknowledged a row', () => {
  const [slow, deposed] = [row(5, 30), row(21, 22)]
  assert.deepEqual(byDeposedPrimary([row(0, 1), row(10, 20, 2), deposed, slow, row(40, 41, 2)]), [deposed])
})

test('longestFalseClaimMs returns the longest time in which the status said Writable=True but no write succeeded', () => {
  const rows = [row(0, 10), row(0, 100), row(0, 105)]
  assert.equal(longestFalseClaimMs(rows, claims([0, true], [50, true]), 0), 90)
  assert.equal(longestFalseClaimMs(rows, claims([0, true], [30, false], [90, true]), 0), 20)
  assert.equal(longestFalseClaimMs(rows, claims([0, true], [15, false], [60, true]), 0), 40)
  assert.equal(longestFalseClaimMs(rows, claims([0, true]), 101), 5)
})

test('if writes never resume, longestFalseClaimMs counts up to the last Writable=True, and ignores a write that was acknowledged after its timeout', () => {
  const rows = [row(0, 10), { ...row(11, 50), isLate: true }]
  assert.equal(longestFalseClaimMs(rows, claims([0, true], [200, true]), 0), 190)
})
