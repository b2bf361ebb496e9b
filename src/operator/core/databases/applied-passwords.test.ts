import assert from 'node:assert/strict'
import { test } from 'node:test'
import { appliedAfter, parseApplied, printApplied } from './applied-passwords.ts'

const first = { superuser: 's', replication: 'r', pooler: '', exporter: '', agent: 'a', router: 'o' }

test('a changed system password replaces only the pods that use it, and adding or removing a system user replaces none', () => {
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

test('new REST passwords reach the poolers at once, and the poolers drop the old passwords once all members have the new ones', () => {
  const wanted = { ...first, agent: 'new-a', router: 'new-o' }
  const begun = appliedAfter(appliedAfter(null, first), wanted, true)
  assert.deepEqual([begun.memberChanges, begun.poolerChanges, begun.previousAgent], [1, 1, 'a'])
  assert.deepEqual([begun.routerOfPoolers, begun.nextRouters], ['o', ['new-o']])
  assert.deepEqual(appliedAfter(begun, wanted, false), begun)
  const ended = appliedAfter(begun, wanted, true)
  assert.deepEqual([ended.memberChanges, ended.poolerChanges, ended.previousAgent], [1, 2, ''])
  assert.deepEqual([ended.routerOfPoolers, ended.nextRouters], ['new-o', []])
  assert.deepEqual(appliedAfter(ended, wanted, true), ended)
})

test('poolers keep every router password that a member may have, even if the change is undone', () => {
  const begun = appliedAfter(appliedAfter(null, first), { ...first, router: '"new"\n' })
  const undone = appliedAfter(begun, first, true)
  assert.deepEqual([undone.poolerChanges, undone.routerOfPoolers, undone.nextRouters], [2, 'o', ['"new"\n', 'o']])
  assert.deepEqual(parseApplied(printApplied(undone)), undone)
})

test("after a change of the superuser's password the previous one stays stored, because a failover may undo the change", () => {
  const wanted = { ...first, superuser: 'new-s' }
  assert.equal(appliedAfter(appliedAfter(appliedAfter(null, first), wanted), wanted, true).previousSuperuser, 's')
})
