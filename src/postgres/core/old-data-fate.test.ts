import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fateByFreeSpace, type OldData, worthOf } from './old-data-fate.ts'

/** The fate of the old data if the disk has room for them beside the new copy, and their fate if it has not. */
function fates(data: Partial<OldData>): string {
  const usual = { isUnfinishedCopy: false, own: '1', source: '1', mayHoldRealData: false, isInputOfMethod: false }
  const worth = worthOf({ ...usual, ...data })
  return worth === 'disposable'
    ? worth
    : [null, 'no room'].map((obstacle) => fateByFreeSpace(worth, obstacle).kind).join()
}

test('data that may be the only copy of some commits are never overwritten, not even by a method with keep_data', () => {
  assert.equal(fates({ mayHoldRealData: true, isInputOfMethod: true }), 'kept,refused')
  assert.equal(fates({ source: '2', isInputOfMethod: true }), 'kept,refused')
})

test('old data that are not the only copy of any commit are set aside if there is room beside the new copy, and are overwritten otherwise', () => {
  assert.equal(fates({}), 'replaced,overwritten')
  assert.equal(fates({ source: null }), 'replaced,overwritten')
  assert.equal(fates({ own: null }), 'kept,overwritten')
})

test('an unfinished copy, and files that a replica method with keep_data needs, are not set aside before a new copy', () => {
  assert.equal(fates({ isUnfinishedCopy: true, mayHoldRealData: true }), 'disposable')
  assert.equal(fates({ isInputOfMethod: true }), 'disposable')
})
