import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { clusterStateOf } from '../state.ts'
import { factsOf, leader, replica, type Scene } from '../testing/scenes.ts'

const UPDATE = { pending_restart_reason: { server_version: { old_value: '15.18', new_value: '15.20' } } }
const pending = (scene: Scene) =>
  clusterStateOf(factsOf(scene)).problems.find(({ reason }) => reason === 'restart_pending')

test('another installed version is a warning on a standby, and a note on the primary, as is a changed parameter', () => {
  const standby = pending({ members: { n3: replica(UPDATE) } })
  assert.deepEqual([standby?.severity, standby?.command], ['warning', 'matriarchctl restart orders --rolling'])
  assert.match(standby?.text ?? '', /15.18 -> 15.20; until then it may be unable to reconnect/)
  assert.equal(pending({ members: { n1: leader(UPDATE) } })?.severity, 'note')
  assert.equal(pending({ members: { n3: replica({ pending_restart_reason: { port: {} } }) } })?.severity, 'note')
})

test('where a rolling restart would wait or refuse, the advice restarts that standby alone', () => {
  for (const scene of [
    { members: { n3: replica({ ...UPDATE, replication_state: null }) } },
    { members: { n3: replica(UPDATE) }, config: { pause: true } },
  ])
    assert.equal(pending(scene)?.command, 'matriarchctl restart orders n3 --pending')
})

test('the forecast for the loss of the leader is unknown if commits would need a standby that may be unable to reconnect', () => {
  const forecasts = (n3: JsonObject, config: JsonObject) =>
    clusterStateOf(factsOf({ members: { n3 }, config })).forecasts ?? []
  const writes = (n3: JsonObject, config: JsonObject) => forecasts(n3, config).map((one) => one.writes)
  const config = { synchronous_mode: true }
  assert.deepEqual(writes(replica(), config), ['continue', 'continue', 'continue'])
  assert.deepEqual(writes(replica(UPDATE), config), ['unknown', 'continue', 'continue'])
  assert.match(forecasts(replica(UPDATE), config)[0]?.because ?? '', /^n3 runs another PostgreSQL version/)
  assert.deepEqual(writes(replica(UPDATE), {}), ['continue', 'continue', 'continue'])
})
