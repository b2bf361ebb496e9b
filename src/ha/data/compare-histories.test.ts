import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { historyExcerpt, type TimelineSwitch, timeline } from '../../cluster/wal/timeline.ts'
import type { LastChange } from '../../ports/postgres-recovery.ts'
import { compareHistories, lossOf, lossText, sharedWal } from './compare-histories.ts'

/** Timeline 1 ended at LSN 100, and timeline 2 at LSN 200. The leader is on timeline 3. */
const HISTORY: readonly TimelineSwitch[] = [
  { timeline: timeline(1), switchpoint: lsn(100), reason: 'no recovery target specified' },
  { timeline: timeline(2), switchpoint: lsn(200), reason: 'no recovery target specified' },
]

const LEADER = { timeline: timeline(3), lsn: lsn(20_000), history: HISTORY }

const CASES: readonly (readonly [
  title: string,
  on: number,
  at: number,
  inRecovery: boolean,
  end: number,
  needed: boolean,
])[] = [
  ['a replica before the timeline switch', 2, 150, true, 0, false],
  ['a replica exactly at the switch', 2, 200, true, 0, false],
  ['a replica past the switch', 2, 201, true, 0, true],
  ['a replica past an older switch', 1, 150, true, 0, true],
  ['a former primary whose shutdown checkpoint is the last record before the switch', 2, 190, false, 200, false],
  ['a former primary whose shutdown checkpoint the leader never saw', 2, 190, false, 210, true],
  ['a former primary whose last record cannot be read', 2, 190, false, 0, true],
  ['a former primary past the switch', 2, 200, false, 210, true],
  ['a member on a newer timeline than the leader', 4, 10, true, 0, true],
  ['a former primary on the timeline of the leader', 3, 10_000, false, 0, false],
]

for (const [title, on, at, inRecovery, end, needed] of CASES) {
  test(`${title} ${needed ? 'needs a rewind' : 'can follow the leader without a rewind'}`, () => {
    const local = { timeline: timeline(on), lsn: lsn(at), inRecovery }
    assert.equal(compareHistories(local, LEADER, { history: null, checkpointEnd: lsn(end) }).needed, needed)
  })
}

test('a member on a timeline that the leader never was on has diverged', () => {
  const local = { timeline: timeline(2), lsn: lsn(10), inRecovery: true }
  const found = compareHistories(
    local,
    { ...LEADER, history: [HISTORY[0] as TimelineSwitch] },
    { history: null, checkpointEnd: lsn(0) },
  )
  assert.deepEqual(found, { needed: true, because: 'not-an-ancestor', switchpoint: null })
})

const OWN_FILES: readonly (readonly [
  title: string,
  own: readonly TimelineSwitch[] | null,
  at: number,
  twice: boolean,
])[] = [
  ['and the same history file', HISTORY, 300, false],
  ['and no history file', null, 300, false],
  ['and a history file that only skips timeline numbers', [], 300, false],
  [
    'but a different earlier timeline switch',
    [HISTORY[0] as TimelineSwitch, { ...(HISTORY[1] as TimelineSwitch), switchpoint: lsn(190) }],
    300,
    true,
  ],
  ['but fewer earlier timeline switches', [HISTORY[0] as TimelineSwitch], 300, true],
  ['and the same history file, but more WAL than the leader has flushed', HISTORY, 20_001, true],
]
for (const [title, own, at, twice] of OWN_FILES) {
  test(`a member with the same timeline number as the leader ${title} ${twice ? 'has diverged, because the number was used twice' : 'is on the same timeline'}`, () => {
    const local = { timeline: timeline(3), lsn: lsn(at), inRecovery: true }
    const { needed, because } = compareHistories(local, LEADER, { history: own, checkpointEnd: lsn(0) })
    assert.deepEqual([needed, because], twice ? [true, 'number-used-twice'] : [false, 'same-timeline'])
  })
}

test('a long timeline history is logged only around the entry that decides the comparison', () => {
  const long = Array.from({ length: 9 }, (_, i) => ({
    timeline: timeline(i + 1),
    switchpoint: lsn((i + 1) * 16),
    reason: 'r',
  }))
  assert.deepEqual(
    historyExcerpt(long, timeline(4))
      .split('\n')
      .map((line) => line.split('\t')[0]),
    ['3', '4', '5', '9'],
  )
})

test('the WAL that the leader never had is described by timeline, position and size, as far as those are known', () => {
  const loss = (
    on: number,
    at: number,
    inRecovery: boolean,
    end: number,
    lastChange: LastChange | null = null,
  ): string | null => {
    const local = { timeline: timeline(on), lsn: lsn(at), inRecovery }
    const divergence = compareHistories(local, LEADER, { history: null, checkpointEnd: lsn(end) })
    const found = lossOf(local, divergence, { end: lsn(end), lastChange })
    return found && lossText(found, 'b')
  }
  assert.equal(loss(2, 200, true, 0), null)
  assert.equal(loss(3, 10_000, false, 0), null)
  assert.equal(loss(2, 255, true, 0), '55 bytes of WAL on timeline 2 from 0/C8 to 0/FF are not in the history of b')
  assert.equal(loss(2, 210, false, 255), '55 bytes of WAL on timeline 2 from 0/C8 to 0/FF are not in the history of b')
  // A crash recovery has moved the end of the WAL to the next segment. The leader has the last real change in the first case, and lacks its
  // last 20 bytes in the second.
  assert.equal(loss(2, 9000, false, 9120, { begin: lsn(190), end: lsn(200) }), null)
  assert.equal(
    loss(2, 9000, false, 9120, { begin: lsn(210), end: lsn(220) }),
    '20 bytes of WAL on timeline 2 from 0/C8 to 0/DC are not in the history of b',
  )
  const unknown = 'is not in the history of b, from where on is not known'
  assert.equal(loss(4, 10, true, 0), `WAL on timeline 4 up to 0/A ${unknown}`)
  assert.equal(loss(2, 190, false, 0), `WAL on timeline 2 up to 0/BE ${unknown}`)
})

test('a member whose timeline began at another LSN than the earlier timeline of the leader with that number has diverged', () => {
  const local = { timeline: timeline(2), lsn: lsn(150), inRecovery: true }
  const history = [{ timeline: timeline(1), switchpoint: lsn(120), reason: 'no recovery target specified' }]
  assert.equal(compareHistories(local, LEADER, { history, checkpointEnd: lsn(0) }).because, 'not-an-ancestor')
})

test('a member has not diverged just because the leader lacked the history file of their timeline at its promotion', () => {
  const local = { timeline: timeline(2), lsn: lsn(150), inRecovery: true }
  const files = { history: HISTORY.slice(0, 1), checkpointEnd: lsn(0) }
  assert.equal(compareHistories(local, { ...LEADER, history: HISTORY.slice(1) }, files).because, 'behind-switch')
})

test('only WAL of the local timeline that the leader should have too is compared byte by byte', () => {
  const comparedUpTo = (on: number, at: number): number | undefined => {
    const local = { timeline: timeline(on), lsn: lsn(at), inRecovery: true }
    const files = { history: HISTORY.slice(0, on - 1), checkpointEnd: lsn(0) }
    return sharedWal(local, LEADER, files, compareHistories(local, LEADER, files))?.end
  }
  assert.deepEqual([comparedUpTo(2, 150), comparedUpTo(2, 250), comparedUpTo(3, 900)], [150, 200, 900])
  assert.deepEqual(
    [comparedUpTo(3, 200), comparedUpTo(3, 30_000), comparedUpTo(4, 900)],
    [undefined, undefined, undefined],
  )
})
