import assert from 'node:assert/strict'
import { test } from 'node:test'
import { displayWidth } from './width.ts'

test('East Asian characters and emoji take two columns, and a combining mark none', () => {
  assert.deepEqual(['db1', 'ä', 'a\u0308', '数据', '✅', '🚀'].map(displayWidth), [3, 1, 1, 4, 2, 2])
})
