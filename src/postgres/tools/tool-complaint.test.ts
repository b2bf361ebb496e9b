import assert from 'node:assert/strict'
import { test } from 'node:test'
import { complaintOf } from './tool-complaint.ts'

test('the error of a program is reported rather than the hint after it, or else its last line', () => {
  const error = 'pg_basebackup: error: connection to server failed: FATAL:  password authentication failed'
  assert.equal(['waiting', error, 'password retrieved from file "/tmp/pgpass"', ''].reduce(complaintOf, ''), error)
  assert.equal(['one', ' two', ''].reduce(complaintOf, ''), 'two')
})
