import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { MINIMUM_GUARDED_TIMING } from '../../cluster/settings/settings.ts'
import { type JsonObject, printJson } from '../../cluster/text/json.ts'
import { type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { Budget } from '../../ports/clock.ts'
import type { PeerAddress, PeerStatus } from '../../ports/peers.ts'
import type { ServerRole } from '../../ports/postgres-recovery.ts'
import { receiveFailsafe } from '../lease/failsafe.ts'
import { Scene } from '../testing/scene.ts'

const NEVER = new AbortController().signal

/** The member sees its leader once, and then finds the lock free. */
async function failover(s: Scene): Promise<string> {
  await s.cycle()
  return (await s.leader(null).cycle()).rule
}

test('with primary_race_backoff, a replica that was just receiving WAL does not take the free lock until no WAL has arrived for a whole loop_wait', async () => {
  const s = new Scene().config({ primary_race_backoff: 15 }).leader('b')
  assert.equal((await s.cycle()).rule, 'following-leader')
  s.leader(null)
  const waiting = await s.cycle()
  assert.equal(waiting.text, 'My (a) wal position moved since last heart beat loop, 15 seconds until leader race')
  // No further WAL has arrived, and a whole `loop_wait` has passed.
  s.nowMs += 10_500
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('a replica that keeps receiving WAL takes the free lock only once primary_race_backoff is over', async () => {
  const s = new Scene().config({ primary_race_backoff: 15 }).leader('b')
  await s.cycle()
  s.leader(null)
  await s.cycle()
  s.nowMs += 12_000
  s.server.lsn += 8
  assert.equal((await s.cycle()).rule, 'race-backoff')
  s.nowMs += 4000
  s.server.lsn += 8
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('the race backoff begins again after the lock has had an owner', async () => {
  const s = new Scene().config({ primary_race_backoff: 15 }).leader('b')
  await s.cycle()
  s.leader(null)
  await s.cycle()
  s.nowMs += 14_000
  s.leader('b')
  assert.equal((await s.cycle()).rule, 'following-leader')
  s.leader(null)
  assert.equal((await s.cycle()).rule, 'race-backoff')
})

test('for maximum_lag_on_failover, a member on a timeline that the cluster skipped is credited only with the WAL before the fork (seed 32050548)', async () => {
  const race = async (history: string, left: number): Promise<string> => {
    const s = new Scene().config({ maximum_lag_on_failover: 500 }).leader('b')
    s.server.streams = false
    s.server.lsn = 1000
    s.keys.set('status', '{"optime":1000}').set('history', history)
    const switches = [{ timeline: timeline(1), switchpoint: lsn(left), reason: 'no recovery target' }]
    Object.assign(s.ha.sql, { identifyTimeline: async () => 2 })
    Object.assign(s.ha.dataDirectory, { timelineHistory: async () => ({ switches, modifiedAt: '' }) })
    return failover(s)
  }
  assert.equal(await race('[[1,600,"why"]]', 600), 'promote-by-acquiring')
  assert.equal(await race('[[1,600,"why"],[2,600,"passed over"]]', 600), 'promote-by-acquiring')
  assert.equal(await race('[[1,400,"why"],[2,400,"passed over"]]', 400), 'follow-not-healthiest')
  assert.equal(await race('[[1,600,"why"],[2,600,"passed over"]]', 400), 'follow-not-healthiest')
})

test('with check_timeline a member does not race if its timeline is older than that of the cluster, or unknown', async () => {
  const scene = (timelineOf: number | null): Scene => {
    const s = new Scene().config({ check_timeline: true }).leader(null)
    s.keys.set('history', '[[1,500,"no recovery target specified"]]')
    s.server.streams = false
    Object.assign(s.ha.sql, { identifyTimeline: async () => timelineOf })
    return s
  }
  const behind = scene(1)
  assert.equal((await behind.cycle()).rule, 'follow-not-healthiest')
  assert.ok(behind.said('INFO My timeline 1 is behind last known cluster timeline 2'))
  const unknown = scene(null)
  assert.equal((await unknown.cycle()).rule, 'follow-not-healthiest')
  assert.ok(unknown.said('INFO This member cannot take over: check_timeline is on, and its timeline is unknown'))
  const level = scene(2)
  assert.equal((await level.cycle()).rule, 'promote-by-acquiring')
})

test('for maximum_lag_on_failover, a member on a timeline that the cluster has left is credited only with the WAL before the fork', async () => {
  const scene = (ended: number): Scene => {
    const s = new Scene().config({ maximum_lag_on_failover: 100 }).leader('b')
    s.keys.set('history', `[[1,${ended},"no recovery target specified"]]`)
    s.keys.set('status', printJson({ optime: 1050 }))
    return s
  }
  const near = scene(950)
  assert.equal(await failover(near), 'promote-by-acquiring')
  const far = scene(900)
  assert.equal(await failover(far), 'follow-not-healthiest')
  assert.ok(far.said('INFO My wal position exceeds maximum replication lag'))
})

test('maximum_lag_on_failover does not apply in a standby cluster, because the remote primary has all WAL', async () => {
  const s = new Scene().config({ standby_cluster: { host: 'far' }, maximum_lag_on_failover: 0 }).leader(null)
  s.keys.set('history', '[[1,900,"no recovery target specified"]]')
  s.keys.set('status', printJson({ optime: 5_000_000 }))
  assert.equal((await s.cycle()).rule, 'standby-leader-by-acquiring')
})

test('a silent former leader holds up a race for 0.7 s, and any other silent member for 2 s', async () => {
  for (const [silent, waits] of [
    ['b', 700],
    ['c', 2000],
  ] as const) {
    const s = new Scene().leader('b')
    await s.cycle()
    const { peers } = s.ha
    Object.assign(s.ha, {
      peers: {
        ...peers,
        statuses: async (members: readonly PeerAddress[], { deadline }: Budget) => {
          if (members.some(({ name }) => name === silent)) s.nowMs = Math.max(s.nowMs, deadline)
          return peers.statuses(members, { deadline, signal: NEVER })
        },
      },
    })
    s.leader(null)
    // The lock is refused, because a promotion would add to the measured time.
    s.answers.acquire = 'refused'
    const before = s.nowMs
    await s.cycle()
    assert.equal(s.nowMs - before, waits, silent)
  }
})

test('a replica of a standby cluster that loses the election follows the winner, and does not connect to the remote primary meanwhile', async (t) => {
  const s = new Scene().config({ standby_cluster: { host: 'far', primary_slot_name: 'dr' } }).leader(null)
  s.peer('b', { lsn: lsn(2000) })
  s.server.difference = 'reload'
  t.mock.method(s.ha.clock, 'sleep', async () => void s.leader('b'))
  const follow = t.mock.method(s.ha.lifecycle, 'follow')
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  assert.deepEqual(
    follow.mock.calls.map((call) => call.arguments[0].upstream?.kind),
    ['member'],
  )
})

test('a standby that stands back waits 250 ms for another member to take the lock, but a primary that stands back is demoted without that wait', async () => {
  const standby = new Scene().leader(null)
  standby.tags = { nofailover: true }
  const primary = new Scene().primary().leader(null).request({ member: 'b' })
  primary.keys.set('history', '[[1,500,"no recovery target specified"]]')
  for (const [s, rule, waits] of [
    [standby, 'follow-not-allowed', 250],
    [primary, 'demote-not-healthiest', 0],
  ] as const) {
    const before = s.nowMs
    assert.equal((await s.cycle()).rule, rule)
    assert.equal(s.nowMs - before, waits)
  }
})

test('a member outside the failsafe record does not take over by a switchover, but may by a manual failover', async () => {
  const scene = (request: JsonObject, record: JsonObject): Scene => {
    const s = new Scene().config({ failsafe_mode: true }).leader(null).peer('c')
    s.keys.set('failsafe', JSON.stringify(record))
    return s.request(request)
  }
  const [others, all] = [{ b: 'http://b:8008' }, { a: 'http://a:8008', b: 'http://b:8008' }]
  for (const request of [{ leader: 'b' }, { leader: 'b', member: 'a' }]) {
    assert.equal((await scene(request, others).cycle()).rule, 'follow-not-healthiest')
    assert.equal((await scene(request, all).cycle()).rule, 'promote-by-acquiring')
  }
  assert.equal((await scene({ member: 'a' }, others).cycle()).rule, 'promote-by-acquiring')
})

test('a member that gave the lock back because its fence cannot work leaves the race to others for one loop_wait', async () => {
  const s = new Scene().leader(null)
  s.fenceWorks = false
  assert.equal((await s.cycle()).rule, 'not-promoting-fence')
  s.calls.length = 0
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  assert.ok(!s.did('acquire'))
  assert.ok(s.said('WARNING This member cannot take over while its watchdog does not work'))
  s.fenceWorks = true
  s.nowMs += 10_000
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('even a manual failover waits while a primary without the lock answers that it is a primary', async () => {
  const s = new Scene().leader(null).peer('b', { inRecovery: false }).peer('c').request({ member: 'a' })
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  assert.ok(s.said('WARNING Primary (b) is still alive'))
  s.peer('b')
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('a manual failover waits ttl after a primary last answered as a primary, and also while another member has given failsafe consent', async () => {
  const s = new Scene().config({ failsafe_mode: true, ttl: 20, loop_wait: 5, retry_timeout: 5 }).leader(null)
  s.peer('b', { inRecovery: false }).peer('c').request({ member: 'a' })
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  const seenAt = s.nowMs
  s.peers.delete('b')
  s.nowMs = seenAt + 15_000
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  assert.ok(s.said('WARNING Primary (b) was alive less than ttl ago'))
  s.peer('c', { failsafeActive: true })
  s.nowMs = seenAt + 30_000
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  assert.ok(s.said('WARNING c has consented that a primary goes on without the DCS'))
  s.peer('c')
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('a manual failover does not wait for a primary that has become a standby', async () => {
  const s = new Scene().leader(null).peer('b', { inRecovery: false }).peer('c').request({ member: 'a' })
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  s.peer('b')
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test("a switchover candidate that is more than maximum_lag_on_failover behind the old leader's last position clears the request, so that others can take over", async () => {
  const scene = (lastLsn: number): Scene => {
    const s = new Scene()
      .config({ maximum_lag_on_failover: 100 })
      .leader(null)
      .peer('b', { lsn: lsn(lastLsn) })
    s.keys.set('status', printJson({ optime: lastLsn }))
    return s.request({ leader: 'b', member: 'a' })
  }
  assert.equal((await scene(1100).cycle()).rule, 'promote-by-acquiring')
  const late = scene(1101)
  assert.equal((await late.cycle()).rule, 'follow-not-healthiest')
  assert.ok(
    late.said('WARNING switchover: I am 101 bytes behind what the leader has left, any member may take over now'),
  )
  assert.equal(late.keys.get('failover'), '{}')
})

/** Runs `happens` while the request for the lock is on its way. */
function beforeTheLock(s: Scene, happens: () => unknown): void {
  const { dcs } = s.ha
  const acquire = dcs.acquire.bind(dcs)
  Object.assign(dcs, {
    acquire: async (...asked: Parameters<typeof acquire>) => {
      happens()
      return acquire(...asked)
    },
  })
}

for (const [key, text] of [
  ['status', '{"optime":1000}'],
  ['sync', '{"leader":"b"}'],
  ['failsafe', '{"b":"http://b:8008"}'],
] as const) {
  test(`the lock is not taken if the ${key} key in the DCS has changed since the read on which the election was decided`, async () => {
    const s = new Scene().config({ failsafe_mode: true }).leader(null)
    beforeTheLock(s, () => s.keys.set(key, text))
    assert.equal((await s.cycle()).rule, 'follow-race-lost')
    assert.ok(!s.did('promote'))
  })
}

test('a member that gives failsafe consent to a primary while its own request for the lock is under way releases the lock and is not promoted', async () => {
  const s = new Scene().config({ failsafe_mode: true }).leader(null)
  let answer = 0
  beforeTheLock(s, () => {
    answer = receiveFailsafe(s.ha, { name: 'b', conn_url: 'postgres://b/', api_url: 'http://b:8008/patroni' }).status
  })
  assert.equal((await s.cycle()).rule, 'follow-race-lost')
  assert.equal(answer, 200)
  assert.ok(s.did('release') && !s.did('promote'))
})

test('a member that has the lock, or is being promoted, refuses a failsafe request', () => {
  const asked = { name: 'b', conn_url: 'postgres://b/', api_url: 'http://b:8008/patroni' }
  const holder = new Scene().config({ failsafe_mode: true }).leader('a')
  holder.remembers('settings', { failsafeMode: true })
  assert.equal(receiveFailsafe(holder.ha, asked).status, 200)
  holder.remembers('lease', { until: later(holder.nowMs as Instant, 1000) })
  assert.equal(receiveFailsafe(holder.ha, asked).status, 500)
  holder.remembers('lease', { until: LONG_AGO })
  holder.server.role = 'promoted'
  assert.equal(receiveFailsafe(holder.ha, asked).status, 500)
})

test('in failsafe mode a newly started agent waits ttl before it takes the lock if a member is silent, because it may have given consent before its restart', async () => {
  const scene = (more: JsonObject = { failsafe_mode: true }): Scene => {
    const s = new Scene().config(more).leader(null).peer('c')
    s.keys.set('failsafe', JSON.stringify({ a: 'http://a:8008', b: 'http://b:8008', c: 'http://c:8008' }))
    s.remembers('consent', { agentStartedAt: s.nowMs as Instant })
    return s
  }
  const s = scene()
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  assert.ok(s.said('INFO Was started less than ttl ago: b may be a primary without a DCS'))
  assert.equal(s.ha.alarm.at, s.nowMs + 1000, 'b may say at any time that it has stopped')
  s.nowMs += 29_500
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  assert.equal(s.ha.alarm.at, s.nowMs + 500)
  s.nowMs += 500
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  assert.equal((await scene().peer('b').cycle()).rule, 'promote-by-acquiring', 'everybody says that he is no primary')
  assert.equal((await scene({}).cycle()).rule, 'promote-by-acquiring', 'without failsafe mode there are no promises')
  const ordered = scene().request({ member: 'a' })
  assert.equal((await ordered.cycle()).rule, 'follow-not-healthiest', 'an order does not end a promise')
  ordered.nowMs += 30_000
  assert.equal((await ordered.cycle()).rule, 'promote-by-acquiring')
  assert.equal((await scene().request({ leader: 'b', member: 'a' }).cycle()).rule, 'follow-not-healthiest')
})

test('a member that does not answer holds up a race for 2 s, or for retry_timeout where that is shorter', async () => {
  for (const [timing, limitMs] of [
    [{ ttl: 30, loop_wait: 10, retry_timeout: 10 }, 2000],
    [{ ttl: 5, loop_wait: 1, retry_timeout: 1 }, 1000],
  ] as const) {
    const s = new Scene().config(timing).leader(null)
    const { peers } = s.ha
    const statuses = peers.statuses.bind(peers)
    let waitedMs = 0
    Object.assign(s.ha, { minimumTiming: MINIMUM_GUARDED_TIMING })
    Object.assign(peers, {
      statuses: (...[members, budget]: Parameters<typeof statuses>) => {
        waitedMs = budget.deadline - s.nowMs
        return statuses(members, budget)
      },
    })
    assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
    assert.equal(waitedMs, limitMs)
  }
})

test('an implausibly high timeline number in the DCS is ignored, and the promotion reserves timeline 2', async () => {
  const s = new Scene().leader(null).member('ghost', { timeline: 4_294_967_295 })
  s.keys.set('status', '{"optime":1000,"timeline":4294967295}')
  const written: unknown[] = []
  Object.assign(s.ha.dcs, {
    writeStatus: async (status: { timeline?: number }) => {
      written.push(status.timeline)
      return { kind: 'done', value: undefined }
    },
  })
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  assert.deepEqual(written, [2])
})

test("if the leader's agent exited in a pause, its PostgreSQL is asked directly, and no member takes over while it is still a primary (seed 22007750)", async () => {
  const end = async (left: { readonly pause: boolean; readonly server: ServerRole; readonly order?: boolean }) => {
    const s = await leftAlone({ pause: left.pause })
    if (left.order) s.keys.set('failover', printJson({ member: 'a' }))
    s.server.remoteRole = left.server
    const { rule } = await s.cycle()
    return { rule, s }
  }
  for (const order of [false, true]) {
    const { rule, s } = await end({ pause: true, server: 'primary', order })
    assert.equal(rule, 'follow-not-healthiest')
    assert.ok(
      s.said('WARNING Primary (b) is still alive without an agent: it was left in pause. Start its agent, or stop it'),
    )
    assert.equal((await end({ pause: true, server: 'not-running', order })).rule, 'promote-by-acquiring')
    assert.equal((await end({ pause: true, server: 'standby', order })).rule, 'promote-by-acquiring')
  }
})

test('a primary whose agent exited in a pause, and whose PostgreSQL does not answer, is replaced only after ttl of silence', async () => {
  const ttlMs = 30_000
  const s = await leftAlone({ pause: true })
  const rule = async (server: ServerRole, afterMs: number): Promise<string> => {
    s.server.remoteRole = server
    s.nowMs += afterMs
    return (await s.cycle()).rule
  }
  assert.equal(await rule('unknown', 0), 'follow-not-healthiest', 'never heard: the first question begins the wait')
  assert.ok(
    s.said(
      'WARNING Primary (b) was left in pause without an agent and does not answer now: waiting for it, at most ttl',
    ),
  )
  assert.equal(await rule('primary', ttlMs - 1000), 'follow-not-healthiest')
  assert.equal(await rule('unknown', ttlMs - 1), 'follow-not-healthiest', 'counted from its last word')

  s.leader('b').member('b', { pause: true })
  await s.cycle()
  s.leader(null)
  assert.equal(await rule('unknown', ttlMs), 'follow-not-healthiest', 'left another time, waited for another time')
  assert.equal(await rule('unknown', ttlMs), 'promote-by-acquiring')
})

/** A cluster whose leader `b` has lost its lock and its member key. */
async function leftAlone(leader: { readonly pause: boolean }): Promise<Scene> {
  const s = new Scene().leader('b').member('b', leader)
  await s.cycle()
  s.peers.delete('b')
  return s.leader(null)
}

test('in an election a member uses the timeline that its server reports now, not an older one that the agent remembers (seed 24001043)', async () => {
  const s = new Scene().leader('b')
  await s.cycle()
  s.peer('c', { lsn: lsn(5000), timeline: timeline(2) })
  s.leader(null)
  Object.assign(s.server, { timeline: 3, streams: false })
  s.remembers('position', { timeline: timeline(2) })
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring', 'c has more WAL, of a timeline that has ended')
})

/** Makes the member `silent` slow to answer. `waitedFor` tells whether the election waited for it. */
function hang(s: Scene, silent: string): { readonly waitedFor: () => boolean } {
  const { peers } = s.ha
  let isWaitedFor = false
  Object.assign(s.ha, {
    peers: {
      ...peers,
      statuses: async (members: readonly PeerAddress[], budget: Budget) => {
        const answers = await peers.statuses(members, budget)
        if (!members.some(({ name }) => name === silent)) return answers
        // This yields long enough for the other members to answer. If the request is not cancelled by then, the election is waiting for this member.
        for (let i = 0; i < 20 && !budget.signal.aborted; i++) await Promise.resolve()
        isWaitedFor ||= !budget.signal.aborted
        return answers
      },
    },
  })
  return { waitedFor: () => isWaitedFor }
}

test("a switchover does not wait for a member that hangs, once the old leader's agent says that its server has stopped", async () => {
  const run = async (request: JsonObject, old: Partial<PeerStatus>, more: JsonObject = {}) => {
    const s = new Scene().config(more).leader('b')
    await s.cycle()
    s.leader(null).request(request)
    s.peers.set('b', { kind: 'unreachable', name: 'b', ...old } as PeerStatus)
    const { waitedFor } = hang(s, 'c')
    return { rule: (await s.cycle()).rule, waited: waitedFor() }
  }
  const stopped = { stopped: true } as const
  const [toMe, toAny] = [{ leader: 'b', member: 'a' }, { leader: 'b' }]
  assert.deepEqual(await run(toMe, stopped), { rule: 'promote-by-acquiring', waited: false })
  assert.deepEqual(await run(toAny, stopped), { rule: 'promote-by-acquiring', waited: false })
  assert.equal((await run(toMe, {})).waited, true, 'the old leader says nothing')
  assert.equal(
    (await run({ member: 'a' }, stopped)).waited,
    true,
    'an order: the old leader may not have released the lock',
  )
})

test('a primary that has lost its lock and has no lease guard is replaced if its PostgreSQL is silent or stopped, but not while it answers as a primary', async () => {
  const end = async (version: string, remoteRole: ServerRole) => {
    const s = new Scene().leader('b').member('b', { version })
    await s.cycle()
    s.leader(null)
    s.server.remoteRole = remoteRole
    return { rule: (await s.cycle()).rule, s }
  }
  const { rule, s } = await end('4.1.0', 'primary')
  assert.equal(rule, 'follow-not-healthiest')
  assert.ok(s.said('WARNING Primary (b) is still alive without an agent: its agent has no lease guard'))
  assert.equal((await end('4.1.0', 'unknown')).rule, 'promote-by-acquiring', 'its host is lost')
  assert.equal((await end('4.1.0', 'not-running')).rule, 'promote-by-acquiring')
})

test('a running primary whose lock has vanished early, and whose agent is silent, delays the election until it stops', async () => {
  const s = new Scene().leader('b').member('b', { version: '5.0.0' })
  await s.cycle()
  s.leader(null)
  s.peers.set('b', { kind: 'unreachable', name: 'b' })
  s.server.remoteRole = 'primary'
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  assert.ok(s.said('INFO Primary (b) still runs without an answer of its agent'))
  s.nowMs += 29_000
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  s.nowMs += 1000
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest', 'it has outlived its lease')
  s.server.remoteRole = 'not-running'
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring', 'its guard has seen to it')
})

test('an agent that has never seen the leader key does not take the free lock while the server that it streamed from still answers as a primary', async () => {
  const s = new Scene().leader(null)
  s.server.remoteRole = 'primary'
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  assert.ok(s.said('WARNING Primary (b:5432) is still alive without an agent: it still sends its WAL to this member'))
  s.server.streams = false
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest', 'it streams no more, and remembers')
  s.server.remoteRole = 'not-running'
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

/** The DCS has ended the lock of `b` before its lease ran out. The agent of `b` does not answer, but its server still takes writes. */
async function endedEarly(): Promise<Scene> {
  const s = new Scene().leader('b').member('b', { version: '5.0.0' })
  await s.cycle()
  s.peers.set('b', { kind: 'unreachable', name: 'b' })
  s.server.remoteRole = 'primary'
  // The standby's recovery settings differ from the wanted ones, so each cycle reloads them, and `calls` shows which upstream it chose.
  s.server.difference = 'reload'
  s.calls.length = 0
  return s.leader(null)
}

test('after the lock has vanished early, a standby keeps following the primary that still takes writes, until it has been silent for ttl', async () => {
  for (const tags of [{}, { nofailover: true }]) {
    const s = await endedEarly()
    s.tags = tags
    s.peer('c', { lsn: lsn(9000) })
    await s.cycle()
    assert.ok(s.did('reload following b as replica'), JSON.stringify(tags))
    s.server.remoteRole = 'unknown'
    s.nowMs += 30_000
    await s.cycle()
    assert.equal(
      s.calls.findLast((call) => call.includes('following')),
      'reload following nobody as replica',
    )
  }
  const s = new Scene().leader(null)
  Object.assign(s.server, { remoteRole: 'primary', difference: 'reload' })
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  assert.ok(
    !s.calls.some((call) => call.includes('following')),
    'nor does it leave one of which it knows the address only',
  )
})

test('once the old primary has stopped, the other members are asked for their WAL positions again, so that a member which received a last commit wins', async () => {
  const s = await endedEarly()
  s.peer('c', { lsn: lsn(900) })
  await s.cycle()
  Object.assign(s.ha.recovery, {
    // After c has reported its position, it confirms one more commit of the old primary, which then ends.
    roleOf: async () => {
      for (let i = 0; i < 20; i++) await Promise.resolve()
      s.peer('c', { lsn: lsn(1100) })
      return 'not-running'
    },
  })
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
})

test('a primary that has lost its lock and does not answer now still delays the election if it has answered since that loss, or still sends WAL', async () => {
  const rule = async (hasAnswered: boolean, sendsWal: boolean): Promise<string> => {
    const s = await endedEarly()
    if (hasAnswered) await s.cycle()
    if (sendsWal) s.server.lsn += 8
    s.server.remoteRole = 'unknown'
    return (await s.cycle()).rule
  }
  assert.equal(await rule(true, false), 'follow-not-healthiest')
  assert.equal(await rule(false, true), 'follow-not-healthiest')
  assert.equal(await rule(false, false), 'promote-by-acquiring', 'its host is lost')
})

/** Patroni ran the leader `b`, and was killed. */
async function withoutGuard(key: JsonObject = {}): Promise<Scene> {
  const s = new Scene().leader('b').member('b', { version: '4.1.4', ...key })
  await s.cycle()
  s.peers.set('b', { kind: 'unreachable', name: 'b' })
  s.server.remoteRole = 'primary'
  return s.leader(null)
}

test('a primary without a lease guard that stops answering is replaced only after ttl of silence', async () => {
  const s = await withoutGuard()
  await s.cycle()
  s.server.remoteRole = 'unknown'
  s.nowMs += 29_000
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  s.nowMs += 1000
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring', 'silent for a ttl')
})

test('a primary without a lease guard that accepts no more connections is still followed, and not replaced, while it sends WAL', async () => {
  for (const key of [{}, { pause: true }]) {
    const s = await withoutGuard(key)
    Object.assign(s.server, { remoteRole: 'unknown', difference: 'reload' })
    for (let round = 0; round < 4; round += 1) {
      s.server.lsn += 8
      s.nowMs += 20_000
      assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
    }
    assert.ok(!s.did('reload following nobody as replica'))
    s.nowMs += 30_000
    assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  }
})

test("if the last leader's member key has no valid address, the server that sends WAL is asked, and no member takes over while it is a primary", async () => {
  for (const url of [42, 'nonsense']) {
    const s = await withoutGuard({ conn_url: url })
    assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
    assert.ok(s.said('WARNING Primary (b:5432) is still alive without an agent'))
  }
})

test('a manual failover in a pause waits while the old primary takes writes without its agent', async () => {
  for (const end of ['not-running', 'unknown'] as const) {
    const s = (await withoutGuard({ pause: true })).config({ pause: true }).request({ member: 'a' })
    await s.cycle()
    assert.equal(s.keys.has('leader'), false)
    assert.ok(s.said('WARNING Primary (b) is still alive without an agent'))
    s.server.remoteRole = end
    if (end === 'unknown') {
      assert.notEqual((await s.cycle()).rule, 'promote-by-acquiring', 'one late answer')
      s.nowMs += 30_000
    }
    assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  }
  const lost = (await withoutGuard({ pause: true })).config({ pause: true }).request({ member: 'a' })
  lost.server.remoteRole = 'unknown'
  assert.equal((await lost.cycle()).rule, 'promote-by-acquiring', 'a lost host delays no order')
})

test("if the conn_url in the leader's member key has become invalid, an election asks its PostgreSQL at the previous address", async () => {
  const s = (await withoutGuard()).leader('b').member('b', { conn_url: [] })
  s.server.streams = false
  await s.cycle()
  s.leader(null)
  assert.equal((await s.cycle()).rule, 'follow-not-healthiest')
  assert.ok(s.said('WARNING Primary (b) is still alive without an agent'))
})

test("a race waits for the answer of the old leader's PostgreSQL, except in a switchover in which its agent says that it has stopped", async () => {
  const decides = async (leader: string | null, stopped: boolean): Promise<string> => {
    const s = await endedEarly()
    s.request({ leader, member: 'a' })
    s.peers.set('b', { kind: 'unreachable', name: 'b', ...(stopped ? { stopped } : {}) })
    const late = async (): Promise<ServerRole> => (await setImmediate(), 'primary')
    Object.assign(s.ha.recovery, { roleOf: late })
    return (await s.cycle()).rule
  }
  assert.equal(await decides('b', true), 'promote-by-acquiring')
  assert.equal(await decides('b', false), 'follow-not-healthiest')
  assert.equal(await decides(null, true), 'follow-not-healthiest')
})
