import assert from 'node:assert/strict'
import { test } from 'node:test'
import { check } from './checker.ts'
import { needsOperator } from './copies.ts'
import type { Destruction, FaultRecord, Read, Write } from './history.ts'
import { READ_ROWS } from './reads.ts'
import { standbysOf } from './tables.ts'

const EXPECTED = {
  mode: 'quorum',
  ttlMs: 30_000,
  loopWaitMs: 0,
  retryTimeoutMs: 0,
  maximumLag: 0,
  accounts: 0,
  openingBalance: 0,
} as const

/** Row `id` is sent at `id` seconds, and acknowledged 10 ms later, while commits wait for one standby. */
function row(id: number, change: Partial<Write> = {}): Write {
  const times = { sentAt: id * 1000, at: id * 1000 + 10 }
  return { client: 'rows1', node: 'n1', id, position: id, timeline: 1, standbys: 1, ...times, ...change }
}

const onN3 = (id: number) => row(id, { node: 'n3', timeline: 2 })
const unanswered = (id: number) => row(id, { at: null, position: null, timeline: null })

function read(node: string, second: number, newest: readonly number[], isPrimary = true): Read {
  return { node, sentAt: second * 1000, at: second * 1000 + 5, isPrimary, newest }
}

function destroyed(member: string, second: number, backToSecond: number | null = null): Destruction {
  return { member, at: second * 1000, backTo: backToSecond === null ? null : backToSecond * 1000 }
}

function pause(fromSecond: number, toSecond: number, change: Partial<FaultRecord> = {}): FaultRecord {
  const effect = { members: ['n1'], stores: [], isUnavoidable: false, isPause: true }
  return { number: 1, kind: 'pause-host', on: 'n1', from: fromSecond * 1000, to: toSecond * 1000, ...effect, ...change }
}

interface Story {
  readonly rows: readonly Write[]
  readonly lost?: readonly number[]
  readonly reads?: readonly Read[]
  readonly faults?: readonly FaultRecord[]
  readonly destructions?: readonly Destruction[]
  readonly isStrict?: boolean
}

function judge({ rows, lost = [], reads = [], faults = [], destructions = [], isStrict = false }: Story) {
  const kept = new Set(rows.map(({ id }) => id).filter((id) => !lost.includes(id)))
  const final = { rows: kept, transfers: new Map(), balances: new Map(), lists: new Map() }
  const history = { rows, reads, transfers: [], appends: [], totals: [], streams: [] }
  return check(history, final, faults, { ...EXPECTED, isStrict }, destructions)
}

const rules = (story: Story) => judge(story).violations.map(({ rule }) => rule)

test('it is a violation if a read on a primary lacks a row that was acknowledged before the read was sent', () => {
  const rows = [row(1), row(2), row(3)]
  assert.deepEqual(rules({ rows, reads: [read('n1', 2.5, [2, 1])] }), [])
  assert.deepEqual(rules({ rows, reads: [read('n1', 2.5, [1])] }), ['stale read'])
  assert.deepEqual(rules({ rows, reads: [read('n1', 3.5, [3, 1])] }), ['stale read'], 'a gap')
  assert.deepEqual(rules({ rows, reads: [read('n1', 1.5, [])] }), ['stale read'], 'an empty database')
})

test('a read of the newest rows is valid with or without a write that is still in flight, but is a violation without the last acknowledged write', () => {
  const rows = Array.from({ length: 20 }, (_, i) => row(i + 1))
  const upTo = (id: number) => Array.from({ length: READ_ROWS }, (_, i) => id - i)
  assert.deepEqual(rules({ rows, reads: [read('n1', 20.005, upTo(19)), read('n1', 20.005, upTo(20))] }), [])
  assert.deepEqual(rules({ rows, reads: [read('n1', 20.005, upTo(18))] }), ['stale read'])
})

test('it is a violation if a row that was read on a primary is lost later, even if its commit was never acknowledged', () => {
  const story = { rows: [row(1), unanswered(2), onN3(9)], lost: [2] }
  assert.deepEqual(rules({ ...story, reads: [read('n1', 2.5, [1])] }), [])
  assert.deepEqual(rules({ ...story, reads: [read('n1', 2.5, [2, 1])] }), ['vanished read'])
})

test('a row that was read on a primary and then lost is no violation if its commit was unacknowledged and in flight when a backend crashed', () => {
  const crash = (from: number, to: number, kind = 'crash-loop') => [pause(from, to, { kind, isPause: false })]
  const story = {
    rows: [row(1), unanswered(2), onN3(9)],
    lost: [2],
    reads: [read('n1', 4, [2, 1])],
    faults: crash(3, 5),
  }
  assert.deepEqual([rules(story), judge(story).reads.vanishedAfterCrash], [[], 1])
  for (const faults of [crash(0, 1), crash(5, 6), crash(3, 5, 'kill-postmaster')])
    assert.deepEqual(rules({ ...story, faults }), ['vanished read'])
  assert.deepEqual(rules({ ...story, rows: [row(1), row(2), onN3(9)] }), ['lost', 'vanished read'])
})

test('it is no violation if a read on a standby is stale, or shows a row that is lost later', () => {
  const reads = [read('n2', 1.5, [], false), read('n2', 2.5, [2, 1], false)]
  assert.deepEqual(rules({ rows: [row(1), unanswered(2), onN3(9)], lost: [2], reads }), [])
})

test('a stale read on a host that has just thawed is no violation until its lease guard has had time to run, but is one after that', () => {
  const story = { rows: [row(1), onN3(5)], faults: [pause(2, 10)] }
  const early = judge({ ...story, reads: [read('n1', 10.5, [1])] })
  assert.deepEqual([early.violations, early.reads.staleAfterPause], [[], 1])
  assert.deepEqual(rules({ ...story, reads: [read('n1', 11.5, [1])] }), ['stale read'])
  assert.deepEqual(rules({ ...story, reads: [read('n2', 10.5, [1])] }), ['stale read'], 'another host')
  const agentOnly = [pause(2, 10, { kind: 'freeze-agent', isPause: false })]
  assert.deepEqual(rules({ ...story, faults: agentOnly, reads: [read('n1', 9, [1])] }), ['stale read'])
})

test('it is no violation if a host that has thawed acknowledges a commit from before its freeze, but it is one if it makes a new commit beside the new primary', () => {
  const faults = [pause(2.005, 6)]
  const rows = [row(1), row(2, { at: 6000 }), onN3(4), onN3(7)]
  assert.deepEqual(rules({ rows, faults }), [])
  assert.deepEqual(rules({ rows, faults, lost: [2] }), ['dual write', 'lost'])
  assert.deepEqual(rules({ rows: [row(1), onN3(4), row(6), onN3(7)], faults }), ['dual write'])
})

const LOSS = { rows: [row(1), row(2), row(3), onN3(20)], lost: [2, 3] }
const isExcused = (story: Partial<Story>) => !rules({ ...LOSS, ...story }).includes('lost')

test('the loss of a commit is no violation if the disks of its primary and of as many standbys as it waited for are destroyed', () => {
  const verdict = judge({ ...LOSS, destructions: [destroyed('n1', 4), destroyed('n2', 4)] })
  assert.deepEqual([verdict.violations, verdict.lost, verdict.destroyed], [[], 2, 2])
  assert.equal(isExcused({ destructions: [destroyed('n1', 4)] }), false)
  assert.equal(isExcused({ destructions: [destroyed('n1', 4), destroyed('n1', 5)] }), false, 'one disk twice')
  assert.equal(isExcused({ destructions: [destroyed('n2', 4), destroyed('n3', 4)] }), false, 'the primary has it')
  const rows = LOSS.rows.map((one) => ({ ...one, standbys: 2 }))
  assert.equal(isExcused({ rows, destructions: [destroyed('n1', 4), destroyed('n2', 4)] }), false, 'ANY 2')
})

test('the loss of a commit that waited for no standby is excused if the disk of its primary is destroyed, except in strict mode', () => {
  const story = { rows: LOSS.rows.map((one) => ({ ...one, standbys: 0 })), destructions: [destroyed('n1', 4)] }
  assert.equal(isExcused(story), true)
  assert.equal(isExcused({ ...story, isStrict: true }), false)
})

test('a disk that was destroyed before a commit, or after the cluster went on without that commit, does not excuse its loss', () => {
  assert.equal(isExcused({ destructions: [destroyed('n1', 4), destroyed('n2', 0.5)] }), false)
  assert.equal(isExcused({ destructions: [destroyed('n1', 4), destroyed('n2', 30)] }), false)
})

test('a disk that was reverted to a snapshot excuses only the loss of commits made after the snapshot', () => {
  assert.equal(isExcused({ destructions: [destroyed('n1', 4, 1.5), destroyed('n2', 4)] }), true)
  assert.equal(isExcused({ destructions: [destroyed('n1', 4, 2.5), destroyed('n2', 4)] }), false)
})

test('destroyed disks do not excuse the loss of a commit if a read saw that commit on a member whose disk survived, or on a member after its destroyed disk was replaced', () => {
  const destructions = [destroyed('n1', 4), destroyed('n2', 4)]
  assert.equal(isExcused({ destructions, reads: [read('n2', 3.5, [3], false)] }), true)
  assert.equal(isExcused({ destructions, reads: [read('n3', 3.5, [1], false)] }), true)
  assert.equal(isExcused({ destructions, reads: [read('n3', 3.5, [2], false)] }), false)
  assert.equal(isExcused({ destructions, lost: [2], reads: [read('n3', 3.5, [3], false)] }), false, 'a later row')
  assert.equal(isExcused({ destructions, reads: [read('n2', 10, [3], false)] }), false)
})

test('the loss of a row that a read has shown is no violation if all disks with a copy of it are destroyed', () => {
  const story = { ...LOSS, reads: [read('n1', 3.5, [3, 2, 1])] }
  assert.deepEqual(rules({ ...story, destructions: [destroyed('n1', 4), destroyed('n2', 4)] }), [])
})

test('a need for manual repair is expected only after the loss of the Raft majority, or of all copies of a commit', () => {
  const three = { size: 3, primaries: ['n1'], standbys: 1 }
  assert.equal(needsOperator([], { ...three, standbys: 0 }), false)
  assert.equal(needsOperator(['n1'], three), false)
  assert.equal(needsOperator(['n1'], { ...three, standbys: 0 }), true)
  assert.equal(needsOperator(['n2', 'n3'], three), true)
  assert.equal(needsOperator(['n1', 'n2'], { ...three, size: 5 }), true)
  assert.equal(needsOperator(['n1', 'n2'], { ...three, size: 5, standbys: 2 }), false)
  assert.equal(needsOperator(['n2', 'n3'], { ...three, size: 5 }), false)
})

test('the number of standbys is read from every form of synchronous_standby_names', () => {
  const values = ['', '*', 'n2', 'ANY 1 (n2,n3)', 'ANY 2 (*)', '2 (n2,n3)', 'FIRST 3 (a,b,c)']
  assert.deepEqual(values.map(standbysOf), [0, 1, 1, 1, 2, 2, 3])
})
