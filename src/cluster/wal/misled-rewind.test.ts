import assert from 'node:assert/strict'
import { test } from 'node:test'
import { misleadsRewind } from './misled-rewind.ts'
import { type Ancestry, parseTimelineHistory, timeline } from './timeline.ts'

function on(own: number, ends: Readonly<Record<number, number>> = {}): Ancestry {
  const lines = Object.entries(ends).map(([id, end]) => `${id}\t0/${end.toString(16)}\twhy`)
  return { timeline: timeline(own), history: parseTimelineHistory(lines.join('\n')) }
}

/** The LSN at which each timeline ended: failovers at LSN 500 and 700, and then a PITR back to LSN 200, which undoes both. */
const UNDONE = { 1: 500, 2: 700, 3: 200 }
const RESTORED = on(4, UNDONE)

const CASES: readonly (readonly [title: string, target: Ancestry, source: Ancestry, isMisled: boolean])[] = [
  ['a history with only failovers', on(1), on(3, { 1: 500, 2: 700 }), false],
  ['two promotions from one timeline', on(2, { 1: 500 }), on(3, { 1: 200 }), false],
  ['a PITR to after the failover that the target missed', on(1), on(3, { 1: 500, 2: 600 }), false],
  ['a target on the timeline that the PITR followed', on(3, { 1: 500, 2: 700 }), RESTORED, false],
  ['a target that missed two failovers which a PITR has undone', on(1), RESTORED, true],
  ['a target that missed one of two failovers which a PITR has undone', on(2, { 1: 500 }), RESTORED, true],
  ['a target that missed a failover which the PITR kept', on(1), on(4, { 1: 100, 2: 700, 3: 200 }), false],
  ['a target that was promoted by hand after the point of the PITR', on(2, { 1: 300 }), RESTORED, true],
  ['a target that was promoted by hand before the point of the PITR', on(2, { 1: 100 }), RESTORED, false],
  ['a failover after the PITR', RESTORED, on(5, { ...UNDONE, 4: 300 }), false],
  [
    'a target that missed two failovers, the PITR that undid them, and a failover after that PITR',
    on(1),
    on(5, { ...UNDONE, 4: 900 }),
    true,
  ],
  ['a second PITR to before the first', RESTORED, on(5, { ...UNDONE, 4: 100 }), true],
  ['a second PITR along the abandoned timeline', RESTORED, on(5, { 1: 500, 2: 700, 3: 800 }), true],
  ['a target on the timeline of the source', RESTORED, RESTORED, false],
  ['a target without its history file', on(2), RESTORED, false],
]

for (const [title, target, source, isMisled] of CASES)
  test(`${title}: pg_rewind ${isMisled ? 'would' : 'would not'} leave wrong data on its target`, () => {
    assert.equal(misleadsRewind(target, source), isMisled)
  })
