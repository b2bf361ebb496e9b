import assert from 'node:assert/strict'
import { test } from 'node:test'
import { analyseRecording } from './checker.ts'
import type { Attempt } from './record.ts'
import { commitsOn, FAILOVER, follows, recorded, reported, silent, steadily } from './testing/recordings.ts'

const NO_LIMITS = { outageMs: null, lost: 0, recoveryMs: null }
const fromDb1 = { target: 'db1', sentAt: 2010, at: 2020 }

test('a recorded failover is reported with one outage, no split-brain, and the times until one standby and until all members follow the new primary', () => {
  const found = analyseRecording(recorded(FAILOVER))
  assert.deepEqual(found.outages, [{ fromMs: 2000, toMs: 6000, ms: 4000, isOver: true }])
  assert.deepEqual([found.faultAtMs, found.lost, found.twoWriters, found.cutOff], [2000, 0, [], []])
  assert.deepEqual(found.primaries, ['db1', 'db2'])
  assert.deepEqual(found.redundancy, { oneStandbyMs: 5000, allMembersMs: 7000 })
  assert.deepEqual(found.errors, [{ member: 'db1', text: 'no answer within 2 s', count: 50, fromMs: 4000, toMs: 8900 }])
  assert.deepEqual(
    found.lanes[0]?.spans.map(({ state }) => state),
    ['commits', 'silent', 'follows'],
  )
})

test('acknowledged rows that the final primary lacks are reported as lost, even if their acknowledgement came late', () => {
  const late: Attempt = { ...fromDb1, kind: 'acknowledged', seq: 1, server: '1/a', at: 4500, isLate: true }
  const found = analyseRecording(recorded([...FAILOVER, late], {}, [1900, 2000, 1]))
  assert.deepEqual(found.losses, [{ member: 'db1', rows: [1900, 2000, 1], fromMs: 1900, toMs: 4500 }])
  assert.deepEqual([found.lost, found.outage.ms], [3, 4000], 'the late answer ends no outage')
})

test('a commit that got no answer, or that PostgreSQL answered with a warning, is not reported as lost and does not end an outage', () => {
  const doubtful: readonly Attempt[] = [
    { ...fromDb1, kind: 'unknown', seq: 1, error: 'Connection terminated', isAnswer: false },
    { ...fromDb1, kind: 'unknown', seq: 2000, error: 'Connection terminated', isAnswer: false },
    { ...fromDb1, kind: 'warned', seq: 3, error: 'WARNING: canceling wait', at: 3500 },
  ]
  const { lost, unknown, warned, outage } = analyseRecording(recorded([...FAILOVER, ...doubtful]))
  assert.deepEqual([lost, unknown, warned, outage.ms], [0, { count: 2, present: 1 }, { count: 1, present: 0 }, 4000])
})

test('if the rows could not be read at the end of the drill, the number of lost commits is unknown and the result is inconclusive', () => {
  const recording = recorded(FAILOVER, { final: { kind: 'unread', reason: 'no leader' } })
  const { lost, result } = reported(recording, { limits: { ...NO_LIMITS, lost: 0 } })
  assert.deepEqual([lost, result], [null, 'inconclusive'])
})

test('two servers whose acknowledged commits interleave are reported as two writers and fail the drill, even on timelines of the same number', () => {
  const both = [...steadily('db1', 100, 5000, commitsOn('2/a')), ...steadily('db2', 3050, 12_050, commitsOn('2/b'))]
  const report = reported(recorded(both))
  assert.deepEqual(report.twoWriters, [{ members: ['db1', 'db2'], fromMs: 3050, toMs: 4999 }])
  assert.equal(report.result, 'failed')
})

test('a delayed acknowledgement, a switchover and back, and two addresses of one server are not reported as two writers', () => {
  const delayed: Attempt = { ...fromDb1, kind: 'acknowledged', seq: 1, server: '1/a', at: 8000, isLate: true }
  const back = ['1/a', '2/b', '3/a'].flatMap((server, i) =>
    steadily(server === '2/b' ? 'db2' : 'db1', 100 + i * 4000, 4000 + i * 4000, commitsOn(server)),
  )
  const twice = [...FAILOVER, ...steadily(null, 150, 1950, commitsOn('1/a'))]
  for (const attempts of [[...FAILOVER, delayed], back, twice])
    assert.deepEqual(analyseRecording(recorded(attempts)).twoWriters, [])
})

test("the outage at the application's address is measured separately, and fails the drill if it exceeds the limit", () => {
  const via = [...steadily(null, 100, 2000, commitsOn('1/a', 1)), ...steadily(null, 7500, 12_000, commitsOn('2/b', 1))]
  const report = reported(recorded([...FAILOVER, ...via]), { limits: { ...NO_LIMITS, outageMs: 5000 } })
  assert.deepEqual([report.outage.ms, report.applicationOutage?.ms, report.result], [4000, 5500, 'failed'])
})

test('an outage that lasts until the drill ends is reported as not over, and no time is given until all members follow', () => {
  const attempts = FAILOVER.filter(({ at }) => at < 5500)
  const { outage, redundancy } = analyseRecording(recorded(attempts, { endedAt: 5500 }))
  assert.deepEqual(outage, { fromMs: 2000, toMs: 5500, ms: 3500, isOver: false })
  assert.equal(redundancy.allMembersMs, null)
})

test('a drill that gets answers only from the member on its own host reports that it was cut off from the network, and is inconclusive instead of failed', () => {
  const heard = FAILOVER.filter(({ target, at }) => target === 'db1' || at <= 2000 || at >= 9000)
  const local = steadily('db1', 2150, 8950, () => ({ kind: 'standby', newest: null }))
  const limits = { outageMs: 5000, lost: 0, recoveryMs: 1000 }
  const report = reported(recorded([...heard, ...local], { local: 'db1' }), { limits })
  assert.deepEqual([report.cutOff, report.lost, report.result], [[{ fromMs: 2000, toMs: 9000 }], 0, 'inconclusive'])
})

test('a drill on the surviving host of a two-member cluster does not report that it was cut off from the network', () => {
  const pair = FAILOVER.filter(({ target }) => target !== 'db3')
  assert.deepEqual(analyseRecording(recorded(pair, { local: 'db2', expected: ['db1', 'db2'] })).cutOff, [])
})

test('the loss of a standby is reported as a fault without an outage', () => {
  const attempts = [
    ...steadily('db1', 100, 12_000, commitsOn('1/a')),
    ...steadily('db2', 100, 12_000, follows('1/a')),
    ...steadily('db3', 3001, 7901, silent),
    ...steadily('db3', 8000, 12_000, follows('1/a')),
  ]
  const { faultAtMs, outages, redundancy } = analyseRecording(recorded(attempts))
  assert.deepEqual([faultAtMs, outages, redundancy], [3000, [], { oneStandbyMs: 0, allMembersMs: 5000 }])
})

test('a drill passes if its outage, lost commits or recovery time equals the given limit, and fails if it exceeds that limit', () => {
  const recording = recorded(FAILOVER, {}, [2000])
  for (const [name, value] of Object.entries({ outageMs: 4000, lost: 1, recoveryMs: 7000 })) {
    const resultAt = (limit: number): string =>
      reported(recording, { limits: { ...NO_LIMITS, lost: 1, [name]: limit } }).result
    assert.deepEqual([resultAt(value), resultAt(value - 1)], ['passed', 'failed'], name)
  }
})

test('a drill that was interrupted or timed out, or in which a step failed, is inconclusive', () => {
  for (const more of [{ ending: 'interrupted' }, { ending: 'timeout' }, { mishaps: ['It failed.'] }] as const)
    assert.equal(reported(recorded(FAILOVER), more).result, 'inconclusive')
})
