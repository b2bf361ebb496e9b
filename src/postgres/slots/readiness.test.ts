import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CopyReadiness } from './readiness.ts'

test('a copy that is not wanted any more is not waited for', () => {
  const quiet = assert.fail
  const readiness = new CopyReadiness({ debug: quiet, info: quiet, warning: quiet, error: quiet, critical: quiet })
  readiness.add(['kept', 'removed'])
  readiness.keepOnly((name) => name === 'kept')
  assert.deepEqual(readiness.unsafe, ['kept'])
})
