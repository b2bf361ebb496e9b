import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SyncState } from '../../../cluster/keys/sync-state.ts'
import { timeline } from '../../../cluster/wal/timeline.ts'
import { walEnd } from '../../../cluster/wal/wal-end.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import { type CandidateFacts, compareCandidate, peerVerdict } from './comparison.ts'

const OWN: CandidateFacts = {
  name: 'b',
  lsn: walEnd(100),
  timeline: timeline(1),
  priority: 1,
  quorum: null,
  syncLeader: null,
  formerLeader: 'a',
  reservedTimeline: null,
}

function standby(name: string, position: number, tags = {}): PeerStatus {
  return {
    kind: 'reachable',
    name,
    inRecovery: true,
    lsn: walEnd(position),
    role: 'replica',
    timeline: timeline(1),
    tags,
    watchdogFailed: false,
  }
}

function primary(name: string): PeerStatus {
  return { ...standby(name, 0), inRecovery: false } as PeerStatus
}

const gone = (name: string): PeerStatus => ({ kind: 'unreachable', name })

function quorum(leader: string, voters: readonly string[], votes: number): SyncState {
  return { version: null, leader, voters, quorum: votes }
}

const ASYNCHRONOUS: readonly (readonly [
  title: string,
  answers: readonly PeerStatus[],
  own: Partial<CandidateFacts>,
  won: boolean,
])[] = [
  ['no other member answers', [gone('a'), gone('c')], {}, true],
  ['all other members are behind', [standby('c', 99)], {}, true],
  ['another member has the same position and priority', [standby('c', 100)], {}, true],
  ['another member is ahead', [standby('c', 101)], {}, false],
  [
    'another member has the same position and a higher priority',
    [standby('c', 100, { failover_priority: 2 })],
    {},
    false,
  ],
  ['a member with a higher priority is behind', [standby('c', 99, { failover_priority: 2 })], {}, true],
  [
    'the former leader is back as a standby with a higher priority',
    [standby('a', 100, { failover_priority: 2 })],
    {},
    true,
  ],
  ['a member that must not be promoted is ahead', [standby('c', 101, { nofailover: true })], {}, true],
  ['another member is ahead on a timeline that has ended', [standby('c', 200)], { timeline: timeline(2) }, true],
  ['another member is on a newer timeline', [{ ...standby('c', 90), timeline: timeline(2) } as PeerStatus], {}, false],
  [
    'a member that does not report its timeline is ahead',
    [{ ...standby('c', 101), timeline: null } as PeerStatus],
    {},
    false,
  ],
  ['a primary still runs', [gone('c'), primary('a')], {}, false],
  [
    'a primary still runs on a member that must not be promoted',
    [{ ...primary('a'), tags: { nofailover: true } } as PeerStatus],
    {},
    false,
  ],
]

for (const [title, answers, own, won] of ASYNCHRONOUS) {
  test(`this member ${won ? 'competes for the lock' : 'stands back'} if ${title}`, () => {
    assert.equal(compareCandidate({ ...OWN, ...own }, answers).won, won)
  })
}

test('with synchronous replication a member wins although the former leader is ahead of it', () => {
  const counted = compareCandidate({ ...OWN, syncLeader: 'a' }, [standby('a', 200)])
  assert.equal(counted.won, true)
  assert.deepEqual(
    counted.notes.map((note) => note.text),
    [
      'Wal position of a is ahead of my wal position',
      'That does not count: it is the former leader, and its extra WAL was never acknowledged',
    ],
  )
})

const QUORUM: readonly (readonly [title: string, name: string, answers: readonly PeerStatus[], won: boolean])[] = [
  ['it has only one of the two votes that it needs', 'b', [gone('a'), standby('c', 100), gone('d')], false],
  ['it has both votes that it needs', 'b', [gone('a'), standby('c', 100), standby('d', 90)], true],
  [
    'it is outside the sync key, and has two of the three votes that it needs',
    'e',
    [standby('b', 100), standby('c', 100)],
    false,
  ],
  [
    'it is outside the sync key, and has all three votes that it needs',
    'e',
    [standby('b', 100), standby('c', 100), standby('d', 100)],
    true,
  ],
  ['it is the leader of the sync key, even though no other member answers', 'a', [gone('b'), gone('c')], true],
]

test('in quorum mode a member with more WAL on a timeline that has ended neither blocks the election nor gives a vote', () => {
  const sync = quorum('a', ['b', 'c'], 1)
  const own = { ...OWN, timeline: timeline(2), quorum: sync, syncLeader: 'a' }
  assert.equal(compareCandidate(own, [gone('a'), standby('c', 101)]).won, false)
  assert.equal(compareCandidate(own, [gone('a'), standby('c', 100)]).won, true)
  assert.equal(compareCandidate(own, [standby('a', 101), standby('c', 100)]).won, true)
  assert.equal(compareCandidate({ ...own, quorum: quorum('a', [], 0) }, [standby('a', 101)]).won, false, 'an outsider')
})

test('in quorum mode one member does not vote for another if the timeline of only one of the two is known', () => {
  const own = { ...OWN, quorum: quorum('a', ['b'], 0), name: 'c', syncLeader: 'a' }
  const silent = { ...standby('a', 90), timeline: null } as PeerStatus
  assert.equal(compareCandidate(own, [standby('a', 90)]).won, true)
  assert.equal(compareCandidate(own, [silent]).won, false, 'it may be behind on a timeline that it has just begun')
  assert.equal(compareCandidate({ ...own, timeline: null }, [standby('a', 90)]).won, false)
  assert.equal(compareCandidate({ ...own, timeline: null }, [silent]).won, true, 'positions alone are compared')
})

for (const [title, name, answers, won] of QUORUM) {
  test(`with a sync key of leader a, voters b, c and d, and quorum 2, member ${name} ${won ? 'competes for the lock' : 'stands back'} if ${title}`, () => {
    const sync = quorum('a', ['b', 'c', 'd'], 2)
    assert.equal(compareCandidate({ ...OWN, name, quorum: sync, syncLeader: 'a' }, answers).won, won)
  })
}

test('the leader of the sync key does not stand back for a member on a timeline that was abandoned before its election (seed 32000364)', () => {
  const on = (position: number, number: number): PeerStatus =>
    ({ ...standby('a', position), timeline: timeline(number) }) as PeerStatus
  const own: CandidateFacts = {
    ...OWN,
    timeline: timeline(9),
    reservedTimeline: timeline(11),
    quorum: quorum('b', ['a', 'c'], 1),
    syncLeader: 'b',
  }
  const wins = (peer: PeerStatus, changes: Partial<CandidateFacts> = {}): boolean =>
    compareCandidate({ ...own, ...changes }, [peer]).won
  assert.equal(wins(on(50, 10)), true)
  assert.equal(peerVerdict(on(50, 10), own), 'passed-over')
  assert.equal(peerVerdict(on(50, 11), own), 'ahead')
  assert.ok(
    compareCandidate(own, [on(50, 10)]).notes.some(
      ({ text }) => text === 'Ignoring timeline 10 of a: it was passed over when this node was elected',
    ),
  )
  assert.equal(wins(on(50, 11)), false, 'somebody has begun the timeline that was reserved, or a later one')
  assert.equal(wins(on(101, 10)), false, 'it may hold what was lost here since')
  assert.equal(wins(on(50, 10), { reservedTimeline: null }), false, 'nobody knows whether it was passed over')
  assert.equal(wins(on(50, 10), { quorum: quorum('a', ['b', 'c'], 1), syncLeader: 'a' }), false, 'another was elected')
  assert.equal(wins(on(50, 10), { quorum: quorum('c', ['a', 'b'], 1), syncLeader: 'c' }), false, 'another was elected')
})

test('a member with more WAL on an older timeline gives a vote only if its replay position shows that the last election abandoned that WAL', () => {
  const wins = (replayed: readonly [lsn: number, timeline: number] | null, reservedTimeline = 2): boolean => {
    const point = replayed && { replayed: { lsn: walEnd(replayed[0]), timeline: timeline(replayed[1]) } }
    const own = {
      ...OWN,
      timeline: timeline(2),
      reservedTimeline: timeline(reservedTimeline),
      quorum: quorum('c', ['a', 'b'], 1),
    }
    return compareCandidate(own, [{ ...standby('a', 900), ...point }]).won
  }
  assert.equal(wins([900, 1]), true)
  assert.equal(wins(null), false)
  assert.equal(wins([90, 1]), false, 'it may have followed to timeline 2 since')
  assert.equal(wins([900, 2]), false)
  assert.equal(wins([900, 1], 3), false, 'timeline 2 may not come from an election')
})

test('a member outside the sync key that lacks its one vote says that no synchronous standby has voted for it', () => {
  const outcome = compareCandidate({ ...OWN, quorum: quorum('a', ['c'], 0) }, [gone('a'), gone('c')])
  assert.equal(!outcome.won && outcome.because, 'it is no synchronous standby, and none has voted for it')
})

test('the leader of the sync key gives way to a member with a higher priority only if that member has enough votes', () => {
  const own = { ...OWN, quorum: quorum('b', ['a', 'c', 'd'], 2), syncLeader: 'b' }
  const preferred = standby('c', 100, { failover_priority: 2 })
  assert.equal(compareCandidate(own, [gone('a'), preferred, gone('d')]).won, true)
  assert.equal(compareCandidate(own, [standby('a', 99), preferred, gone('d')]).won, false)
})
