import assert from 'node:assert/strict'
import { test } from 'node:test'
import { backoff } from './time.ts'

test('a backoff doubles up to its maximum and stays there', () => {
  assert.deepEqual(
    [0, 1, 2, 3, 4, 5000].map((failures) => backoff(100, 1000, failures)),
    [100, 200, 400, 800, 1000, 1000],
  )
})
