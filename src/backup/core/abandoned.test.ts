import assert from 'node:assert/strict'
import { test } from 'node:test'
import { timeline } from '../../cluster/wal/timeline.ts'
import { harmfulWalIn } from './abandoned.ts'

type ByTimeline<T> = Readonly<Record<number, T>>

/** The history of the live cluster: the partner site was promoted within WAL segment 5, and the sites were swapped back within segment 9. */
const LIVING = '1\t0/5000100\tno recovery target specified\n\n2\t0/9000100\tno recovery target specified\n'

/** @param lastSegments the last archived segment of each timeline */
function verdict(lastSegments: ByTimeline<number>, histories: ByTimeline<string> = {}, history = LIVING) {
  const mapOf = <T>(all: ByTimeline<T>) => Object.entries(all).map(([id, one]) => [timeline(Number(id)), one] as const)
  const runs = new Map(mapOf(lastSegments).map(([id, last]) => [id, [{ first: 1, last, archivedMs: 0 }]]))
  const archive = { segmentBytes: 2 ** 24, runs, histories: new Map(mapOf(histories)) }
  return harmfulWalIn(archive, { timeline: timeline(3), history })
}

test("a repository that has WAL outside the cluster's history, as a lost site leaves it, is refused whatever the number of that timeline is", () => {
  assert.match(verdict({ 1: 6 }) ?? '', /timeline 1 goes on after the cluster left it for timeline 2/)
  assert.match(verdict({ 1: 5, 2: 7 }, { 2: '1\t0/5000200\tx' }) ?? '', /timeline 2 is not the cluster's/)
  assert.match(verdict({ 3: 7 }, { 3: '1\t0/5000100\tx' }) ?? '', /timeline 3 is not the cluster's/)
  assert.match(verdict({ 1: 5, 4: 7 }) ?? '', /has timeline 4, and the cluster is on timeline 3/)
  assert.match(verdict({}, { 4: LIVING }) ?? '', /has timeline 4/)
})

test('an empty repository is accepted, and so is one whose WAL ends where the cluster left that timeline, as after a planned swap', () => {
  assert.equal(verdict({}), null)
  assert.equal(verdict({ 1: 5 }), null)
})

test('a repository that has followed the failovers and PITRs of the cluster is accepted', () => {
  assert.equal(verdict({ 1: 8, 2: 12, 3: 10 }, { 2: '1\t0/5000100\tx', 3: LIVING }), null)
  const undone = '1\t0/5000100\tx\n2\t0/3000100\tbefore 2030-05-01 09:00:00+00\n'
  assert.equal(verdict({ 1: 5, 2: 12, 3: 4 }, { 2: '1\t0/5000100\tx', 3: undone }, undone), null)
})

test('after a PITR, the repository that the cluster was restored from is accepted even before it has the new timeline', () => {
  const recovered = '1\t0/3000100\tbefore 2030-05-01 09:00:00+00\n'
  assert.equal(verdict({ 1: 5, 2: 12 }, { 2: '1\t0/5000100\tx' }, recovered), null)
})
