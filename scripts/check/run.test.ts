import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FAILED, NONE } from './counts.ts'
import { parseOptions } from './options.ts'
import { Run } from './run.ts'
import { named } from './test-files.ts'

const options = (...args: readonly string[]) => parseOptions(args, ['pg', 'store'])

test('files whose server is missing are named one by one, and fail only in CI', () => {
  for (const [isCi, counts] of [
    [false, NONE],
    [true, FAILED],
  ] as const) {
    const run = new Run(options(), isCi)
    assert.deepEqual(run.missing('kubernetes server', 'install micromamba', named('a/b', 'a/c')), counts)
    assert.deepEqual(run.leftOut, [
      'left out, no kubernetes server: a/b.test.ts',
      'left out, no kubernetes server: a/c.test.ts',
    ])
  }
})

test('a wrong option of ./check is named with what is expected', () => {
  assert.throws(() => options('--only', 'gp'), /--only gp: expected one of pg, store/)
  assert.throws(() => options('--pg', '11'), /--pg 11: expected one of 12, /)
  assert.throws(() => options('--node', '../22'), /--node \.\.\/22: expected a version/)
  assert.deepEqual(options('--only', 'pg', '--only', 'store').only, ['pg', 'store'])
})
