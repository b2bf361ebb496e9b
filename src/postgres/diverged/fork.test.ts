import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { type Ancestry, forkPoint } from './fork.ts'

function on(own: number, ends: Readonly<Record<number, number>> = {}): Ancestry {
  const history = Object.entries(ends).map(([id, end]) => ({
    timeline: timeline(Number(id)),
    switchpoint: lsn(end),
    reason: '',
  }))
  return { timeline: timeline(own), history }
}

test('the fork point is where the first of two servers left their last common timeline', () => {
  for (const [a, b, fork] of [
    [on(1), on(1), null],
    [on(2, { 1: 100 }), on(2, { 1: 100 }), null],
    [on(1), on(3, { 1: 100, 2: 200 }), 100],
    [on(2, { 1: 100 }), on(3, { 1: 100, 2: 200 }), 200],
    [on(2, { 1: 100 }), on(3, { 1: 100 }), 100],
    [on(2, { 1: 150 }), on(2, { 1: 100 }), 100],
  ] as const)
    assert.deepEqual([forkPoint(a, b), forkPoint(b, a)], [fork, fork])
})
