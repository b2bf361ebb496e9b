import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseOptions } from './options.ts'

const options = (...args: readonly string[]) => parseOptions(args, ['pg', 'store'])

test('the error for a wrong option of ./check names the option and the expected values', () => {
  assert.throws(() => options('--only', 'gp'), /--only gp: expected one of pg, store/)
  assert.throws(() => options('--pg', '11'), /--pg 11: expected one of 12, /)
  assert.throws(() => options('--node', '../22'), /--node \.\.\/22: expected a version/)
  assert.throws(() => options('--cpus', 'many'), /--cpus many: expected a positive number/)
  assert.throws(() => options('--servers', '--all'), /--servers: expected none of/)
  for (const shard of ['0/4', '5/4', '2', '1/1000']) assert.throws(() => options('--shard', shard), /expected K\/N/)
  assert.deepEqual(options('--only', 'pg', '--only', 'store').only, ['pg', 'store'])
  assert.deepEqual(options('--shard', '2/4').shard, { index: 2, count: 4 })
})
