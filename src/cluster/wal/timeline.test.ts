import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asWritten, highestCredible, MAX_SKIPPED_TIMELINES, parseTimelineHistory, timeline } from './timeline.ts'

test("a reported timeline that is implausibly far above the server's own is ignored when the timeline for a promotion is chosen", () => {
  const own = timeline(7)
  for (const told of [8, 7 + MAX_SKIPPED_TIMELINES - 1, 7 + MAX_SKIPPED_TIMELINES, 3000, 4_294_967_295]) {
    const begins = highestCredible(own, [timeline(told)]) + 1
    assert.ok(begins - own <= MAX_SKIPPED_TIMELINES, `told ${told}, begins ${begins}`)
  }
  assert.equal(highestCredible(own, [null, timeline(9), undefined, timeline(8)]), 9)
})

test('a switchpoint in a history file that is above that of a later timeline, as after a PITR, is parsed as the later one, and the LSN that the file states is kept as well', () => {
  for (const [written, real] of [
    [[], []],
    [
      [1, 2, 2, 3],
      [1, 2, 2, 3],
    ],
    [
      [5, 2],
      [2, 2],
    ],
    [
      [1, 5, 7, 2, 9],
      [1, 2, 2, 2, 9],
    ],
    [
      [5, 3, 8, 4, 1],
      [1, 1, 1, 1, 1],
    ],
  ] as const) {
    const switches = parseTimelineHistory(written.map((end, i) => `${i + 1}\t0/${end}\twhy\n`).join('\n'))
    const ends = [switches, asWritten(switches)].map((lines) => lines.map(({ switchpoint }) => switchpoint))
    assert.deepEqual(ends, [real, written])
  }
})
