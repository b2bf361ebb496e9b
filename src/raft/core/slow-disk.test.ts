import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Raft } from './raft.ts'
import { type Body, nodeId } from './types.ts'

const [A, B, C] = [nodeId('a'), nodeId('b'), nodeId('c')]
const ELECTION_TICKS = 5

/** Returns a follower of the leader B that has begun to write an entry to its disk. */
function writingFollower() {
  const timing = { heartbeatTicks: 2, electionTicks: ELECTION_TICKS, jitterTicks: 0 }
  const snapshot = { index: 1, term: 1, membership: { voters: [A, B, C], learners: [] }, data: '' }
  const restored = { hardState: { term: 1, vote: null }, snapshot, entries: [] }
  const raft = new Raft({ id: A, ...timing, appendBytesMax: 1e6, random: () => 0 }, restored)
  const hear = (body: Body): void => raft.step({ from: B, to: A, term: raft.term, body })
  const append = (index: number): void => {
    const entries = [{ index, term: 1, body: { kind: 'nothing' } }] as const
    hear({ kind: 'append', prevIndex: index - 1, prevTerm: 1, entries, commit: 1 })
  }
  /** Delivers a heartbeat during the disk sync, and returns the kinds of the messages that the follower sends at its next tick. */
  const heartbeat = (): string[] => {
    hear({ kind: 'heartbeat', commit: 1, round: 1 })
    return raft.tick(true).map(({ body }) => body.kind)
  }
  append(2)
  const flush = raft.flush(() => {})
  flush.next()
  return { raft, hear, append, heartbeat, flush }
}

test('during a slow disk sync a follower answers heartbeats but acknowledges no entry, and after 16 election timeouts it stops answering', () => {
  const { raft, append, heartbeat } = writingFollower()
  raft.tick(true)
  append(3)
  for (let tick = 2; tick <= 16 * ELECTION_TICKS; tick += 1) assert.deepEqual(heartbeat(), ['heartbeat-answer'])
  assert.deepEqual(heartbeat(), [])
})

test('a slow disk sync lengthens the election timeout by twice its duration, up to a limit, and a fast sync does not', () => {
  const extraTicksAfter = (syncTicks: number): number => {
    const { raft, hear, heartbeat, flush } = writingFollower()
    for (let tick = 0; tick < syncTicks; tick += 1) heartbeat()
    flush.next()
    raft.flush(() => {}).next()
    hear({ kind: 'heartbeat', commit: 1, round: 2 })
    let ticks = 0
    for (; raft.leader !== null && ticks < 1000; ticks += 1) raft.tick()
    return ticks - ELECTION_TICKS
  }
  assert.equal(extraTicksAfter(0), 0)
  assert.equal(extraTicksAfter(1), 0)
  assert.equal(extraTicksAfter(9), 18)
  assert.equal(extraTicksAfter(500), 16 * ELECTION_TICKS)
})

test('a late vote still elects the candidate, but a duplicate of that vote does not restore a leader that has stepped down', () => {
  const { raft, hear, flush } = writingFollower()
  const roleAfterTimeouts = (): string => {
    for (let tick = 0; tick < 3 * ELECTION_TICKS; tick += 1) raft.tick()
    hear({ kind: 'vote-answer', granted: true })
    return raft.status.role
  }
  flush.next()
  hear({ kind: 'campaign-now' })
  assert.equal(roleAfterTimeouts(), 'leader')
  assert.equal(roleAfterTimeouts(), 'pre-candidate')
})
