import assert from 'node:assert/strict'
import { test } from 'node:test'
import { backlogAt, inheritedSegments, oldestUnarchived } from './archiving.ts'
import { lsn } from './lsn.ts'
import { timeline } from './timeline.ts'

const segmentBytes = 2 ** 24
const name = (id: number, number: number): string =>
  [id, number >> 8, number & 255].map((part) => part.toString(16).toUpperCase().padStart(8, '0')).join('')
const inSegment = (number: number) => lsn(number * segmentBytes + 100)

test("the oldest unarchived segment is always named on the primary's current timeline, even if the archiver last handled a history, backup or partial file", () => {
  const oldest = (archived: string | null, failed: string | null, before?: string): string => {
    const lastArchived = archived === null ? null : { file: archived, atMs: 1 }
    const lastFailed = failed === null ? null : { file: failed, atMs: 2 }
    const facts = { isOn: true, archivedCount: 1, lastArchived, lastFailed, segmentBytes }
    return oldestUnarchived(facts, { timeline: timeline(2), lsn: inSegment(300) }, before)
  }
  assert.equal(oldest(name(2, 255), null, name(2, 7)), name(2, 256))
  assert.equal(oldest(null, name(2, 9)), name(2, 9))
  const backup = `${name(2, 3)}.00000028.backup`
  assert.equal(oldest(backup, null, name(2, 1)), name(2, 4))
  assert.equal(oldest(backup, null, name(2, 7)), name(2, 7))
  for (const other of [null, '00000002.history', `${name(1, 7)}.partial`]) {
    assert.equal(oldest(other, null, name(2, 7)), name(2, 7))
    assert.equal(oldest(other, null, name(1, 7)), name(2, 300))
  }
})

test('of the segments that the old primary had not archived, the new primary lists those that it has in full as present, and those that it has recycled as missing', () => {
  const files = [name(1, 256), ...[255, 256, 257, 258].map((number) => name(2, number)), '00000002.history']
  const inherited = (oldest: number, own: number, had = files) =>
    inheritedSegments(backlogAt(name(2, oldest), { primary: inSegment(258), own: inSegment(own) }, segmentBytes), had)
  assert.deepEqual(inherited(256, 257), { present: [name(2, 256)], missing: [] })
  assert.deepEqual(inherited(257, 257), { present: [], missing: [] })
  assert.deepEqual(inherited(258, 256), { present: [], missing: [] })
  assert.deepEqual(inherited(250, 256), { present: [name(2, 255)], missing: [name(2, 250), name(2, 254)] })
  assert.deepEqual(inherited(250, 257, [name(2, 257)]), { present: [], missing: [name(2, 250), name(2, 256)] })
})
