import assert from 'node:assert/strict'
import { test } from 'node:test'
import { highestCredible, MOST_PASSED_OVER, timeline } from './timeline.ts'

test('a promotion can always begin the timeline after the highest that is believed', () => {
  const own = timeline(7)
  for (const told of [8, 7 + MOST_PASSED_OVER - 1, 7 + MOST_PASSED_OVER, 3000, 4_294_967_295]) {
    const begins = highestCredible(own, [timeline(told)]) + 1
    assert.ok(begins - own <= MOST_PASSED_OVER, `told ${told}, begins ${begins}`)
  }
  assert.equal(highestCredible(own, [null, timeline(9), undefined, timeline(8)]), 9)
})
