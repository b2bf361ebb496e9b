import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Json } from '../../cluster/text/json.ts'
import { droppedSlotWarnings } from './slot-warnings.ts'

test('an edit warns of a replaced slot only if the agents read another definition', () => {
  const isReplaced = (before: Json, after: Json): boolean =>
    droppedSlotWarnings({ slots: { cdc: before } }, { slots: { cdc: after } }).some((one) => /replaces.*cdc$/.test(one))
  const logical = { database: 'app', plugin: 'pgoutput' }
  assert.equal(isReplaced(logical, { ...logical, database: 'other' }), true)
  assert.equal(isReplaced(logical, { ...logical, type: 'physical' }), true)
  assert.equal(isReplaced(logical, { type: 'logical', database: 'app' }), true)
  assert.equal(isReplaced(logical, { ...logical, type: 'logical' }), false)
  assert.equal(isReplaced({ ...logical, database: 7 }, { ...logical, database: '7' }), false)
  assert.equal(isReplaced({}, { type: 'physical' }), false)
})
