import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Json } from '../../../cluster/text/json.ts'
import type { Session } from '../../../ports/activity.ts'
import { readActivity, sessionStateText, terminateCommand, waitingOrder } from './activity.ts'

const session = (pid: number, blockedBy: readonly number[] = [], changes: Partial<Session> = {}): Session => ({
  pid,
  database: 'shop',
  user: 'web',
  application: '',
  client: '',
  state: blockedBy.length > 0 ? 'active' : 'idle in transaction',
  forMs: 60_000,
  transactionMs: 60_000,
  waitsFor: blockedBy.length > 0 ? 'Lock: transactionid' : null,
  blockedBy,
  query: null,
  isQueryCut: false,
  cpu: null,
  memoryBytes: null,
  readBytesPerSecond: null,
  writtenBytesPerSecond: null,
  ...changes,
})

const order = (...sessions: readonly Session[]): readonly string[] =>
  waitingOrder(sessions).map(({ item: { pid }, depth, below }) => `${'>'.repeat(depth)}${pid}:${below}`)

test('waiting sessions are listed beneath the session that blocks them, and the session that blocks the most comes first', () => {
  assert.deepEqual(order(session(1), session(3, [2]), session(4, [3, 2]), session(2)), ['2:2', '>3:1', '>>4:0', '1:0'])
})

test('after the blocking sessions, the others are sorted by CPU use, but a session that uses only 1% of a CPU is not moved up', () => {
  const using = (pid: number, cpu: number): Session => session(pid, [], { cpu })
  const all = order(using(1, 0), using(2, 0.01), using(3, 0.05), using(4, 0.9), session(5), session(6, [5]))
  assert.deepEqual(all, ['5:1', '>6:0', '4:0', '3:0', '1:0', '2:0'])
})

test('sessions that wait for each other, for themselves or for an unlisted session are each listed exactly once', () => {
  assert.deepEqual(order(session(1, [2]), session(2, [1])), ['1:1', '>2:0'])
  assert.deepEqual(order(session(1, [1]), session(2, [99])), ['1:0', '2:0'])
})

test('only an idle session that blocks others gets a command to terminate it', () => {
  const commands = (...sessions: readonly Session[]) => waitingOrder(sessions).map(terminateCommand)
  assert.deepEqual(commands(session(1), session(2, [1])), ['SELECT pg_terminate_backend(1)', null])
  assert.deepEqual(commands(session(1)), [null])
  assert.deepEqual(commands(session(1, [], { state: 'active' }), session(2, [1])), [null, null])
})

test('the text of a session says what it waits for, and for how long', () => {
  assert.equal(sessionStateText(session(1, [2, 3])), 'waits for 2 and 3 (Lock: transactionid), for 60 s')
  assert.equal(
    sessionStateText(session(1, [], { transactionMs: 600_000 })),
    'idle in transaction for 60 s, transaction 10 min',
  )
})

test('an activity document survives a round trip through JSON, and a malformed one is read without an error', () => {
  const activity = {
    host: {
      processors: 4,
      busy: { work: 0.2, disk: 0.1, stolen: 0 },
      load: [1, 2, 3],
      memory: { totalBytes: 5, freeBytes: 2 },
      stalled: { cpu: 0, disk: 0.4, memory: 0 },
    },
    sessions: {
      connections: 2,
      connectionsMax: 100,
      active: 1,
      sessions: [session(1, [2]), session(2)],
      background: [
        { pid: 3, type: 'checkpointer', cpu: 0.5, memoryBytes: 6, readBytesPerSecond: 7, writtenBytesPerSecond: 8 },
      ],
    },
    processes: null,
    devices: [
      {
        of: 'data',
        name: 'sda',
        reason: null,
        rates: {
          readBytesPerSecond: 1,
          writtenBytesPerSecond: 2,
          requestsPerSecond: 3,
          waitMs: 4,
          utilization: 0.5,
          inFlight: 6,
        },
      },
      { of: 'wal', name: null, reason: 'none', rates: null },
    ],
    unreadable: ['EACCES'],
  }
  assert.deepEqual(readActivity(JSON.parse(JSON.stringify(activity)) as Json), activity)
  assert.equal(readActivity({ host: 5 }), null)
  assert.deepEqual(readActivity({ host: {}, sessions: { sessions: [5, { pid: 'x' }] } })?.sessions?.sessions, [])
})
