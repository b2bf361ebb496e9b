import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorText } from './error-text.ts'

test('an error gives its message, and any other thrown value is printed', () => {
  assert.equal(errorText(new TypeError('no such member')), 'no such member')
  assert.equal(errorText('refused'), 'refused')
  assert.equal(errorText(undefined), 'undefined')
})
