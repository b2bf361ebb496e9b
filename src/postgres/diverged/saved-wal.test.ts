import assert from 'node:assert/strict'
import { test } from 'node:test'
import { saveLimit } from './saved-wal.ts'

const MB = 1024 ** 2

test('the size limit for saving diverged WAL is lowered on a nearly full disk, so that room remains for the rejoin', () => {
  for (const [free, allowed, reason] of [
    [0, 0, /has only 0 B free/],
    [300, 44, /free/],
    [1000, 500, /free/],
    [9000, 1024, /max_size/],
  ] as const) {
    const limit = saveLimit(1024 * MB, free * MB)
    assert.equal(limit.bytes, allowed * MB)
    assert.match(limit.reason, reason)
  }
})
