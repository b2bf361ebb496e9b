import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../cluster/time.ts'
import { enqueue, type GroupHold, nextStep, type Task } from './tasks.ts'

const now = 1000 as Instant
const task = (group: number, more: Partial<Task> = {}): Task => ({
  group,
  nodes: [],
  type: 'after_promote',
  timeoutMs: 30_000,
  cooldownMs: 10_000,
  isFromNotification: false,
  ...more,
})
const held = (group: number, until: number, isLeaderless = false): GroupHold => ({
  group,
  until: until as Instant,
  isLeaderless,
})

test("postgres 10.4 a group's newer update of pg_dist_node replaces its queued one, but an update derived from the DCS does not replace one that the group's leader has sent", () => {
  const told = task(1, { isFromNotification: true })
  const seen = task(1)
  assert.deepEqual(enqueue([seen], told, null, now), [told])
  assert.deepEqual(enqueue([told], seen, null, now), [told])
  assert.deepEqual(enqueue([], seen, held(1, 2000), now), [])
  assert.deepEqual(enqueue([], seen, held(1, 500), now), [seen])
  assert.deepEqual(enqueue([], seen, held(2, 2000), now), [seen])
})

test("postgres 10.4 the coordinator's own update of pg_dist_node runs first, and while queries to a group are held, only that group's update runs", () => {
  const [zero, one, two] = [task(0), task(1), task(2)]
  assert.deepEqual(nextStep([one, zero], null, now), { kind: 'apply', task: zero })
  assert.deepEqual(nextStep([two, one], null, now), { kind: 'apply', task: two })
  assert.deepEqual(nextStep([zero, two], held(2, 2000), now), { kind: 'apply', task: two })
  assert.deepEqual(nextStep([zero], held(2, 2000), now), { kind: 'wait', until: 2000 })
})

test('postgres 10.5 queries that have been held past their timeout are released only if another group needs to update pg_dist_node, or their own group has no leader', () => {
  assert.deepEqual(nextStep([task(0)], held(2, 500), now), { kind: 'give up' })
  assert.deepEqual(nextStep([], held(2, 500, true), now), { kind: 'give up' })
  assert.deepEqual(nextStep([], held(2, 2000, true), now), { kind: 'wait', until: 2000 })
  assert.deepEqual(nextStep([], held(2, 500), now), { kind: 'wait', until: null }, 'a slow primary is waited for')
})
