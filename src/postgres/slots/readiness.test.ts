import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SlotFact } from '../../ports/postgres-sql.ts'
import { CopyReadiness, type Horizon } from './readiness.ts'

test('a copy that is not wanted any more is not waited for', () => {
  const quiet = assert.fail
  const readiness = new CopyReadiness({ debug: quiet, info: quiet, warning: quiet, error: quiet, critical: quiet })
  readiness.add(['kept', 'removed'])
  readiness.keepOnly((name) => name === 'kept')
  assert.deepEqual(readiness.unsafe, ['kept'])
})

test('a copy is safe once it has reached the horizon of its original, however old another slot is', () => {
  const quiet = (): void => {}
  const unsafeAt = (catalogXmin: string, original: string, held: string): readonly string[] => {
    const readiness = new CopyReadiness({ debug: quiet, info: quiet, warning: quiet, error: quiet, critical: quiet })
    readiness.add(['l'])
    const horizons = new Map<string, Horizon>([
      ['n2', { type: 'physical', catalogXmin: held }],
      ['l', { type: 'logical', catalogXmin: original }],
    ])
    readiness.judge('n2', horizons, [{ name: 'l', catalogXmin } as SlotFact], false)
    return readiness.unsafe
  }
  assert.deepEqual(unsafeAt('900', '900', '700'), [])
  assert.deepEqual(unsafeAt('899', '900', '700'), ['l'])
  assert.deepEqual(unsafeAt('900', '900', '901'), ['l'])
  assert.deepEqual(unsafeAt('5', '4294967290', '5'), [], 'after a wraparound')
})
