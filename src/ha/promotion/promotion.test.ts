import assert from 'node:assert/strict'
import { test } from 'node:test'
import { timeline } from '../../cluster/wal/timeline.ts'
import { Scene } from '../testing/scene.ts'

/** The timeline numbers that were reserved in the DCS. */
function reservations(s: Scene): number[] {
  const { dcs } = s.ha
  const write = dcs.writeStatus.bind(dcs)
  const taken: number[] = []
  Object.assign(dcs, {
    writeStatus: async (...[status, budget]: Parameters<typeof write>) => {
      if (status.timeline !== undefined && status.timeline !== taken.at(-1)) taken.push(status.timeline)
      s.keys.set('status', JSON.stringify({ optime: status.lastLsn, timeline: status.timeline }))
      return write(status, budget)
    },
  })
  return taken
}

test('a promotion that the pre_promote script rejects reserves no timeline number', async () => {
  const s = new Scene().leader(null)
  s.server.prePromoteScript = 'fails'
  const taken = reservations(s)
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  assert.equal((await s.cycle()).rule, 'pre-promote-failed')
  assert.deepEqual(taken, [])
  assert.ok(!s.did('promote'))
})

test('the pre_promote script runs once, and if it succeeds the next cycle promotes the server', async () => {
  const s = new Scene().leader(null)
  s.server.prePromoteScript = 'passes'
  const taken = reservations(s)
  await s.cycle()
  assert.ok(s.did('pre_promote') && !s.did('promote'))
  assert.equal((await s.cycle()).rule, 'promote-with-lock')
  assert.ok(s.did('promote'))
  assert.equal(s.calls.filter((call) => call === 'pre_promote').length, 1)
  assert.deepEqual(taken, [2])
})

test('the pre_promote script runs again if the member loses the lock and wins it again', async () => {
  const s = new Scene().leader(null)
  s.server.prePromoteScript = 'passes'
  await s.cycle()
  s.leader('b')
  await s.cycle()
  s.leader(null)
  await s.cycle()
  assert.equal(s.calls.filter((call) => call === 'pre_promote').length, 2)
})

test('a promotion that is postponed because the sync key cannot be written reserves one timeline, however often it is tried', async () => {
  const s = new Scene().config({ synchronous_mode: true }).leader(null)
  s.keys.set('sync', '{"leader":"b","sync_standby":"a"}')
  const taken = reservations(s)
  Object.assign(s.ha.dcs, { writeSync: async () => ({ kind: 'refused', reason: 'somebody else wrote it' }) })
  for (let i = 0; i < 3; i++) assert.match((await s.cycle()).rule, /^promotion-postponed-sync$/)
  assert.deepEqual(taken, [2])
})

const UNKNOWN = async () => ({ kind: 'unknown', reason: 'timed out' })
const NOT_PROMOTED: Readonly<Record<string, (s: Scene) => unknown>> = {
  'its timeline cannot be reserved': (s) => Object.assign(s.ha.dcs, { writeStatus: UNKNOWN }),
  'the sync key cannot be written': (s) => {
    s.config({ synchronous_mode: true }).keys.set('sync', '{"leader":"b","sync_standby":"a"}')
    Object.assign(s.ha.dcs, { writeSync: async () => ({ kind: 'refused', reason: 'another member wrote it' }) })
  },
  'the pre_promote script fails': (s) => Object.assign(s.server, { prePromoteScript: 'fails' }),
}

for (const [because, arrange] of Object.entries(NOT_PROMOTED)) {
  test(`the fence is off for a standby that has lost the lock without being promoted, because ${because}`, async () => {
    const s = new Scene().leader(null)
    arrange(s)
    await s.cycle()
    await s.cycle()
    s.leader('b')
    await s.cycle()
    assert.ok(!s.did('promote'))
    assert.equal(s.ha.fence.isRunning, false)
  })
}

test('the fence is on for the promotion that follows a pre_promote script', async () => {
  const s = new Scene().leader(null)
  s.server.prePromoteScript = 'passes'
  await s.cycle()
  await s.cycle()
  assert.ok(s.did('promote'))
  assert.equal(s.ha.fence.isRunning, true)
})

const FAILED_REQUESTS: readonly (readonly [string, Partial<Scene['server']>, isFenced: boolean])[] = [
  ['is off if the promotion request never reached PostgreSQL', {}, false],
  ['stays on if PostgreSQL got the promotion request', { role: 'promoted' }, true],
  ['stays on if PostgreSQL does not show that it is still a standby', { reachable: false }, true],
]

for (const [title, after, isFenced] of FAILED_REQUESTS) {
  test(`after a failed promotion the fence ${title}`, async () => {
    const s = new Scene().leader(null)
    s.ha.lifecycle.promote = async () => {
      Object.assign(s.server, after)
      return 'failed'
    }
    assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
    assert.equal(s.ha.memory.promotion.failed, true)
    assert.equal(s.ha.fence.isRunning, isFenced)
  })
}

test('a synchronous standby whose promotion fails again and again passes the lock on', async () => {
  const s = new Scene().config({ synchronous_mode: true, primary_start_timeout: 30 }).leader(null).peer('c')
  s.keys.set('sync', '{"leader":"b","sync_standby":"a,c"}')
  s.caughtUp = ['b', 'c']
  s.ha.lifecycle.promote = async () => 'failed'
  const rules: string[] = []
  for (let i = 0; i < 5; i++, s.nowMs += 10_000) rules.push((await s.cycle()).rule)
  assert.deepEqual(rules.slice(-2), ['promote-with-lock', 'stopped-idle-primary'])
})

for (const [order, request] of Object.entries({
  failover: { member: 'a' },
  switchover: { leader: 'b', member: 'a' },
})) {
  test(`if a ${order} in a pause is postponed because the candidate's server has not yet applied its new synchronous_standby_names, the candidate is promoted in the next cycle`, async () => {
    const s = new Scene().config({ pause: true, synchronous_mode: true, synchronous_mode_strict: true })
    s.leader(null).request(request).keys.set('sync', '{"leader":"b","sync_standby":"a"}')
    const observe = s.ha.sql.observe.bind(s.ha.sql)
    s.ha.sql.observe = async (signal) => {
      const seen = await observe(signal)
      if (seen.kind !== 'observed') return seen
      return { ...seen, observation: { ...seen.observation, syncDoubt: 'reload pending' } }
    }
    assert.equal((await s.cycle()).rule, 'promotion-postponed-standbys')
    s.ha.sql.observe = observe
    assert.equal((await s.cycle()).rule, 'promote-with-lock')
    assert.ok(s.did('promote'))
  })
}

for (const [script, rule] of [
  ['passes', 'promote-with-lock'],
  ['fails', 'paused-lock-removed-not-primary'],
] as const) {
  test(`a manual failover in a pause promotes the candidate only if the pre_promote script succeeds (here it ${script})`, async () => {
    const s = new Scene().config({ pause: true }).leader(null).request({ member: 'a' })
    s.server.prePromoteScript = script
    await s.cycle()
    assert.equal((await s.cycle()).rule, rule)
  })
}

test('after a manual failover in a pause, a server that the DBA makes a standby again releases the lock and is not promoted a second time', async () => {
  const s = new Scene().config({ pause: true }).leader(null).request({ member: 'a' })
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  s.server.role = 'replica'
  assert.equal((await s.cycle()).rule, 'paused-lock-removed-not-primary')
})

test('a promotion skips a timeline that only a stopped member knows of, even if this agent has no sign of a restored DCS', async () => {
  const s = new Scene().leader('b').member('c')
  await s.cycle()
  const { memory } = s.ha
  memory.store = { ...memory.store, trust: { ...memory.store.trust, isConfirmed: true } }
  s.leader(null).peers.set('c', { kind: 'unreachable', name: 'c', stopped: true, heardTimeline: timeline(2) })
  const taken = reservations(s)
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  assert.deepEqual(taken, [3])
})

test('an absurd timeline in the answer of a member is ignored, and does not hide one that this agent has seen reserved', async () => {
  const s = new Scene().leader('b').member('c')
  await s.cycle()
  const { memory } = s.ha
  memory.store = { ...memory.store, trust: { ...memory.store.trust, isConfirmed: true, timeline: 4 } }
  s.leader(null).peers.set('c', { kind: 'unreachable', name: 'c', stopped: true, heardTimeline: timeline(0xffffffff) })
  const taken = reservations(s)
  await s.cycle()
  assert.deepEqual(taken, [5])
})
