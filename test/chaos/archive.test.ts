import assert from 'node:assert/strict'
import { test } from 'node:test'
import { missingSegments, unreportedSegments } from './archive.ts'

const name = (timeline: number, segment: number, log = 0): string =>
  [timeline, log, segment].map((part) => part.toString(16).toUpperCase().padStart(8, '0')).join('')
const file = (timeline: number, segment: number, log = 0): string => `${name(timeline, segment, log)}-5ba93c9d.zst`
const backup = (timeline: number, segment: number): string => `${name(timeline, segment)}.00000028.backup`

test('the segment in which a timeline begins counts only if the archive has it from that timeline', () => {
  const history = '1\t0/FF0000A0\tno recovery target specified\n\n2\t0/FF000200\tno recovery target specified\n'
  const files = [backup(1, 254), file(1, 254), file(1, 255), `${name(3, 255)}.partial-5ba93c9d.zst`, file(3, 0, 1)]
  const archive = { files, last: name(3, 0, 1), history }
  assert.deepEqual(missingSegments(archive), [name(3, 255)])
  assert.deepEqual(missingSegments({ ...archive, files: [...files, file(3, 255)] }), [])
})

test('a reported gap covers the missing segments from its own up to the next backup, and no others', () => {
  const files = [backup(1, 2), backup(1, 8), ...[2, 5, 7, 8, 10].map((segment) => file(1, segment))]
  const archive = { files, last: name(1, 10), history: '' }
  assert.deepEqual(unreportedSegments(archive, [`${name(1, 3)} to ${name(1, 4)}`]), [name(1, 9)])
  assert.deepEqual(unreportedSegments(archive, [name(1, 6), name(1, 9)]), [name(1, 3), name(1, 4)])
})

test('an archive without a backup is an error, because it would lack nothing', () => {
  assert.throws(() => missingSegments({ files: [file(1, 1)], last: name(1, 1), history: '' }), /no WAL of a backup/)
})
