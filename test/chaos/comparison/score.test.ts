import assert from 'node:assert/strict'
import { test } from 'node:test'
import { comparisonReport, hasFailed, type Outcome, type Pair, scoreOf, unservedMs } from './score.ts'

const QUIET: Outcome = {
  unservedMs: 0,
  serves: true,
  neededOperator: false,
  acknowledged: 10,
  lost: 0,
  twoPrimariesMs: 0,
  violations: [],
}
const SLOW = { unservedMs: 5001 }

function pair(ours: Partial<Outcome>, theirs: Partial<Outcome> = {}, round = 1): Pair {
  return { round, faults: 'kill-host', matriarch: { ...QUIET, ...ours }, patroni: { ...QUIET, ...theirs } }
}

test('the time without writes includes the gaps at the start and the end of a round, but not a gap of half a second between two writes', () => {
  assert.equal(unservedMs([2000, 2500, 6500], 0, 9500), 9000)
  assert.equal(unservedMs([], 1000, 4000), 3000)
})

test('a round scores worse for Matriarch if only Patroni takes writes again, or Patroni does so over 5 s sooner', () => {
  const pairs = [pair({ unservedMs: 5000 }), pair(SLOW), pair({ serves: false }, SLOW), pair({}, SLOW)]
  assert.deepEqual(pairs.map(scoreOf), ['level', 'worse', 'worse', 'better'])
})

test('a round in which Matriarch is slower is excused only if Patroni had two primaries or lost more commits', () => {
  const pairs = [pair(SLOW, { lost: 1 }), pair(SLOW, { twoPrimariesMs: 1 }), pair({ ...SLOW, lost: 1 }, { lost: 1 })]
  assert.deepEqual(pairs.map(scoreOf), ['excused', 'excused', 'worse'])
})

test('a round fails if Matriarch had a violation or needed manual repair, whereas the same in Patroni does not fail it', () => {
  for (const bad of [{ neededOperator: true }, { violations: ['lost'] }])
    assert.deepEqual([hasFailed(pair(bad, bad)), hasFailed(pair({}, bad))], [true, false])
})

test('the report has the totals of Matriarch and of Patroni, and lists the worse and the excused rounds', () => {
  const report = comparisonReport([pair({}, { lost: 2 }, 1), pair(SLOW, {}, 2), pair(SLOW, { lost: 3 }, 3)])
  assert.match(report, /^\| Lost commits \| 0 \| 5 \|$/m)
  assert.deepEqual(report.match(/\d(?= \| kill-host)/g), ['2', '3'])
})
