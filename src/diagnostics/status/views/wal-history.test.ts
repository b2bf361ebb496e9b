import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseMember } from '../../../cluster/keys/member.ts'
import { version } from '../../../cluster/keys/stored.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import type { Instant } from '../../../cluster/time.ts'
import { lsn } from '../../../cluster/wal/lsn.ts'
import { timeline } from '../../../cluster/wal/timeline.ts'
import type { WalSample } from '../../../ports/insight.ts'
import type { Observation, WalSender } from '../../../ports/postgres-sql.ts'
import { readSamples, WalHistory } from './wal-history.ts'
import { replicationLag, walRate } from './wal-series.ts'

const member = (name: string, data: JsonObject) => parseMember(name, JSON.stringify(data), version('1'), null)
const MEMBERS = [
  member('n1', { xlog_location: 1 }),
  member('n2', { replication_state: 'streaming', replay_lsn: 1 }),
  member('cascaded', { replication_state: 'streaming', replay_lsn: 1 }),
  member('cut-off', { replay_lsn: 500 }),
]

function sender(applicationName: string, replayed: number): WalSender {
  const positions = { writeLsn: null, flushLsn: null, replayLsn: lsn(replayed) }
  return {
    pid: 1,
    applicationName,
    userName: null,
    clientAddr: null,
    state: 'streaming',
    syncState: 'async',
    syncPriority: 0,
    ...positions,
  }
}

function note(history: WalHistory, second: number, seen: Partial<Observation>, name = 'n1'): void {
  const observation: Observation = {
    at: (second * 1000) as Instant,
    inRecovery: false,
    timeline: timeline(1),
    primaryLsn: lsn(0),
    receivedLsn: lsn(0),
    replayedLsn: lsn(0),
    replayedAt: null,
    replayPaused: false,
    postmasterStartTime: '',
    walReceiver: null,
    walSenders: [],
    slots: [],
    synchronousStandbyNames: '',
    synchronousCommit: 'on',
    hasRestoreCommand: false,
    ...seen,
  }
  history.addObservation(observation, { name, members: MEMBERS, loopWaitMs: 10_000, wallMs: second * 1000 })
}

test('a primary records the lag of its replicas, even of one that has stopped streaming, but not of other replication clients', () => {
  const history = new WalHistory()
  note(history, 0, { primaryLsn: lsn(1000) })
  note(history, 10, { primaryLsn: lsn(3000), walSenders: [sender('n2', 2900), sender('a subscription', 1)] })
  const lag = [
    { member: 'cut-off', bytes: 2500 },
    { member: 'n2', bytes: 100 },
  ]
  assert.deepEqual(history.since(0), [{ at: 10_000, ms: 10_000, walBytes: 2000, isPrimary: true, lag }])
  assert.deepEqual(readSamples(JSON.parse(JSON.stringify({ samples: history.since(0) }))), history.since(0))
  assert.deepEqual([history.since(10_000), readSamples({ state: 'running' })], [[], []])
})

test('a replica records its own lag only while it streams', () => {
  const history = new WalHistory()
  const seen = { inRecovery: true, receivedLsn: lsn(900), replayedLsn: lsn(600) }
  const walReceiver = { status: 'streaming', slotName: null, timeline: null, latestEndLsn: lsn(1000) }
  note(history, 0, seen, 'n2')
  note(history, 10, { ...seen, walReceiver }, 'n2')
  note(history, 20, seen, 'n2')
  assert.deepEqual(
    history.since(0).map(({ lag }) => lag),
    [[{ member: 'n2', bytes: 400 }], []],
  )
})

test('no sample is recorded across a long gap between observations, when the LSN goes back, or for two observations at the same time', () => {
  const history = new WalHistory()
  for (const [second, position] of [
    [0, 100],
    [0, 100],
    [600, 9000],
    [610, 50],
    [620, 70],
  ] as const)
    note(history, second, { primaryLsn: lsn(position) })
  assert.deepEqual(
    history.since(0).map(({ at, walBytes }) => [at, walBytes]),
    [[620_000, 20]],
  )
})

test('three days of observations are thinned to 880 samples, which cover the last day and preserve the WAL rate and a short peak of the lag', () => {
  const history = new WalHistory()
  const end = 3 * 86_400
  for (let second = 0; second <= end; second += 10) {
    const position = 10_000 + second * 7
    const walSenders = [sender('n2', position - (second === end - 80_000 ? 9999 : 1))]
    note(history, second, { primaryLsn: lsn(position), walSenders })
  }
  const samples = history.since(0)
  const histories = new Map([['n1', samples]])
  assert.equal(samples.length, 880)
  assert.ok((samples[0]?.at ?? Number.NaN) < (end - 86_400) * 1000)
  assert.deepEqual(new Set(walRate(histories).map(({ value }) => Math.round(value))), new Set([7]))
  assert.deepEqual(new Set(replicationLag(histories, 'n2').map(({ value }) => value)), new Set([1, 9999]))
})

test("the plots use the primary's samples, and a replica's samples only for times for which no primary has any", () => {
  const sample = (second: number, isPrimary: boolean, bytes: number): WalSample => ({
    at: second * 1000,
    ms: 10_000,
    walBytes: bytes * 10,
    isPrimary,
    lag: [{ member: 'n3', bytes }],
  })
  const histories = new Map([
    ['n3', [11, 21, 31, 41].map((second) => sample(second, false, 1))],
    ['n2', [30, 40].map((second) => sample(second, true, 5))],
  ])
  for (const points of [walRate(histories), replicationLag(histories, 'n3')])
    assert.deepEqual(
      points.map(({ until, value }) => [until / 1000, value]),
      [
        [11, 1],
        [21, 1],
        [30, 5],
        [40, 5],
      ],
    )
})
