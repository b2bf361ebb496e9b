import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../../cluster/wal/lsn.ts'
import { type Ancestry, parseTimelineHistory, timeline } from '../../cluster/wal/timeline.ts'
import { forkPoint, isUndoneByPitr } from './fork.ts'

function on(own: number, ends: Readonly<Record<number, number>> = {}): Ancestry {
  const lines = Object.entries(ends).map(([id, end]) => `${id}\t0/${end.toString(16)}\twhy`)
  return { timeline: timeline(own), history: parseTimelineHistory(lines.join('\n')) }
}

test('the fork point of two servers is the earliest LSN at which either of them left their last common timeline', () => {
  for (const [a, b, fork] of [
    [on(1), on(1), null],
    [on(2, { 1: 100 }), on(2, { 1: 100 }), null],
    [on(1), on(3, { 1: 100, 2: 200 }), 100],
    [on(2, { 1: 100 }), on(3, { 1: 100, 2: 200 }), 200],
    [on(2, { 1: 100 }), on(3, { 1: 100 }), 100],
    [on(2, { 1: 150 }), on(2, { 1: 100 }), 100],
    // Timeline 3 comes from a PITR towards timeline 2 that stopped at LSN 100, before timeline 2 began at LSN 200.
    [on(2, { 1: 200 }), on(3, { 1: 200, 2: 100 }), 100],
    [on(1), on(3, { 1: 200, 2: 100 }), 100],
    [on(3, { 1: 200, 2: 100 }), on(4, { 1: 200, 2: 100, 3: 150 }), 150],
  ] as const)
    assert.deepEqual([forkPoint(a, b), forkPoint(b, a)], [fork, fork])
})

test('diverged commits count as undone by a PITR only if the leader forked by a recovery to a target, and went into service after the last diverged commit', () => {
  const [target, since] = ['before 2026-12-17 11:00:00.5+00', '; in service since 2026-12-17T14:00:00+00:00']
  const isUndone = (reason: string, fork = 100, hour = 13): boolean => {
    const leader = { timeline: timeline(2), history: [{ timeline: timeline(1), switchpoint: lsn(100), reason }] }
    return isUndoneByPitr(leader, lsn(fork), Date.UTC(2026, 11, 17, hour))
  }
  assert.equal(isUndone(target + since), true)
  assert.equal(isUndone(target + since, 90), false, 'an earlier failover has lost some of them')
  assert.equal(isUndone(target + since, 100, 15), false, 'this server went on committing')
  assert.equal(isUndone(target), false, 'the time of a restore by hand is unknown')
  assert.equal(isUndone(`no recovery target specified${since}`), false, 'the archive did not have them')
})
