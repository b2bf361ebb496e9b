import assert from 'node:assert/strict'
import { test } from 'node:test'
import { appliedAfter } from './applied-passwords.ts'

const first = { superuser: 's', replication: 'r', pooler: '', exporter: '', agent: 'a', router: 'o' }

test('only a changed password replaces pods, and only those that hold it', () => {
  const counters = (before: Partial<typeof first>, now: Partial<typeof first>): readonly number[] => {
    const { memberChanges, poolerChanges } = appliedAfter(appliedAfter(null, { ...first, ...before }), {
      ...first,
      ...now,
    })
    return [memberChanges, poolerChanges]
  }
  assert.deepEqual(counters({}, { pooler: 'added' }), [0, 0])
  assert.deepEqual(counters({ exporter: 'removed' }, {}), [0, 0])
  assert.deepEqual(counters({ pooler: 'old' }, { pooler: 'new' }), [0, 1])
  for (const key of ['superuser', 'replication', 'exporter'])
    assert.deepEqual(counters({ [key]: 'old' }, { [key]: 'new' }), [1, 0])
})

test('new REST passwords replace the members first, and the poolers once all members have them', () => {
  const wanted = { ...first, agent: 'new-a', router: 'new-o' }
  const begun = appliedAfter(appliedAfter(null, first), wanted, true)
  assert.deepEqual([begun.memberChanges, begun.poolerChanges, begun.previousAgent], [1, 0, 'a'])
  assert.deepEqual(appliedAfter(begun, wanted, false), begun)
  const ended = appliedAfter(begun, wanted, true)
  assert.deepEqual([ended.memberChanges, ended.poolerChanges, ended.previousAgent], [1, 1, ''])
  assert.deepEqual(appliedAfter(ended, wanted, true), ended)
})
