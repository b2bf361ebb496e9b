import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import { RouterWatch } from './router-watch.ts'

/** `routersAt` has the routers that are connected at each second. Returns the seconds at which a problem is reported. */
function reported(routersAt: Readonly<Record<number, readonly string[]>>): readonly string[] {
  const watch = new RouterWatch()
  return Object.entries(routersAt).flatMap(([second, names]) =>
    watch.checkPresence(names, (Number(second) * 1000) as Instant) ? [second] : [],
  )
}

test('the loss of the last router is reported until one is back, for 15 minutes at most', () => {
  assert.deepEqual(reported({ 0: ['a'], 10: ['a'], 20: [], 30: [], 900: [], 930: [] }), ['30', '900'])
  assert.deepEqual(reported({ 0: ['a'], 10: ['a'], 20: [], 30: [], 40: ['b'] }), ['30'])
})

test('a router that connects only briefly, restarts or is replaced in a rollout causes no problem report', () => {
  assert.deepEqual(reported({ 0: ['check'], 10: [], 20: [] }), [])
  assert.deepEqual(reported({ 0: ['a'], 10: ['a'], 20: [], 21: ['a'], 30: ['a', 'b'], 40: ['b'], 50: ['b'] }), [])
})

test('of two routers that have disconnected, only the one that did not announce its shutdown is reported as missing', () => {
  const watch = new RouterWatch()
  const at = (second: number, ...present: string[]) => watch.checkPresence(present, (second * 1000) as Instant)
  at(0, 'a', 'b')
  watch.setLeaving('a', true)
  assert.deepEqual([at(10, 'a', 'b'), at(20)], [null, null])
  assert.deepEqual(at(30), { case: 'absent', routers: ['b'] })
})
