import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { printJson } from '../../cluster/text/json.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { Scene } from '../testing/scene.ts'

const UNKNOWN = { kind: 'unreachable', unproven: true, stopped: true, aboutToStartFrom: null } as const
const LAST_LEADER = { conn_url: 'postgres://a/', api_url: 'http://a:8008/', version: '5.1.0', lease_ms: 30_000 }

/** Member `a` in a quorum cluster whose leader has lost the lock. */
function quorum(leader = 'b', voters = 'a,c'): Scene {
  const s = new Scene().config({ synchronous_mode: 'quorum' })
  s.keys.set('sync', printJson({ leader, sync_standby: voters, quorum: 1 }))
  s.caughtUp = ['c']
  return s
}

/** The member's agent has seen `b` at work, so it does not suspect a restore of the DCS. */
function withCurrentKeys(s: Scene): Scene {
  const previous = { owner: 'b', lsn: 0, status: null, sync: null }
  const trust = { ...s.ha.memory.store.trust, isConfirmed: true, readAt: s.ha.clock.now(), previous }
  return s.remembers('store', { trust })
}

function restarted(s: Scene): Scene {
  Object.assign(s.server, { replaysAt: 500, streams: false })
  return s
}

function crashedPrimary(s: Scene): Scene {
  Object.assign(s.stopped('in production').server, { role: 'demoted', state: 'stopped', recoverySignal: false })
  return s
}

test('a restarted standby that is still replaying competes with the end of the WAL on its disk, and does not compete if that end cannot be measured', async () => {
  const measured = restarted(quorum()).peer('c', { lsn: lsn(900), follows: 'a' })
  assert.equal((await measured.cycle()).rule, 'promote-by-acquiring')
  const unknown = restarted(quorum()).peer('c', { lsn: lsn(100), follows: 'a' })
  unknown.server.wal = null
  await unknown.cycle()
  assert.equal(unknown.did('acquire'), false)
})

/** Makes each measurement of the WAL outlast every deadline of the next 5 s. @returns a list that gets one function to end each measurement */
function slowMeasurements(s: Scene): (() => Promise<void>)[] {
  const { recovery, clock } = s.ha
  const measureWal = recovery.measureWal.bind(recovery)
  const open = new Map<AbortController, number>()
  clock.deadline = (at) => {
    const limit = new AbortController()
    open.set(limit, at)
    return { signal: limit.signal, done: () => void open.delete(limit) }
  }
  const ends: (() => Promise<void>)[] = []
  recovery.measureWal = (replayed, signal) =>
    new Promise((resolve) => {
      signal.addEventListener('abort', () => resolve(null))
      ends.push(async () => {
        resolve(measureWal(replayed, signal))
        await setImmediate()
      })
      void setImmediate().then(() => {
        for (const [limit, at] of open) if (at <= s.nowMs + 5000) limit.abort()
      })
    })
  return ends
}

test('if measuring its WAL takes several cycles, a member begins no second measurement, and takes the lock when the first has ended', async () => {
  const s = restarted(quorum()).peer('c', { lsn: lsn(900), follows: 'a' })
  const ends = slowMeasurements(s)
  for (let i = 0; i < 3; i++) await s.cycle()
  assert.deepEqual([ends.length, s.did('acquire')], [1, false])
  assert.ok(s.said('Still reading pg_wal'))
  await ends[0]?.()
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('a measurement of the WAL from before a restart of the server is ignored, and does not replace a newer one', async () => {
  for (const [order, races] of [
    [[0], false],
    [[1, 0], true],
  ] as const) {
    const s = restarted(quorum()).peer('c', { lsn: lsn(900), follows: 'a' })
    const ends = slowMeasurements(s)
    await s.cycle()
    s.server.startTime = '2026-01-02 12:00:00+00'
    await s.cycle()
    for (const i of order) await ends[i]?.()
    await s.cycle()
    // The winner reads its WAL once more, to look for a torn record.
    assert.deepEqual([ends.length, s.did('acquire')], [races ? 3 : 2, races])
  }
})

test('a member with an unknown WAL position gives no vote in quorum mode, and delays an asynchronous election by at most ttl', async () => {
  const voting = quorum()
  voting.peers.set('c', { ...UNKNOWN, name: 'c' })
  await voting.cycle()
  assert.equal(voting.did('acquire'), false)
  const s = new Scene()
  s.peers.set('c', { ...UNKNOWN, name: 'c' })
  await s.cycle()
  s.nowMs += 20_000
  await s.cycle()
  assert.equal(s.did('acquire'), false)
  s.nowMs += 10_000
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('in quorum mode the election winner is promoted only once the member that voted for it follows it', async () => {
  const s = quorum().peer('c', { follows: null })
  assert.equal((await s.cycle()).rule, 'promotion-postponed-votes')
  assert.equal(s.did('promote') || s.did('sync '), false)
  s.peer('c', { follows: 'a' })
  assert.equal((await s.cycle()).rule, 'promote-with-lock')
})

test('the election winner releases the lock if its voter has received more WAL meanwhile, or does not follow it within ttl', async () => {
  const overtaken = quorum().peer('c', { follows: null })
  await overtaken.cycle()
  overtaken.peer('c', { follows: 'a', lsn: lsn(1001) })
  assert.equal((await overtaken.cycle()).rule, 'lock-released-votes')
  const s = quorum().peer('c', { follows: null })
  const rules = new Set<string>()
  for (const until = s.nowMs + 32_000; s.nowMs < until && !s.did('release'); ) rules.add((await s.cycle()).rule)
  assert.deepEqual([...rules], ['promotion-postponed-votes', 'lock-released-votes'])
})

/**
 * Returns the names of the members that are asked once the lock is taken.
 * @param answer runs before each status request, with the number of times that `c` has been asked
 */
function askedMembers(s: Scene, answer: (times: number) => void): string[] {
  const asked: string[] = []
  const statuses = s.ha.peers.statuses.bind(s.ha.peers)
  s.ha.peers.statuses = (members, budget) => {
    if (s.did('acquire')) asked.push(...members.map(({ name }) => name))
    answer(asked.filter((name) => name === 'c').length)
    return statuses(members, budget)
  }
  return asked
}

test('before its promotion the election winner waits until its voter follows it, but does not wait for an answer from the lost primary', async () => {
  const s = quorum().peer('c', { follows: null })
  const statuses = s.ha.peers.statuses.bind(s.ha.peers)
  s.ha.peers.statuses = (members, budget) =>
    s.did('acquire') && members.some(({ name }) => name === 'b') ? new Promise(() => {}) : statuses(members, budget)
  const asked = askedMembers(s, (times) => {
    if (times === 3) s.peer('c', { follows: 'a' })
  })
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
  assert.deepEqual(asked, ['b', 'c', 'b', 'c', 'b', 'c'])
})

test('the election winner keeps the lock if it and its voter have both received the same further WAL since the vote', async () => {
  const s = quorum().peer('c', { follows: null })
  askedMembers(s, (times) => {
    if (times !== 2) return
    s.server.lsn = 1200
    s.peer('c', { follows: 'a', lsn: lsn(1200) })
  })
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('a standby that has lost an election waits at most 250 ms for the winner to take the lock, and then follows it in the same cycle', async () => {
  for (const isTaken of [true, false]) {
    const s = withCurrentKeys(quorum()).peer('c', { lsn: lsn(1001) })
    s.server.difference = 'reload'
    const slept: number[] = []
    s.ha.clock.sleep = async (ms) => {
      if (isTaken && slept.length === 0) s.leader('c')
      slept.push(ms)
    }
    await s.cycle()
    assert.deepEqual([s.did('reload following c'), slept], [isTaken, [250]])
  }
})

test('the election winner does not wait for a voter to follow it if that voter runs an older release, the failover is manual, or the old primary has stopped', async () => {
  const ended = quorum().peer('c', { follows: null })
  ended.peers.set('b', { kind: 'unreachable', name: 'b', stopped: true })
  for (const s of [quorum().peer('c'), quorum().request({ member: 'a' }), ended])
    assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('the election winner releases the lock if its voter received one more commit between its vote and the stop of the old primary', async () => {
  const s = quorum().peer('c', { follows: null })
  s.peers.set('b', { kind: 'unreachable', name: 'b', stopped: true })
  const statuses = s.ha.peers.statuses.bind(s.ha.peers)
  s.ha.peers.statuses = async (members, budget) => {
    const answers = await statuses(members, budget)
    if (members.some(({ name }) => name === 'c')) s.peer('c', { follows: null, lsn: lsn(1001) })
    return answers
  }
  assert.equal((await s.cycle()).rule, 'lock-released-votes')
})

test('a replica whose tag replicatefrom names the deposed primary follows the new leader instead', async () => {
  const s = new Scene().leader('b').member('c', { role: 'primary' })
  s.tags = { replicatefrom: 'c' }
  s.server.difference = 'reload'
  await s.cycle()
  assert.ok(s.did('reload following b'))
})

test('a backup that was restored by hand is marked as possibly lacking WAL, like a new copy', async () => {
  const s = quorum().stopped('in production')
  s.ha.dataDirectory.hasBackupLabel = async () => true
  await s.cycle()
  assert.equal(s.server.incomplete?.kind, 'copy')
})

test('after a change from quorum mode to synchronous_mode: on, a member still needs the votes that the quorum in the sync key demands', async () => {
  const s = quorum().config({ synchronous_mode: true })
  await s.cycle()
  assert.equal(s.did('acquire'), false)
})

test('if the old leader is back as a standby with more WAL, a member streams from it for at most retry_timeout before it takes the lock', async () => {
  const s = withCurrentKeys(quorum())
    .peer('c', { follows: 'a' })
    .peer('b', { lsn: lsn(1336) })
  s.server.difference = 'reload'
  await s.cycle()
  assert.equal(s.did('acquire'), false)
  assert.ok(s.did('reload following b'))
  s.nowMs += 10_000
  assert.equal((await s.cycle()).rule, 'promote-by-acquiring')
})

test('a crashed primary skips crash recovery, which would write WAL, and releases the lock if another member has more WAL on its timeline', async () => {
  const level = crashedPrimary(new Scene().leader('a')).peer('b')
  await level.cycle()
  assert.ok(level.did('single user recovery'))
  const reverted = crashedPrimary(new Scene().leader('a')).peer('b', { lsn: lsn(1001) })
  await reverted.cycle()
  assert.equal(reverted.did('single user recovery'), false)
  assert.equal((await reverted.cycle()).rule, 'start-readonly-with-lock')
  assert.equal((await reverted.cycle()).rule, 'lock-released-found')
})

test('a crashed primary that cannot measure its WAL skips crash recovery only if an answering member may have more', async () => {
  const recovers = async (s: Scene): Promise<boolean> => {
    crashedPrimary(s).server.wal = null
    await s.cycle()
    return s.did('single user recovery')
  }
  assert.equal(await recovers(new Scene().leader('a').peer('b', { lsn: lsn(1001) })), false)
  assert.equal(await recovers(new Scene().leader('a').peer('b', { lsn: lsn(0) })), true, 'a standby behind')
  assert.equal(await recovers(new Scene().leader('a')), true, 'alone')
  assert.equal(await recovers(quorum('a', 'b,c')), true, 'its standbys are down')
})

test("a crashed primary skips single-user crash recovery while a synchronous standby's position is unknown, or another member has more WAL", async () => {
  const s = crashedPrimary(quorum('a', 'b,c')).peer('b')
  await s.cycle()
  assert.deepEqual([s.did('single user recovery'), s.did('archive backlog')], [false, false])
  const replaced = crashedPrimary(new Scene().leader('b')).peer('c', { lsn: lsn(1001) })
  await replaced.cycle()
  assert.deepEqual([replaced.did('single user recovery'), replaced.did('archive backlog')], [false, true])
  const known = crashedPrimary(quorum('a', 'b,c')).peer('b').peer('c')
  await known.cycle()
  assert.ok(known.did('single user recovery'))
})

test('a crashed primary notices that it has lost WAL even if its published position is at a segment boundary', async () => {
  const s = crashedPrimary(quorum('a', 'b,c'))
  s.keys.set('status', printJson({ optime: 0x3000000, last_leader: { ...LAST_LEADER, name: 'a' } }))
  await s.cycle()
  assert.equal(s.server.incomplete?.kind, 'lost')
})

test('a crashed primary whose WAL was unreadable keeps the marker of that damage, and publishes nosync, even after it runs as a replica', async () => {
  for (const canRewind of [true, false]) {
    const s = crashedPrimary(new Scene().leader('b'))
    Object.assign(s.server, { canRewind, wal: { damage: 'pg_wal cannot be read' } })
    for (let i = 0; i < 4; i++) await s.cycle()
    assert.ok(s.server.alive)
    assert.equal(s.server.incomplete?.kind, 'unreadable primary')
    assert.match(s.keys.get('members/a') ?? '', /"nosync": ?true/)
  }
})

test('a crashed primary whose WAL was unreadable does not offer itself as a source of copies', async () => {
  const s = crashedPrimary(new Scene().leader('b'))
  s.tags = { clonefrom: true }
  s.server.wal = { damage: 'pg_wal cannot be read' }
  for (let i = 0; i < 4; i++) await s.cycle()
  assert.match(s.keys.get('members/a') ?? '', /"state": ?"running"/)
  assert.doesNotMatch(s.keys.get('members/a') ?? '', /"clonefrom": ?true/)
})

test('a former primary whose disk was restored to before its promotion stays out of the election, but a member whose promotion only failed takes part', async () => {
  for (const [history, doubt] of [
    [[[1, 1100, 'no recovery target specified']], 'lost'],
    [[], undefined],
  ] as const) {
    const s = quorum('a', 'b,c').stopped('in archive recovery')
    s.keys.set('status', printJson({ optime: 1200, timeline: 2, last_leader: { ...LAST_LEADER, name: 'a' } }))
    s.keys.set('history', JSON.stringify(history))
    for (let i = 0; i < 3; i++) await s.cycle()
    assert.equal(s.server.incomplete?.kind, doubt)
    assert.equal(s.did('acquire'), doubt === undefined)
  }
})

test('a primary whose WAL ends before the position that it published stays out of the election, even while the others are down', async () => {
  const s = crashedPrimary(quorum('a', 'b,c'))
  s.keys.set('status', printJson({ optime: 1200, last_leader: { ...LAST_LEADER, name: 'a' } }))
  for (let i = 0; i < 4; i++) await s.cycle()
  assert.equal(s.server.incomplete?.kind, 'lost')
  assert.equal(s.did('single user recovery') || s.did('acquire'), false)
  assert.match(s.problems.list[0]?.text ?? '', /its WAL ends at 0\/3E8, but it had flushed 0\/4B0/)
})

test('a standby whose WAL ends before the published position of its replication slot stays out of the election, unless a torn last record can explain the gap', async () => {
  for (const [slot, doubt] of [
    [1200, 'lost'],
    [1000, undefined],
    [0x2000, undefined],
    [0x1000000, undefined],
  ] as const) {
    const s = quorum().stopped('in archive recovery').peer('c', { follows: 'a' })
    s.keys.set('status', printJson({ optime: 1200, slots: { a: slot, c: 1200 } }))
    for (let i = 0; i < 3; i++) await s.cycle()
    assert.equal(s.server.incomplete?.kind, doubt)
    assert.equal(s.did('acquire'), doubt === undefined)
  }
})

test('a member with unreadable WAL stays out of the election and deletes nothing, until a manual failover names it', async () => {
  const s = crashedPrimary(new Scene())
  s.server.wal = { damage: 'pg_wal cannot be read after 0/3E8, but goes on at 0/1000028' }
  for (let i = 0; i < 4; i++) await s.cycle()
  assert.deepEqual(
    s.calls.filter((call) => /acquire|single user|remove|rewind|move/.test(call)),
    [],
  )
  assert.match(s.problems.list[0]?.text ?? '', /It may hold commits that no other member has/)
  assert.equal((await s.request({ member: 'a' }).cycle()).rule, 'promote-by-acquiring')
})

test('a newly copied member that the sync key names stays out of elections until it has streamed from a primary', async () => {
  const s = quorum().leader('b').peer('c', { follows: 'a' })
  s.keys.set('status', printJson({ optime: 1000 }))
  Object.assign(s.server, { directory: { kind: 'empty' }, alive: false, streams: false })
  await s.cycle()
  assert.equal(s.server.incomplete?.kind, 'copy')
  s.server.directory = { kind: 'present' }
  await s.leader(null).cycle()
  assert.equal(s.did('acquire'), false)
  s.server.streams = true
  await s.leader('b').cycle()
  assert.equal(s.server.incomplete, null)
})

test("until it is a primary itself, a new leader keeps the status key's peer_lease flag, which says that fast failover may have suspended the old primary, even if fast failover is off", async () => {
  const s = new Scene().leader(null)
  s.keys.set('status', printJson({ optime: 1000, last_leader: { ...LAST_LEADER, name: 'a', peer_lease: true } }))
  const written: (boolean | undefined)[] = []
  s.ha.dcs.writeStatus = async ({ leader }) => (written.push(leader?.hasPeerLease), { kind: 'done', value: undefined })
  Object.assign(s.ha.lifecycle, { promote: async () => ((s.server.role = 'promoted'), 'promoted') })
  await s.cycle()
  s.server.lsn += 1
  await s.cycle()
  await s.primary().cycle()
  assert.deepEqual(written, [true, true, undefined])
})
