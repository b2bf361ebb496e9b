import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { upstreamName } from '../../ports/upstream.ts'
import { Scene } from '../testing/scene.ts'

/** A replica on this version of PostgreSQL whose WAL replay is paused. */
function pausedReplay(version: number): Scene {
  const s = new Scene().leader('b')
  s.server.version = version
  const { sql } = s.ha
  const look = sql.observe.bind(sql)
  Object.assign(sql, {
    observe: async (signal: AbortSignal) => {
      const seen = await look(signal)
      return seen.kind === 'observed' ? { ...seen, observation: { ...seen.observation, replayPaused: true } } : seen
    },
  })
  return s
}

test('a paused replay is resumed from PostgreSQL 14 on, unless the cluster is paused', async () => {
  const s = pausedReplay(140000)
  await s.cycle()
  assert.ok(s.did('resume replay'))
  const old = pausedReplay(130000)
  await old.cycle()
  assert.ok(!old.did('resume replay'))
  const paused = pausedReplay(140000).config({ pause: true })
  await paused.cycle()
  assert.ok(!paused.did('resume replay'))
})

test('in a pause a primary without the lock keeps running, and logs a warning if the lock holder is a primary too', async () => {
  const s = new Scene().primary().leader('b').config({ pause: true })
  assert.equal((await s.cycle()).text, 'PAUSE: continue to run as primary without lock')
  assert.ok(s.said('WARNING b has the lock and is a primary too: what is written here, it does not have'))
  const alone = new Scene().primary().leader('b').member('b', { role: 'replica' }).config({ pause: true })
  await alone.cycle()
  assert.ok(!alone.said('WARNING'))
})

test('a replica compares timeline histories, and is rewound if it has diverged, when the leader is on a newer timeline', async () => {
  const s = new Scene().leader('b').member('b', { role: 'primary', timeline: 2 })
  s.server.rewindSource = { kind: 'primary', timeline: timeline(2), lsn: lsn(5000), history: [] }
  await s.cycle()
  assert.ok(s.did('rewind'))
})

test('a replica on a timeline that the leader was never on is rewound, unless it is streaming (seed 23000998)', async () => {
  for (const streams of [false, true]) {
    const s = new Scene().leader('b').member('b', { role: 'primary', timeline: 1 })
    Object.assign(s.server, { timeline: 2, streams })
    s.server.rewindSource = { kind: 'primary', timeline: timeline(1), lsn: lsn(5000), history: [] }
    // The first cycle only learns the local timeline.
    for (let i = 0; i < 2; i++) await s.cycle()
    assert.equal(s.did('rewind'), !streams)
  }
})

test('a replica keeps its upstream while the standby leader has no member key, and so no address', async () => {
  const s = new Scene().config({ standby_cluster: { host: 'far' } }).leader('b')
  s.keys.delete('members/b')
  assert.equal((await s.cycle()).rule, 'old-standby-leader')
})

test('in a standby cluster, a running replica that holds the lock gets the role standby_leader', async () => {
  const s = new Scene().config({ standby_cluster: { host: 'far' } }).leader('a')
  assert.equal((await s.cycle()).rule, 'standby-leader-had-lock')
  assert.equal(s.server.role, 'standby_leader')
  assert.ok(s.did('on_role_change standby_leader'))
})

test("in a standby cluster, a replica notes that it must check for divergence if it has a history file for the timeline after its leader's, as after a promotion by hand", async () => {
  const s = new Scene()
    .config({ standby_cluster: { host: 'far' } })
    .leader('b')
    .member('b', { timeline: 1 })
  const asked: number[] = []
  Object.assign(s.ha.dataDirectory, {
    timelineHistory: async (t: number) => {
      asked.push(t)
      return { switches: [], modifiedAt: '' }
    },
  })
  await s.cycle()
  assert.deepEqual(asked, [2])
  assert.ok(s.ha.memory.divergence.isComparisonPending)
})

test('a standby compares timeline histories once with each leader, and connects to a new leader before it compares', async () => {
  const s = new Scene().leader('b')
  s.ha.recovery.rewindSource = async (source) => {
    s.calls.push(`ask ${upstreamName(source)}`)
    return { kind: 'primary', timeline: timeline(1), lsn: lsn(5000), history: [] }
  }
  for (let i = 0; i < 3; i++) await s.cycle()
  s.leader('c').server.difference = 'reload'
  await s.cycle()
  s.server.difference = 'none'
  for (let i = 0; i < 3; i++) await s.cycle()
  assert.deepEqual(
    s.calls.filter((call) => /^ask|following/.test(call)),
    ['ask b', 'reload following c as replica', 'ask c'],
  )
})

test('a newly copied member does not compare its timeline history with that of the leader that it has copied', async () => {
  const s = new Scene().leader('b')
  Object.assign(s.server, { directory: { kind: 'empty' }, alive: false })
  assert.equal((await s.cycle()).rule, 'clone')
  s.server.directory = { kind: 'present' }
  s.ha.recovery.rewindSource = () => assert.fail('the source was asked')
  assert.equal((await s.cycle()).rule, 'following-leader')
})

test('a pending rewind is dropped if the leader has moved to a later timeline, and a new comparison finds no divergence', async () => {
  const s = new Scene().leader('b').member('b', { role: 'primary', timeline: 2, checkpoint_after_promote: false })
  s.server.rewindSource = { kind: 'primary', timeline: timeline(2), lsn: lsn(5000), history: [] }
  assert.equal((await s.cycle()).rule, 'rewind')
  const history = [{ timeline: timeline(1), switchpoint: lsn(1000), reason: '' }]
  s.server.rewindSource = { kind: 'primary', timeline: timeline(3), lsn: lsn(5000), history }
  s.member('b', { role: 'primary', timeline: 3 })
  assert.equal((await s.cycle()).rule, 'start-secondary')
  assert.ok(!s.did('rewind'))
})

interface AtFork {
  /** Where the cluster left timeline 1. The standby has replayed up to 1000. */
  readonly fork?: number
  readonly received?: number
  /** Where timeline 2 begins according to a history file that the standby has fetched. */
  readonly target?: number
  readonly streams?: boolean
  readonly pause?: boolean
}

/** Counts the restarts of a standby on timeline 1 whose leader went from timeline 1 directly to timeline 3. */
async function restartsAtFork({
  fork = 1000,
  received = 1000,
  target,
  streams = false,
  pause = false,
}: AtFork): Promise<number> {
  const s = new Scene().config({ pause }).leader('b').member('b', { role: 'primary', timeline: 3 })
  s.keys.set('history', `[[1,${target ?? 9000},"promotion"],[2,${fork},"promotion"]]`)
  const leftAt = (at: number) => [{ timeline: timeline(1), switchpoint: lsn(at), reason: 'promotion' }]
  Object.assign(s.server, { streams, lsn: 1000 })
  s.server.rewindSource = { kind: 'primary', timeline: timeline(3), lsn: lsn(9000), history: leftAt(5000) }
  const { sql, dataDirectory } = s.ha
  const look = sql.observe.bind(sql)
  Object.assign(sql, {
    observe: async (signal: AbortSignal) => {
      const seen = await look(signal)
      return seen.kind === 'observed'
        ? { ...seen, observation: { ...seen.observation, receivedLsn: lsn(received) } }
        : seen
    },
  })
  Object.assign(dataDirectory, {
    timelineHistory: async (id: number) => (id === 2 && target ? { switches: leftAt(target), modifiedAt: '' } : null),
  })
  for (let i = 0; i < 6; i++) await s.cycle()
  return s.calls.filter((call) => call === 'start following b as replica').length
}

test("a standby that has replayed up to its leader's timeline fork but does not stream is restarted once, if it has received WAL past that fork or has fetched the history file of an abandoned timeline", async () => {
  assert.equal(await restartsAtFork({ received: 8192 }), 1)
  assert.equal(await restartsAtFork({ target: 9000 }), 1)
  assert.equal(await restartsAtFork({}), 0, 'nothing shows that a restart would help')
  assert.equal(await restartsAtFork({ target: 1000, fork: 2000 }), 0, 'the leader came by timeline 2')
  assert.equal(await restartsAtFork({ received: 8192, fork: 2000 }), 0, 'it still replays')
  assert.equal(await restartsAtFork({ received: 8192, fork: 900 }), 0, 'it has diverged')
  assert.equal(await restartsAtFork({ received: 8192, streams: true }), 0)
  assert.equal(await restartsAtFork({ received: 8192, pause: true }), 0)
})

test('a standby does not ask a silent leader for its history in every cycle, but asks a new leader at once', async () => {
  const s = new Scene().leader('b').member('b', { role: 'primary', timeline: 2 })
  const asked: string[] = []
  s.ha.recovery.rewindSource = async (source) => {
    asked.push(upstreamName(source))
    s.nowMs += 3000
    return { kind: 'unreachable', reason: 'no connection in time' }
  }
  for (let i = 0; i < 3; i++) await s.cycle()
  assert.deepEqual(asked, ['b'])
  s.nowMs += 5000
  await s.cycle()
  await s.leader('c').member('c', { role: 'primary', timeline: 3 }).cycle()
  assert.deepEqual(asked, ['b', 'b', 'c'])
})
