import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import { type Body, type Entry, type Message, NOTHING_RESTORED, nodeId, type Snapshot } from '../core/types.ts'
import type { Command } from '../kv/command.ts'
import { KeyValues } from '../kv/key-values.ts'
import { Replica } from './replica.ts'

const [A, B] = [nodeId('a#1'), nodeId('b#1')]
const ignore = (): void => {}

test('a snapshot from the leader that arrives while earlier entries are being written is written and applied after them, without a compaction', () => {
  const raft = { id: B, heartbeatTicks: 2, electionTicks: 5, jitterTicks: 0, appendBytesMax: 1e6, random: () => 0 }
  const options = { raft, now: () => 0 as Instant, firstRead: 1, snapshotEvery: 2, keepEntries: 1 }
  const replica = new Replica(options, NOTHING_RESTORED)
  const step = (body: Body): void => replica.step({ from: A, to: B, term: 1, body })
  const entries: Entry[] = [1, 2, 3].map((index) => ({ index, term: 1, body: { kind: 'nothing' } }))
  step({ kind: 'append', prevIndex: 0, prevTerm: 0, entries, commit: 3 })
  const applied: number[] = []
  const work = replica.work(ignore, (round) => applied.push(round.length))
  assert.equal(work.next().value?.entries.length, 3)
  const data = new KeyValues().snapshot()
  const membership = { voters: [A, B], learners: [] }
  step({ kind: 'snapshot', snapshot: { index: 10, term: 1, membership, data } })
  assert.deepEqual(
    [...work].map((job) => ('compactTo' in job ? 'a compaction' : job.snapshot?.index)),
    [10],
  )
  assert.deepEqual(applied, [3, 0])
  assert.equal(replica.kvs.index, 10)
  assert.equal(replica.raft.status.applied, 10)
})

test('a lease expires on time if its holder fails together with the Raft leader, because the new leader does not restart its TTL', () => {
  const TTL_MS = 10_000
  const TIMING = { tickMs: 250, heartbeatTicks: 2, electionTicks: 5, jitterTicks: 3 }
  const voters = [A, B, nodeId('c#1')]
  const snapshot = { index: 1, term: 0, membership: { voters, learners: [] }, data: '' }
  let now = 0
  let running = voters.map((id, i) => {
    const raft = { ...TIMING, id, appendBytesMax: 1e6, random: () => i / voters.length }
    const options = { raft, now: () => now as Instant, firstRead: 1, snapshotEvery: 1000, keepEntries: 1000 }
    return { id, replica: new Replica(options, { ...NOTHING_RESTORED, snapshot }) }
  })
  const deliver = (message: Message): void => running.find(({ id }) => id === message.to)?.replica.step(message)
  const runUntil = (at: number): void => {
    while (now < at) {
      now += TIMING.tickMs
      for (const { replica } of running) replica.tick()
      for (let hop = 0; hop < 10; hop += 1) for (const { replica } of running) Array.from(replica.work(deliver, ignore))
    }
  }
  const leases = (): readonly number[] => running.map(({ replica }) => replica.kvs.leases.size)
  runUntil(5000)
  const leader = running.find(({ replica }) => replica.raft.isLeader)
  assert.ok(leader)
  let session = 0
  leader.replica.submit({ kind: 'open' }, (outcome) => {
    if ('result' in outcome && outcome.result.kind === 'opened') session = outcome.result.session
  })
  runUntil(6000)
  const branches = [{ conditions: [], changes: [{ kind: 'lease', lease: 'a', ttlMs: TTL_MS } as const] }]
  const grant: Command = { kind: 'transaction', session, request: 1, answeredBelow: 1, transaction: { branches } }
  leader.replica.submit(grant, () => {})
  runUntil(9000)
  running = running.filter((one) => one !== leader)
  runUntil(6000 + TTL_MS)
  assert.deepEqual(leases(), [1, 1])
  runUntil(6000 + TTL_MS + 1000)
  assert.deepEqual(leases(), [0, 0])
})

test('if a new leader replaces the last entry while the entries are being written, the next compaction still keeps the acknowledged entry before it', () => {
  const raft = { id: B, heartbeatTicks: 2, electionTicks: 5, jitterTicks: 0, appendBytesMax: 1e6, random: () => 0 }
  const options = { raft, now: () => 0 as Instant, firstRead: 1, snapshotEvery: 2, keepEntries: 5 }
  const replica = new Replica(options, NOTHING_RESTORED)
  const append = (term: number, prevIndex: number, indexes: readonly number[]): void => {
    const entries: Entry[] = indexes.map((index) => ({ index, term, body: { kind: 'nothing' } }))
    const prevTerm = Math.min(prevIndex, 1)
    replica.step({ from: A, to: B, term, body: { kind: 'append', prevIndex, prevTerm, entries, commit: 2 } })
  }
  const sent: Body[] = []
  const work = replica.work(({ body }) => sent.push(body), ignore)
  const nextJob = (): readonly [string, number[] | undefined] => {
    const job = work.next().value
    return [job && 'compactTo' in job ? 'compaction' : 'write', job?.entries.map(({ index }) => index)]
  }
  append(1, 0, [1, 2, 3, 4])
  assert.deepEqual(nextJob(), ['write', [1, 2, 3, 4]])
  append(2, 3, [4])
  assert.deepEqual(nextJob(), ['compaction', [3]])
  assert.deepEqual(sent, [{ kind: 'append-accepted', index: 4 }])
  assert.deepEqual(nextJob(), ['write', [4]])
})

test('a snapshot that arrives during the write of an earlier one is written too, with the entries after it', () => {
  const raft = { id: B, heartbeatTicks: 2, electionTicks: 5, jitterTicks: 0, appendBytesMax: 1e6, random: () => 0 }
  const options = { raft, now: () => 0 as Instant, firstRead: 1, snapshotEvery: 100, keepEntries: 1 }
  const replica = new Replica(options, NOTHING_RESTORED)
  const step = (body: Body): void => replica.step({ from: A, to: B, term: 1, body })
  const snapshot = (index: number): Snapshot => ({
    index,
    term: 1,
    membership: { voters: [A, B], learners: [] },
    data: '',
  })
  const work = replica.work(ignore, ignore)
  step({ kind: 'snapshot', snapshot: snapshot(10) })
  assert.deepEqual(work.next().value, { snapshot: snapshot(10), entries: [], hardState: { term: 1, vote: null } })
  const entries: Entry[] = [{ index: 12, term: 1, body: { kind: 'nothing' } }]
  step({ kind: 'snapshot', snapshot: snapshot(11) })
  step({ kind: 'append', prevIndex: 11, prevTerm: 1, entries, commit: 12 })
  assert.deepEqual([...work], [{ snapshot: snapshot(11), entries, hardState: null }])
  assert.equal(replica.kvs.index, 12)
})
