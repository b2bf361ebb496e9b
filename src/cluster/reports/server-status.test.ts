import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { InstanceState } from '../instance.ts'
import type { Instant } from '../time.ts'
import { ServerStatus } from './server-status.ts'

class Server extends ServerStatus {
  alive = false
  isAlive(): boolean {
    return this.alive
  }
}

function server(...states: InstanceState[]): Server {
  const made = new Server(() => 0 as Instant)
  for (const state of states) made.setState(state)
  return made
}

for (const [before, next, after] of [
  ['starting', 'start failed', 'start failed'],
  ['stopped', 'start failed', 'stopped'],
  ['restarting', 'restart failed', 'restart failed'],
  ['stopping', 'restart failed', 'stopping'],
  ['running', 'crashed', 'crashed'],
  ['stopped', 'crashed', 'stopped'],
] as const)
  test(`a server in the state "${before}" that is asked to enter "${next}" ends in "${after}"`, () => {
    assert.equal(server(before, next).state, after)
  })

test('a server that this agent neither started nor stopped takes its state from whether its postmaster runs', () => {
  const found = server('running')
  found.syncStateWithProcess('stopped')
  assert.equal(found.state, 'stopped')
  found.alive = true
  found.syncStateWithProcess('crashed')
  assert.equal(found.state, 'running')
})

test('setting the same state or role again does not call the listener or reset stateSince', () => {
  let now = 0
  let told = 0
  const one = new Server(
    () => now as Instant,
    () => told++,
  )
  now = 5
  one.setState('running')
  one.setRole('replica')
  now = 9
  one.setState('running')
  one.setRole('replica')
  assert.deepEqual([told, one.stateSince], [2, 5])
})
