import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn } from '../wal/lsn.ts'
import { parseTimelineHistory, timeline } from '../wal/timeline.ts'
import { clusterTimeline, parseHistory, printHistory, sharedWalEnd, withSkippedTimelines } from './history.ts'
import { version } from './stored.ts'

const stored = (text: string) => parseHistory({ text, version: version('1'), session: null })

test("the cluster's timeline is the last one in the history key plus 1, or 1 if that key is an empty list, or 0 if it is missing or invalid", () => {
  const cases: readonly (readonly [text: string | null, timeline: number])[] = [
    [null, 0],
    ['[]', 1],
    ['{}', 0],
    ['no list', 0],
    ['[[1,100,"why"]]', 2],
    ['[[1,100,"why"],[4,200,"why","2026-01-02T03:04:05+00:00","b"]]', 5],
  ]
  for (const [text, timeline] of cases)
    assert.equal(clusterTimeline(text === null ? null : stored(text)), timeline, String(text))
})

test('a server on a former timeline shares the WAL of the cluster only up to the switchpoint', () => {
  const history = stored('[[2,200,"why"],[4,400,"why"]]')
  const cases: readonly (readonly [own: number, position: number, shared: number])[] = [
    [5, 900, 900],
    [6, 900, 900],
    [4, 900, 400],
    [4, 300, 300],
    [3, 900, 200],
    [2, 900, 200],
    [1, 900, 200],
  ]
  for (const [own, position, shared] of cases)
    assert.equal(sharedWalEnd(history, timeline(own), lsn(position)), shared, `timeline ${own} at ${position}`)
  assert.equal(sharedWalEnd(null, timeline(1), lsn(900)), 900)
  assert.equal(sharedWalEnd(stored('[]'), timeline(1), lsn(900)), 900)
})

test("a server that left a timeline at another LSN than the cluster did shares the cluster's WAL only up to the lower of the two LSNs", () => {
  const history = stored('[[1,300,"why"],[2,300,"passed over"]]')
  const left = (at: number) => [{ timeline: timeline(1), switchpoint: lsn(at), reason: 'why' }]
  const shared = (timelineSwitches: ReturnType<typeof left> | null): number =>
    sharedWalEnd(history, timeline(2), lsn(900), timelineSwitches)
  assert.equal(shared(null), 300)
  assert.equal(shared(left(200)), 200)
  assert.equal(shared(left(400)), 300)
  assert.equal(sharedWalEnd(history, timeline(3), lsn(900), left(300)), 900)
})

test('skipped timeline numbers appear in the history as timelines without WAL', () => {
  const one = (number: number, at: number) => ({ timeline: timeline(number), switchpoint: lsn(at), reason: 'why' })
  const numbers = (current: number, ...switches: ReturnType<typeof one>[]): (readonly [number, number])[] =>
    withSkippedTimelines(switches, timeline(current)).map((line) => [line.timeline, line.switchpoint])
  assert.deepEqual(numbers(3, one(1, 100), one(2, 200)), [
    [1, 100],
    [2, 200],
  ])
  assert.deepEqual(numbers(6, one(1, 100), one(3, 200)), [
    [1, 100],
    [2, 100],
    [3, 200],
    [4, 200],
    [5, 200],
  ])
  assert.deepEqual(numbers(4_000_000_000, one(1, 100)), [[1, 100]], 'nobody has passed over so many')
})

test('records of three, four and five fields are kept unchanged, and malformed ones are skipped', () => {
  const text = '[[1,100,"why"],[2,200,"why","2026-01-02T03:04:05+00:00"],[3,300,"why","2026-01-02T03:04:05+00:00","b"]]'
  assert.equal(JSON.stringify(printHistory(stored(text)?.records ?? [])), text)
  assert.deepEqual(
    stored('[["x"],7,[2,"y","z"],[5,6,"why"]]')?.records?.map((record) => record.timeline),
    [5],
  )
  assert.equal(stored(text)?.whole, true)
  for (const damaged of ['{}', 'no list', '[[1]]']) assert.equal(stored(damaged)?.whole, false)
})

test("after a PITR to before a failover, servers on either earlier timeline share the cluster's WAL only up to the PITR's target, and the history key is printed unchanged", () => {
  const text = '[[1,500,"why"],[2,200,"before"]]'
  const cases = [
    [1, 100, 100],
    [1, 300, 200],
    [1, 900, 200],
    [2, 900, 200],
    [3, 900, 900],
  ] as const
  for (const [own, position, shared] of cases)
    assert.equal(sharedWalEnd(stored(text), timeline(own), lsn(position)), shared, `timeline ${own} at ${position}`)
  assert.equal(JSON.stringify(printHistory(stored(text)?.records ?? [])), text)
  const timelineSwitches = parseTimelineHistory('1\t0/1F4\twhy\n2\t0/C8\tbefore')
  assert.deepEqual(
    withSkippedTimelines(timelineSwitches, timeline(4)).map(({ switchpoint }) => switchpoint),
    [500, 200, 200],
  )
  for (const key of [text, '[[1,500,"why"]]'])
    assert.equal(sharedWalEnd(stored(key), timeline(3), lsn(900), timelineSwitches), 900, key)
})
