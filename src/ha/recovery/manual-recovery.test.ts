import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { Scene } from '../testing/scene.ts'

function restoring(leader: string | null, pause: boolean): Scene {
  const s = new Scene().leader(leader).config({ pause })
  s.server.difference = 'restart'
  Object.assign(s.ha.configuration, { isInManualRecovery: async () => true })
  return s
}

const changes = (s: Scene): readonly string[] => s.calls.filter((call) => /follow|promote|^rewind|^stop/.test(call))

test('the agent leaves a server that the DBA is restoring by hand untouched in a pause, and does not promote it when the pause ends', async () => {
  for (const s of [restoring('b', true), restoring(null, true), restoring(null, false)]) {
    Object.assign(s.ha.slots, { sync: () => assert.fail('its slots are changed') })
    assert.equal((await s.cycle()).rule, 'no-action')
    assert.deepEqual(changes(s), [])
  }
})

test('outside a pause, a server that the DBA is restoring by hand is made a standby of the current leader, so that it cannot become a second primary', async () => {
  const s = restoring('b', false)
  await s.cycle()
  assert.match(changes(s).join(), /follow/)
})

function diverged(): Scene {
  const s = new Scene().leader('b').member('b', { role: 'primary', timeline: 2 }).config({ pause: true })
  const history = [{ timeline: timeline(1), switchpoint: lsn(900), reason: 'before 2030-01-01' }]
  s.server.rewindSource = { kind: 'primary', timeline: timeline(2), lsn: lsn(5000), history }
  return s
}

test('a diverged standby is only reported in a pause, and rewound afterwards', async () => {
  const s = diverged()
  for (let i = 0; i < 3; i++) await s.cycle()
  assert.deepEqual(changes(s), [])
  assert.match(s.ha.problems.list[0]?.text ?? '', /not in the leader's history.*when the pause ends/)
  s.config({})
  for (let i = 0; i < 2; i++) await s.cycle()
  assert.ok(s.did('rewind'))
})

test('a standby that the DBA stops in a pause stays stopped, even if the agent has yet to check whether it has diverged from the leader', async () => {
  const s = new Scene().leader(null).config({ pause: true })
  s.ha.memory.divergence = { ...s.ha.memory.divergence, isComparisonPending: true }
  s.stopped('shut down in recovery').ha.postgres.setRole('replica')
  assert.equal((await s.cycle()).rule, 'paused-not-running')
})

test('no standby is restarted in a pause to copy a logical slot', async () => {
  for (const pause of [true, false]) {
    const s = new Scene().leader('b').config({ pause })
    Object.assign(s.ha.slots, { sync: async () => ['cdc'] })
    assert.equal((await s.cycle()).rule, pause ? 'following-leader' : 'copying-slots')
  }
})

test('the member key shows promoted_in_pause after a manual failover in a pause, but not after the resume or in the next pause', async () => {
  const s = new Scene().leader(null).config({ pause: true })
  s.keys.set('failover', '{"member":"a"}')
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  const said: boolean[] = []
  for (const pause of [true, false, true]) {
    await s.config({ pause }).cycle()
    said.push(String(s.keys.get('members/a')).includes('promoted_in_pause'))
  }
  assert.deepEqual(said, [true, false, false])
})

test('after a manual failover in a pause, a running standby that has diverged is rewound, but a stopped one stays stopped', async () => {
  const requested = (): Scene => diverged().member('b', { timeline: 2, promoted_in_pause: true })
  const [running, stopped] = [requested(), requested()]
  stopped.stopped('shut down in recovery').ha.postgres.setRole('replica')
  for (let i = 0; i < 3; i++) for (const s of [running, stopped]) await s.cycle()
  assert.match(changes(running).join(), /rewind.*follow/)
  assert.deepEqual(changes(stopped), [])
})

test('the winner of an election delays its promotion, by at most 5 s, while another member still reports a restore by hand', async () => {
  const restoring = { problems: [{ code: 'manual_recovery', text: 'it recovers' }] }
  for (const [takesMs, waitedMs] of [
    [1000, 1000],
    [Infinity, 5000],
  ] as const) {
    const s = new Scene().leader(null).member('b', restoring)
    const since = s.nowMs
    const { clock, lifecycle } = s.ha
    const sleep = clock.sleep.bind(clock)
    clock.sleep = async (ms, signal) => {
      await sleep(ms, signal)
      if (s.nowMs - since >= takesMs) s.member('b')
    }
    const promotedAfter: number[] = []
    lifecycle.promote = async () => {
      promotedAfter.push(s.nowMs - since)
      return 'promoted'
    }
    assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
    assert.deepEqual(promotedAfter, [waitedMs])
  }
})

test('in a paused standby cluster without a leader, a server whose rewind has just ended is started and follows the remote primary', async () => {
  const s = new Scene().leader(null).config({ pause: true, standby_cluster: { host: 'far' } })
  s.stopped('in archive recovery').remembers('divergence', { lastRepair: 'rewound' })
  assert.equal((await s.cycle()).rule, 'follow-remote-unhealthy')
  assert.deepEqual(changes(s), ['start following remote as replica'])
})

test('if the DBA replaces the primary with a restore between two cycles of a pause, the agent treats that server as a replica and releases the lock', async () => {
  const s = restoring(null, true).primary().remembers('lease', { isSelfAcquired: true })
  s.server.reachable = false
  assert.equal((await s.cycle()).rule, 'paused-lock-removed-not-primary')
  assert.deepEqual([s.server.role, s.did('names'), s.did('checkpoint')], ['replica', false, false])
})

test('a restore by hand on the last leader delays the election only if the agent of that member is gone, and never delays a manual failover', async () => {
  const decides = async (hasAgent: boolean, isOrdered: boolean): Promise<string> => {
    const s = new Scene().leader('b').member('b', { role: 'primary', pause: true })
    await s.cycle()
    s.leader(null).peers.set('b', { kind: 'unreachable', name: 'b', ...(hasAgent ? { unproven: true } : {}) })
    Object.assign(s.ha.recovery, { roleAfterPause: async () => 'restoring' })
    if (isOrdered) s.keys.set('failover', '{"member":"a"}')
    return (await s.cycle()).rule
  }
  assert.equal(await decides(false, false), 'follow-not-healthiest')
  assert.equal(await decides(true, false), 'promote-by-acquiring')
  assert.equal(await decides(false, true), 'promote-by-acquiring')
})
