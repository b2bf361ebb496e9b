import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type HistoryRecord, printHistory } from '../cluster/keys/history.ts'
import { longAction } from '../cluster/reports/long-action.ts'
import { printJson } from '../cluster/text/json.ts'
import { lsn } from '../cluster/wal/lsn.ts'
import { timeline } from '../cluster/wal/timeline.ts'
import { receiveFailsafe } from './lease/failsafe.ts'
import { forgetFirstCheckpoint } from './promotion/first-checkpoint.ts'
import { Scene } from './testing/scene.ts'

const PRIMARY = { name: 'b', conn_url: 'postgres://b:5432/postgres', api_url: 'http://b:8008/patroni' }

test('a replica that has given failsafe consent to a primary follows it for one ttl, although the lock is free', async () => {
  const s = new Scene().config({ failsafe_mode: true }).leader('b')
  await s.cycle()
  assert.deepEqual(receiveFailsafe(s.ha, PRIMARY), { status: 200, body: 'Accepted', lsn: 1000 })
  s.leader(null)
  assert.equal((await s.cycle()).rule, 'following-leader')
  s.nowMs += 31_000
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('a failsafe consent ends before ttl only when the primary that asked for it publishes that the same DCS outage is over', async () => {
  const ruleAfter = async (outages: readonly (number | undefined)[], member: string, ended: number) => {
    const s = new Scene().config({ failsafe_mode: true }).leader('b')
    await s.cycle()
    for (const outage of outages) receiveFailsafe(s.ha, { ...PRIMARY, ...(outage && { outage }) })
    s.leader(null).member(member, { ended_outage: ended })
    return (await s.cycle()).rule
  }
  assert.equal(await ruleAfter([7, 7], 'b', 7), 'promote-by-acquiring')
  assert.equal(await ruleAfter([8], 'b', 7), 'following-leader')
  assert.equal(await ruleAfter([7], 'c', 7), 'following-leader')
  assert.equal(await ruleAfter([undefined], 'b', 7), 'following-leader')
  assert.equal(await ruleAfter([8, 7], 'b', 7), 'following-leader', 'a delayed request of the earlier outage')
  assert.equal(await ruleAfter([8, 7, 7], 'b', 7), 'following-leader', 'two of them')
})

test('a primary publishes that a DCS outage is over once it has renewed its lock, and gives the next outage a new number', async () => {
  const s = new Scene().config({ failsafe_mode: true }).primary()
  s.keys.set('failsafe', printJson({ a: 'http://a:8008/patroni', b: 'http://b:8008/patroni' }))
  const asked: unknown[] = []
  const askFailsafe = async (members: readonly { name: string }[], body: { outage?: number }) => {
    asked.push(body.outage)
    return members.map(({ name }) => ({ name, accepted: true, lsn: null }))
  }
  Object.assign(s.ha.peers, { askFailsafe })
  const endedAfter = async (renew: 'done' | 'unknown'): Promise<unknown> => {
    s.answers.renew = renew
    assert.equal((await s.cycle()).rule, renew === 'done' ? 'leader-with-lock' : 'failsafe-primary')
    return JSON.parse(s.keys.get('members/a') ?? '').ended_outage
  }
  for (const renew of ['done', 'unknown', 'unknown'] as const) assert.equal(await endedAfter(renew), undefined)
  const first = await endedAfter('done')
  assert.equal(typeof first, 'number')
  assert.deepEqual(asked, [first, first])
  assert.equal(await endedAfter('unknown'), first)
  assert.notEqual(asked[2], first)
})

test('a member refuses a failsafe request if it is a primary itself, if failsafe mode is off, or if the request lacks the addresses of its sender', async () => {
  const off = new Scene().leader('b')
  await off.cycle()
  assert.deepEqual(receiveFailsafe(off.ha, PRIMARY), { status: 502, body: 'Failsafe mode is disabled', lsn: null })
  const primary = new Scene().config({ failsafe_mode: true }).primary()
  await primary.cycle()
  assert.equal(receiveFailsafe(primary.ha, PRIMARY).status, 500)
  const replica = new Scene().config({ failsafe_mode: true }).leader('b')
  await replica.cycle()
  assert.equal(receiveFailsafe(replica.ha, { name: 'b' }).status, 400)
})

test("a primary's lease ends at once when the DCS shows another member as the owner of the lock", async () => {
  const s = new Scene().primary()
  await s.cycle()
  s.leader('b')
  await s.cycle()
  assert.ok(s.ha.memory.lease.until <= s.nowMs)
})

test('a leader writes its member key, the initialize key and the config key again if they are missing', async () => {
  const s = new Scene().primary()
  for (const key of ['members/a', 'initialize', 'config']) s.keys.delete(key)
  await s.cycle()
  assert.ok(s.keys.has('members/a'))
  assert.ok(s.did('initialize 7000000000000000001'))
  assert.ok(s.did('config'))
})

test('a member that adopts a running primary writes the config key in the same cycle in which it first takes the lock', async () => {
  const s = new Scene().primary().leader(null)
  for (const key of ['initialize', 'config']) s.keys.delete(key)
  assert.equal((await s.cycle()).rule, 'acquired-lock')
  assert.ok(s.did('config'))
})

test('a pause disables the fence of a primary, and the agent treats only the first cycle after the pause as the one that resumes the cluster', async () => {
  const s = new Scene().primary()
  await s.cycle()
  s.config({ pause: true })
  const result = await s.cycle()
  assert.ok(s.did('fence off'))
  assert.equal(result.text, 'PAUSE: no action. I am (a), the leader with the lock')
  s.remembers('divergence', { isComparisonPending: true })
  s.config({})
  await s.cycle()
  assert.equal(s.ha.memory.store.isResumed, false)
})

/** Runs a cycle while a long action is under way. */
async function during(
  action: 'restart' | 'start-primary' | 'reinitialize',
  scene: (s: Scene) => void,
): Promise<{ readonly s: Scene; readonly text: string }> {
  const s = new Scene().primary()
  scene(s)
  s.ha.actions.begin(
    longAction(action),
    (signal) => new Promise((end) => signal.addEventListener('abort', () => end(undefined))),
  )
  const { text } = await s.cycle()
  return { s, text }
}

test('when a crashed primary is started again, its fence is armed as soon as the postmaster exists, and not only in the next cycle', async () => {
  const s = new Scene().primary().stopped('in production')
  // Before the process exists, the fence has nothing to guard.
  Object.assign(s.ha.fence, { activate: async () => s.calls.push(s.server.alive ? 'guarded' : 'nothing to guard') > 0 })
  await s.cycle()
  assert.ok(s.did('start as primary') && s.did('guarded'), s.calls.join())
})

test('a leader keeps its lock during a long action', async () => {
  const { s, text } = await during('restart', () => {})
  assert.equal(text, 'updated leader lock during restart')
  assert.ok(s.did('renew') && !s.did('status'))
})

test('a primary that loses the lock during a long action is stopped, and the action that would start it is cancelled', async () => {
  const { s, text } = await during('start-primary', (scene) => {
    scene.answers.renew = 'refused'
  })
  assert.equal(text, 'lost leader lock during starting primary after failure')
  assert.ok(s.said("The leader lock was lost during 'starting primary after failure'"))
  assert.ok(s.did('cancel start') && s.did('stop immediate'))
})

test('a replica that is being reinitialized is not stopped for lacking the lock', async () => {
  const { s, text } = await during('reinitialize', (scene) => {
    scene.leader('b')
    Object.assign(scene.server, { role: 'replica', inRecovery: true })
  })
  assert.equal(text, 'reinitialize in progress')
  assert.ok(!s.did('stop'))
})

test('a member that loses the lock while its pre_promote script runs is not promoted', async () => {
  const s = new Scene().leader(null)
  s.server.prePromoteScript = 'passes'
  let release = (): void => {}
  Object.assign(s.ha.lifecycle, { prePromote: () => new Promise((end) => (release = () => end(true))) })
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  s.keys.set('leader', 'b')
  assert.equal((await s.cycle()).text, 'lost leader before promote')
  release()
  await s.cycle()
  assert.ok(!s.did('promote'))
})

test('in a pause the agent accepts the state of a server that was started or stopped by hand', async () => {
  const s = new Scene().config({ pause: true }).leader('b')
  s.server.state = 'stopped'
  await s.cycle()
  assert.equal(s.server.state, 'running')
  s.server.alive = false
  await s.cycle()
  assert.equal(s.server.state, 'stopped')
})

test('a single-user crash recovery is run only once, even if the starts of the server that follow it keep failing', async () => {
  const s = new Scene().leader('b').stopped('in production')
  Object.assign(s.server, { inRecovery: false, recoverySignal: false })
  Object.assign(s.ha.lifecycle, { follow: async () => 'failed' })
  const rules: string[] = []
  for (let i = 0; i < 5; i++) rules.push((await s.cycle()).rule)
  assert.equal(rules.filter((rule) => rule === 'single-user-recovery').length, 1)
  assert.ok(rules.includes('start-secondary'))
})

test('the first successful cycle runs the on_start callback for a server that was already running', async () => {
  const s = new Scene().leader('b')
  s.server.callbackAttempted = false
  await s.cycle()
  assert.ok(s.did('on_start replica'))
})

test('a replica copies the logical slots that it lacks from the primary', async () => {
  const s = new Scene().leader('b')
  Object.assign(s.ha.slots, { sync: async () => ['x', 'y'] })
  assert.equal((await s.cycle()).text, "Copying logical slots ['x', 'y'] from the primary")
})

test('a scheduled restart that is due waits until a DCS outage is over', async () => {
  const s = new Scene().config({ failsafe_mode: true }).primary().peer('b').peer('c')
  s.keys.set('failsafe', printJson({ a: 'http://a:8008/patroni', b: 'http://b:8008/patroni' }))
  s.ha.memory.scheduledRestart = {
    at: '2026-01-02T12:00:00+00:00',
    request: {},
    role: null,
    postgresVersion: null,
    restartPending: false,
    timeoutMs: null,
    postmasterStartTime: null,
  }
  s.answers.renew = 'unknown'
  assert.equal((await s.cycle()).rule, 'failsafe-primary')
  assert.ok(!s.did('restart'))
  s.answers.renew = 'done'
  assert.equal((await s.cycle()).text, 'restart initiated')
})

test('an unexpected exception ends the cycle and is reported as a bug, and the next cycle runs normally', async () => {
  const s = new Scene().leader('b')
  const { slots } = s.ha
  const sync = slots.sync.bind(slots)
  Object.assign(slots, {
    sync: async () => {
      throw new Error('a surprise')
    },
  })
  assert.equal((await s.cycle()).text, 'Unexpected exception raised, please report it as a BUG')
  assert.ok(s.said('ERROR Unexpected exception: Error: a surprise'))
  assert.match(s.keys.get('members/a') ?? '', /"xlog_location":1000/, 'the others still see this member')
  Object.assign(slots, { sync })
  assert.equal((await s.cycle()).rule, 'following-leader')
})

test('after a successful cycle the member key shows the current WAL position', async () => {
  const s = new Scene().leader('b')
  s.server.lsn = 4711
  await s.cycle()
  assert.match(s.keys.get('members/a') ?? '', /"xlog_location":4711/)
})

test('a primary forgets the timeline that it had as a replica, even during a DCS outage', async () => {
  const s = new Scene().primary()
  s.remembers('position', { timeline: timeline(2) })
  s.server.timeline = 3
  s.answers.load = 'unknown'
  await s.cycle()
  assert.notEqual(s.ha.memory.position.timeline, 2)
})

test('after a promotion the primary runs a checkpoint, and its member key shows checkpoint_after_promote: false until that has ended', async () => {
  const s = new Scene().primary()
  forgetFirstCheckpoint(s.ha)
  s.server.timeline = 2
  Object.assign(s.ha.dataDirectory, {
    controlData: async () => ({ checkpointTimeline: 1, clusterState: 'in production' }),
  })
  await s.cycle()
  assert.ok(s.did('checkpoint'))
  assert.match(s.keys.get('members/a') ?? '', /"checkpoint_after_promote":false/)
  await s.cycle()
  assert.doesNotMatch(s.keys.get('members/a') ?? '', /checkpoint_after_promote/)
})

test('the cycle that begins a promotion does not wait for the promotion to end', async () => {
  const s = new Scene().leader(null)
  Object.assign(s.ha.lifecycle, { promote: () => new Promise(() => {}) })
  const before = s.nowMs
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  assert.equal(s.nowMs, before)
})

test('if the DCS has not been read for ttl, a member counts the time for which the lock has been free, and its waits for other candidates, from zero again', async () => {
  const s = new Scene().leader(null)
  s.tags = { nofailover: true }
  await s.cycle()
  const { since } = s.ha.memory.freeLock
  s.nowMs += 20_000
  await s.cycle()
  assert.equal(s.ha.memory.freeLock.since, since)
  s.remembers('freeLock', { aheadSeenAt: since, startSeenAt: since, outdatedSeenAt: since })
  s.nowMs += 30_000
  const back = s.nowMs
  await s.cycle()
  const { freeLock } = s.ha.memory
  assert.equal(freeLock.since, back)
  assert.deepEqual([freeLock.aheadSeenAt, freeLock.startSeenAt, freeLock.outdatedSeenAt], [null, null, null])
})

test('the lock holder of a standby cluster follows the remote primary, and is demoted first if it is a primary', async () => {
  const settled = new Scene().config({ standby_cluster: { host: 'far' } }).leader(null)
  assert.equal((await settled.cycle()).rule, 'standby-leader-by-acquiring')
  assert.ok(!settled.did('promote'))
  const primary = new Scene().primary().config({ standby_cluster: { host: 'far' } })
  assert.equal((await primary.cycle()).text, 'cannot be a real primary in standby cluster')
  assert.ok(primary.said('Demoting self (demote-cluster)'))
})

test("the history key gets the time of the timeline switch and this primary's name, and is cut to max_timelines_history", async () => {
  const s = new Scene().primary().config({ max_timelines_history: 2 })
  s.server.timeline = 4
  s.keys.set('history', printJson([[1, 100, 'first', '2026-01-01T00:00:00+00:00', 'c']]))
  const switches = [1, 2, 3].map((on) => ({ timeline: on, switchpoint: lsn(on * 100), reason: 'no recovery target' }))
  let written: readonly unknown[] = []
  Object.assign(s.ha.dataDirectory, {
    timelineHistory: async () => ({ switches, modifiedAt: '2026-01-02T12:00:00+00:00' }),
  })
  Object.assign(s.ha.dcs, {
    writeHistory: async (records: readonly unknown[]) => {
      written = records
      return { kind: 'done', value: undefined }
    },
  })
  await s.cycle()
  assert.deepEqual(written, [
    { timeline: 2, lsn: 200, reason: 'no recovery target', at: null, leader: null },
    { timeline: 3, lsn: 300, reason: 'no recovery target', at: '2026-01-02T12:00:00+00:00', leader: 'a' },
  ])
})

test('if a promotion skipped a timeline ID, the history key gets a record for that ID and is written only once (seed 32050548)', async () => {
  const s = new Scene().primary()
  s.server.timeline = 3
  const switches = [{ timeline: timeline(1), switchpoint: lsn(100), reason: 'no recovery target' }]
  Object.assign(s.ha.dataDirectory, {
    timelineHistory: async () => ({ switches, modifiedAt: '2026-01-02T12:00:00+00:00' }),
  })
  let writes = 0
  Object.assign(s.ha.dcs, {
    writeHistory: async (records: readonly HistoryRecord[]) => {
      writes += 1
      s.keys.set('history', printJson(printHistory(records)))
      return { kind: 'done', value: undefined }
    },
  })
  await s.cycle()
  await s.cycle()
  assert.equal(writes, 1)
  assert.equal(
    s.keys.get('history'),
    '[[1,100,"no recovery target"],[2,100,"passed over, the number may be in use elsewhere","2026-01-02T12:00:00+00:00","a"]]',
  )
})

test('a primary on the first timeline clears a history key that is left over from an earlier cluster', async () => {
  const s = new Scene().primary()
  s.keys.set('history', printJson([[1, 100, 'first', '2026-01-01T00:00:00+00:00', 'c']]))
  await s.cycle()
  // The `history` key says that the cluster is on timeline 2, but this primary on timeline 1 has the lock.
  assert.ok(s.did('history 0'))
})

test('a crashed primary fails over only to a member that answers, may be promoted and is not far behind', async () => {
  const crash = async (scene: (s: Scene) => void): Promise<Scene> => {
    const s = new Scene().primary().config({ primary_start_timeout: 0 }).stopped('in production')
    s.keys.set('status', printJson({ optime: 5_000_000 }))
    scene(s)
    await s.cycle()
    return s
  }
  const unreachable = await crash(() => {})
  assert.ok(unreachable.said('Member b is not reachable') && !unreachable.said('Primary crashed. Failing over.'))
  const unwilling = await crash((s) => s.peer('b', { lsn: lsn(5_000_000), tags: { nofailover: true } }))
  assert.ok(unwilling.said('Member b is not allowed to promote'))
  const unguarded = await crash((s) => s.peer('b', { lsn: lsn(5_000_000), watchdogFailed: true }))
  assert.ok(unguarded.said('Member b is not watchdog capable'))
  const behind = await crash((s) => s.peer('b', { lsn: lsn(1000) }))
  assert.ok(behind.said('Member b exceeds maximum replication lag'))
  const left = await crash((s) => {
    s.keys.set('history', '[[1,1000,"no recovery target specified"]]')
    s.peer('b', { lsn: lsn(4_900_000), timeline: timeline(1) })
  })
  assert.ok(left.said('Member b exceeds maximum replication lag'), 'on a timeline that the cluster has left')
  const fit = await crash((s) => s.peer('b', { lsn: lsn(4_900_000) }))
  assert.ok(fit.said('Primary crashed. Failing over.'))
  const alone = await crash((s) => {
    s.keys.delete('members/b')
    s.keys.delete('members/c')
  })
  assert.ok(alone.said('WARNING failover: candidates list is empty'))
})

test('a replica that cannot reach the DCS still reads its timeline from its server, because other members ask for it in an election', async () => {
  const s = new Scene().leader('b')
  s.answers.load = 'unknown'
  s.server.timeline = 6
  assert.equal((await s.cycle()).rule, 'store-inaccessible')
  assert.equal(s.ha.memory.position.timeline, timeline(6))
})

test('in a DCS outage a primary also needs the consent of a member that it added to the failsafe record after its last read of that record', async () => {
  const s = new Scene().config({ failsafe_mode: true }).primary()
  s.keys.set('failsafe', printJson({ a: 'http://a:8008/patroni' }))
  s.keys.delete('members/c')
  assert.equal((await s.cycle()).rule, 'leader-with-lock')
  s.answers.load = 'unknown'
  assert.equal((await s.cycle()).rule, 'demoted-store-inaccessible', 'b does not answer')

  const consenting = new Scene().config({ failsafe_mode: true }).primary().peer('b')
  consenting.keys.set('failsafe', printJson({ a: 'http://a:8008/patroni' }))
  consenting.keys.delete('members/c')
  await consenting.cycle()
  consenting.answers.load = 'unknown'
  assert.equal((await consenting.cycle()).rule, 'failsafe-primary')
})
