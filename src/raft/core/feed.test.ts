import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FollowerFeed } from './feed.ts'
import { RaftLog } from './log.ts'
import { NOBODY } from './membership.ts'
import { type Entry, NOTHING_RESTORED, nodeId } from './types.ts'

const TIMING = { heartbeatTicks: 2, electionTicks: 5, jitterTicks: 0 }

/**
 * Returns the leader's feed for a follower that has the entries up to `start`. The log has 100 entries of term 2, and one entry fills an append
 * message.
 */
function feedAfter(start: number) {
  const entries = Array.from({ length: 100 }, (_, i): Entry => ({ index: i + 1, term: 2, body: { kind: 'nothing' } }))
  const log = new RaftLog({ ...NOTHING_RESTORED, entries })
  const feed = new FollowerFeed(log, { id: nodeId('a'), ...TIMING, appendBytesMax: 100, random: () => 0 }, start)
  const drain = (): (number | string)[] => {
    const body = feed.nextMessage(false)
    if (!body) return []
    return [...(body.kind === 'append' ? body.entries.map(({ index }) => index) : [body.kind]), ...drain()]
  }
  const reject = (index: number, hint: number): boolean =>
    feed.goBack({ kind: 'append-rejected', index, hint, hintTerm: 2 })
  const compact = (index: number): void => log.compact({ index, term: 2, membership: NOBODY, data: '' }, index + 1)
  const wait = (ticks: number): void => {
    for (let i = 0; i < ticks; i += 1) feed.tick()
    feed.recordAnswer()
  }
  return { feed, drain, reject, compact, wait }
}

test('the leader sends a follower only a limited window of unacknowledged entries, and sends more only after an acknowledgement', () => {
  const { feed, drain, compact, wait } = feedAfter(0)
  assert.deepEqual(drain(), [1, 2, 3, 4, 5, 6, 7, 8])
  wait(1000)
  compact(2)
  assert.deepEqual(drain(), [])
  feed.acknowledge(2)
  assert.deepEqual(drain(), [9, 10])
})

test('if one lost append causes several rejections, the leader resends the entries only once per tick', () => {
  const { drain, reject, wait } = feedAfter(96)
  drain()
  assert.ok(reject(98, 97))
  assert.deepEqual(drain(), [98, 99, 100])
  assert.ok(!reject(99, 97))
  wait(1)
  assert.ok(reject(100, 97))
  assert.deepEqual(drain(), [98, 99, 100])
})

test('a late rejection does not make the leader resend an acknowledged entry', () => {
  const { feed, drain, reject } = feedAfter(96)
  drain()
  feed.acknowledge(98)
  assert.ok(!reject(97, 96))
  reject(99, 96)
  assert.deepEqual(drain(), [99, 100])
  assert.equal(feed.match, 98)
})

test('the leader sends a snapshot again only after a lost connection or a timeout', () => {
  const { feed, drain, reject, compact, wait } = feedAfter(1)
  compact(100)
  assert.deepEqual(drain(), ['snapshot'])
  for (const giveUp of [() => feed.connectionLost(), () => wait(1)]) {
    wait(20 * TIMING.electionTicks - 1)
    feed.acknowledge(2)
    assert.ok(!reject(100, 1))
    assert.equal(feed.nextMessage(true), null)
    giveUp()
    assert.deepEqual(drain(), ['snapshot'])
  }
})

test('the leader sends no entries to a silent follower until it hears from that follower again', () => {
  const { feed, drain } = feedAfter(99)
  for (let i = 0; i <= TIMING.electionTicks; i += 1) feed.tick()
  assert.deepEqual(drain(), [])
  feed.recordAnswer()
  assert.deepEqual(drain(), [100])
})
