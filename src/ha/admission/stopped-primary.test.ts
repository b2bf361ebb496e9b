import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { printJson } from '../../cluster/text/json.ts'
import { Scene } from '../testing/scene.ts'

async function steps(s: Scene): Promise<readonly string[]> {
  await s.cycle()
  await setImmediate()
  return s.calls.filter((call) => /^(start|single user|archive)/.test(call))
}

/** A leader in strict mode whose only synchronous standby does not answer. */
function strictLeader(clusterState: string, unarchived: number): Scene {
  const s = new Scene().primary().config({ synchronous_mode: true, synchronous_mode_strict: true })
  s.keys.set('sync', printJson({ leader: 'a', sync_standby: 'b' }))
  Object.assign(s.ha.recovery, { countUnarchived: async () => unarchived })
  return s.stopped(clusterState)
}

test('a crashed leader without an archive backlog starts read-only if its synchronous standby does not answer', async () => {
  const expected = ['single user recovery', 'start following nobody as replica']
  assert.deepEqual(await steps(strictLeader('in production', 1)), expected)
})

test('a crashed leader with an archive backlog starts as a primary, although its synchronous standby does not answer', async () => {
  assert.deepEqual(await steps(strictLeader('in production', 2)), ['start as primary'])
})

test('a leader that was shut down cleanly starts as a primary, although its synchronous standby does not answer', async () => {
  assert.deepEqual(await steps(strictLeader('shut down', 0)), ['start as primary'])
})

test('after a reboot a crashed primary archives its WAL backlog before the crash recovery only if another member has the lock', async () => {
  const rebooted = (leader: string | null): Scene => new Scene().leader(leader).stopped('in production')
  assert.deepEqual(await steps(rebooted('a')), ['single user recovery'])
  assert.deepEqual(await steps(rebooted(null)), ['single user recovery'])
  assert.deepEqual(await steps(rebooted('b')), ['archive backlog', 'single user recovery'])
})
