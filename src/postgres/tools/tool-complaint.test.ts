import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failureLineOf } from './command-runner.ts'

test("of a program's output the error line is reported rather than the hint after it, and without an error line the last line", () => {
  const error = 'pg_basebackup: error: connection to server failed: FATAL:  password authentication failed'
  assert.equal(['waiting', error, 'password retrieved from file "/tmp/pgpass"', ''].reduce(failureLineOf, ''), error)
  assert.equal(['one', ' two', ''].reduce(failureLineOf, ''), 'two')
})
