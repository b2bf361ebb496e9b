import assert from 'node:assert/strict'
import { test } from 'node:test'
import { longAction } from '../cluster/reports/long-action.ts'
import type { JsonObject } from '../cluster/text/json.ts'
import { memberData } from './member-key.ts'
import { forgetFirstCheckpoint } from './promotion/first-checkpoint.ts'
import { Scene } from './testing/scene.ts'

const never = new AbortController().signal

test('the key of a replica has the expected fields, in their order', async () => {
  const s = new Scene().leader('b')
  s.tags = { nosync: true, region: 'north' }
  await s.cycle()
  assert.equal(
    JSON.stringify(await memberData(s.ha, never)),
    '{"conn_url":"postgres://a:5432/postgres","api_url":"http://a:8008/patroni","state":"running","role":"replica",' +
      '"version":"5.0.0","tags":{"nosync":true,"region":"north"},"xlog_location":1000,"replay_lsn":1000,' +
      '"receive_lsn":1000,"replication_state":"streaming","timeline":1}',
  )
})

test('the key of a primary has its position and timeline, and says that its first checkpoint is pending', async () => {
  const s = new Scene().primary()
  const data = await memberData(s.ha, never)
  assert.deepEqual(Object.keys(data), 'conn_url,api_url,state,role,version,routers,xlog_location,timeline'.split(','))
  forgetFirstCheckpoint(s.ha)
  assert.equal((await memberData(s.ha, never))['checkpoint_after_promote'], false)
  s.nowMs += 30_000
  assert.equal('checkpoint_after_promote' in (await memberData(s.ha, never)), false, 'only a leader says so')
})

test('the member key shows a pending restart, a scheduled restart and a pause', async () => {
  const s = new Scene().leader('b').config({ pause: true })
  await s.cycle()
  const reason = { max_connections: { old_value: '100', new_value: '101' } }
  Object.assign(s.ha.configuration, { pendingRestart: reason })
  s.ha.memory.scheduledRestart = {
    at: '2026-01-02T13:00:00+00:00',
    request: { restart_pending: true },
    role: null,
    postgresVersion: null,
    restartPending: true,
    timeoutMs: null,
    postmasterStartTime: '2026-01-02 11:00:00+00',
  }
  const data = await memberData(s.ha, never)
  const told: JsonObject = {
    pending_restart: true,
    pending_restart_reason: reason,
    scheduled_restart: {
      restart_pending: true,
      schedule: '2026-01-02T13:00:00+00:00',
      postmaster_start_time: '2026-01-02 11:00:00+00',
    },
    pause: true,
  }
  for (const [key, value] of Object.entries(told)) assert.deepEqual(data[key], value, key)
})

test('the member key has no WAL position while the server is stopped, is restarting or does not answer, but has one during a promotion', async () => {
  const positions = async (s: Scene): Promise<boolean> => 'xlog_location' in (await memberData(s.ha, never))
  assert.ok(await positions(new Scene().leader('b')))
  const mute = new Scene().leader('b')
  mute.server.reachable = false
  assert.ok(!(await positions(mute)))
  const stopped = new Scene().leader('b')
  stopped.server.state = 'stopped'
  assert.ok(!(await positions(stopped)))
  const busy = new Scene().leader('b')
  busy.ha.actions.begin(longAction('restart'), () => new Promise(() => {}))
  assert.ok(!(await positions(busy)))
  const promoting = new Scene().leader('b')
  promoting.ha.actions.begin(longAction('promote'), () => new Promise(() => {}))
  assert.ok(await positions(promoting))
})

test('during a promotion the member key still shows the old timeline, but the agent does not cache it, because the new timeline may have begun (seed 22057871)', async () => {
  const s = new Scene().leader('b')
  await s.cycle()
  assert.equal(s.ha.memory.position.timeline, 1)
  Object.assign(s.server, { role: 'promoted', streams: false })
  assert.equal((await memberData(s.ha, never))['timeline'], 1)
  assert.equal(s.ha.memory.position.timeline, null, 'nobody gets its vote as one of timeline 1')
  Object.assign(s.server, { role: 'replica', timeline: 2 })
  assert.equal((await memberData(s.ha, never))['timeline'], 2)
  assert.equal(s.ha.memory.position.timeline, 2)
})

test('a replica that does not stream publishes the timeline that its server reports, not the cached one or that of the leader (seed 24001043)', async () => {
  const s = new Scene().leader('b').member('b', { timeline: 1 })
  await s.cycle()
  assert.equal(s.ha.memory.position.timeline, 1)
  Object.assign(s.server, { streams: false, timeline: 2 })
  assert.equal((await memberData(s.ha, never))['timeline'], 2)
  assert.equal(s.ha.memory.position.timeline, 2)
})

test('a problem is published until it is fixed', async () => {
  const s = new Scene().leader('b')
  s.problems.report('cannot_copy', { case: 'failed', error: 'no space left', oldData: null })
  const text = "no copy of the cluster's data could be made: no space left"
  const data = await memberData(s.ha, never)
  assert.deepEqual(data['problems'], [{ code: 'cannot_copy', text, reasons: [] }])
  s.problems.report('cannot_copy', null)
  assert.equal('problems' in (await memberData(s.ha, never)), false)
})
