import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseFailoverRequest } from '../../cluster/keys/failover-request.ts'
import { KEYS } from '../../cluster/keys/view.ts'
import { isHeldBy, lockChanges, lockRecord } from './lock.ts'
import {
  type Annotations,
  annotationsFor,
  type KubeObject,
  keysIn,
  type ObjectId,
  withAnnotationChanges,
} from './objects.ts'
import { podLabels } from './pod-labels.ts'

const object = (annotations: Annotations): KubeObject => ({
  name: 'demo',
  uid: '',
  resourceVersion: '7',
  labels: {},
  annotations,
  isTerminating: false,
})

test('3.7 annotations that other programs wrote are read as the keys that any other DCS would have', () => {
  const text = (objectId: ObjectId, annotations: Annotations) =>
    Object.fromEntries([...keysIn(objectId, object(annotations))].map(([key, stored]) => [key, stored.text]))
  const leader = { leader: 'demo-0', optime: '67393608', slots: '{"demo_1":67393608}', retain_slots: '["a", "b"]' }
  assert.deepEqual(text('leader', leader), {
    leader: 'demo-0',
    status: '{"optime":67393608,"slots":{"demo_1":67393608},"retain_slots":["a","b"]}',
  })
  assert.deepEqual(text('leader', { ...leader, leader: '' }), { status: text('leader', leader)['status'] })
  assert.deepEqual(text('sync', { leader: 'a', sync_standby: 'b,c', quorum: '1' }), {
    sync: '{"leader":"a","sync_standby":"b,c","quorum":1}',
  })
  assert.deepEqual(text('sync', {}), {}, 'deleted')
  assert.deepEqual(text('failover', {}), { failover: '{}' }, 'blank')
  assert.deepEqual(text('config', { config: '{"ttl":30}', initialize: '' }), { config: '{"ttl":30}', initialize: '' })
})

test('the statement that the old primary is down does not pass to a later request of a writer that does not know it', () => {
  const stated = withAnnotationChanges({}, annotationsFor(KEYS.failover, '{"member":"b","old_primary_is_down":true}'))
  const read = (annotations: Annotations) =>
    parseFailoverRequest(keysIn('failover', object(annotations)).get(KEYS.failover))
  assert.deepEqual([read(stated)?.leader, read(stated)?.candidate, read(stated)?.oldPrimaryIsDown], [null, 'b', true])
  const byPatroni = { leader: null, member: 'b', scheduled_at: null }
  for (const changes of [byPatroni, { ...byPatroni, leader: 'a' }, annotationsFor(KEYS.failover, '{"member":"b"}')])
    assert.equal(read(withAnnotationChanges(stated, changes))?.oldPrimaryIsDown, undefined)
})

test('3.7 a key that is written as annotations is read back with the same content', () => {
  const table: readonly [ObjectId, string, string][] = [
    ['leader', KEYS.status, '{"optime":5,"slots":{"s":4},"timeline":3}'],
    ['leader', KEYS.failsafe, '{"a":"http://a"}'],
    ['sync', KEYS.sync, '{"leader":"a","sync_standby":"b","quorum":0}'],
    ['failover', KEYS.failover, '{"leader":"a","member":"b","scheduled_at":"2026-11-21T02:00:00+01:00"}'],
    ['failover', KEYS.failover, '{"leader":"a","gentle":true}'],
    ['config', KEYS.history, '[[1,25165984,"no recovery target specified"]]'],
  ]
  for (const [objectId, key, text] of table) {
    const annotations = withAnnotationChanges({ other: 'stays' }, annotationsFor(key, text))
    assert.equal(keysIn(objectId, object(annotations)).get(key)?.text, text)
    assert.equal(annotations['other'], 'stays')
  }
})

test("7.2 a lock in a member's name belongs to that member only if the pod with the same UID acquired it", () => {
  const old = { name: 'demo-0', uid: 'old' }
  const taken = withAnnotationChanges({}, lockChanges({}, old, 30_000, 0))
  assert.deepEqual(taken, {
    leader: 'demo-0',
    ttl: '30',
    renewTime: '1970-01-01T00:00:00.000000+00:00',
    acquireTime: '1970-01-01T00:00:00.000000+00:00',
    transitions: '0',
    holder: 'old 1970-01-01T00:00:00.000000+00:00',
  })
  assert.ok(isHeldBy({ annotations: taken }, old))
  assert.ok(!isHeldBy({ annotations: taken }, { name: 'demo-0', uid: 'new' }))
  const renewed = withAnnotationChanges(taken, lockChanges(taken, old, 30_000, 10_000))
  assert.equal(renewed['acquireTime'], taken['acquireTime'])
  assert.equal(renewed['transitions'], '0')
  assert.notEqual(lockRecord(renewed), lockRecord(taken), 'a sign of life')
  const next = withAnnotationChanges(renewed, lockChanges(renewed, { name: 'demo-1', uid: 'x' }, 30_000, 20_000))
  assert.equal(next['transitions'], '1')
  // Another program has taken the lock in this member's name, and left Matriarch's `holder` annotation as it was.
  assert.ok(!isHeldBy({ annotations: { ...taken, acquireTime: '2026' } }, old))
})

test("3.7 the labels of a pod depend on its member's state and role, and on whether it holds the leader lock", () => {
  const options = {
    label: 'role',
    leader: 'master',
    follower: 'replica',
    standbyLeader: 'standby',
    temporary: 'tmp',
    bootstrap: { critical: 'true' },
  }
  const table: readonly [string, string, boolean, string | null, string | null, string | null][] = [
    ['running', 'primary', true, 'master', 'primary', null],
    ['running', 'standby_leader', true, 'standby', 'primary', null],
    ['running', 'replica', false, 'replica', 'replica', null],
    ['running', 'standby_leader', false, 'standby_leader', 'standby_leader', null],
    ['running', 'primary', false, null, null, null],
    ['stopped', 'replica', false, null, null, null],
    ['creating replica', 'replica', false, null, null, 'true'],
  ]
  for (const [state, role, isLeader, label, tmp, critical] of table) {
    assert.deepEqual(podLabels(JSON.stringify({ state, role }), isLeader, options), { role: label, tmp, critical })
  }
})

test('the removed slots and the timeline that a standby leader has followed are kept on the leader object', () => {
  const status = '{"optime":5,"removed_slots":{"cdc":{"lsn":4}},"followed_timeline":3}'
  const annotations = withAnnotationChanges({}, annotationsFor(KEYS.status, status))
  assert.equal(keysIn('leader', object(annotations)).get(KEYS.status)?.text, status)
})

test('the address of the last leader stays on the leader object when the lock is gone', () => {
  const status = '{"optime":5,"last_leader":{"name":"demo-0","conn_url":"postgres://demo-0/"}}'
  const annotations = withAnnotationChanges({}, annotationsFor(KEYS.status, status))
  assert.equal(keysIn('leader', object(annotations)).get(KEYS.status)?.text, status)
})
