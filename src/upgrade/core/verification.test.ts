import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseJson } from '../../cluster/text/json.ts'
import {
  newVerification,
  parseVerification,
  supersedesVerification,
  verificationText,
  withVerdict,
} from './verification.ts'

const PASSED = withVerdict(newVerification(0), 'a', { kind: 'equal', rows: 2 })
const DIFFERENT = withVerdict(PASSED, 'b', { kind: 'different', reason: 'a secret key' })
const INCOMPLETE = withVerdict(PASSED, 'b', { kind: 'unchecked', reason: 'lock timeout' })

test('a saved result of upgrade verify that found a difference is replaced by a complete run, but not by an incomplete one', () => {
  assert.deepEqual(
    [
      supersedesVerification(PASSED, DIFFERENT),
      supersedesVerification(INCOMPLETE, DIFFERENT),
      supersedesVerification(INCOMPLETE, PASSED),
    ],
    [true, false, true],
  )
})

test('the saved result of upgrade verify stays small, contains no values from tables, and can be read back', () => {
  let result = DIFFERENT
  for (let i = 0; i < 1000; i += 1) result = withVerdict(result, `t${i}`, { kind: 'different', reason: '' })
  const saved = JSON.stringify(result)
  assert.doesNotMatch(saved, /secret|t9/)
  assert.deepEqual(parseVerification(parseJson(saved)), result)
  assert.equal(
    verificationText(result),
    '1001 differences (b, t0, t1, t2, t3 and 996 more), 1 table with 2 rows equal, 0 indexes intact',
  )
})
