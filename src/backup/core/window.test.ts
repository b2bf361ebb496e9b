import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lsn, printLsn } from '../../cluster/wal/lsn.ts'
import { withInServiceTime } from '../../cluster/wal/pitr-reason.ts'
import { parseWindow, windowDocument, windowLines } from '../../cluster/wal/recovery-window.ts'
import { timeline, timelineHex } from '../../cluster/wal/timeline.ts'
import { segmentName } from '../../cluster/wal/wal-segment.ts'
import type { Backup } from './repository.ts'
import { ArchiveListing, segmentBytesOf, type WalArchive, withoutEarlyArrivals } from './wal-archive.ts'
import { type PrimaryArchiveState, reachesEnd, recoveryWindow, replayGoal, spansOf } from './window.ts'

const MB16 = 16 * 2 ** 20
const name = (on: number, number: number, bytes = MB16): string => segmentName(timelineHex(timeline(on)), number, bytes)
/** Segment N is written in minute N. */
const minute = (number: number): number => Date.UTC(2026, 11, 17, 0, number)
const left = (on: number, segment: number, reason = 'no recovery target specified'): string =>
  `${on}\t${printLsn(lsn(segment * MB16))}\t${reason}\n`

function backup(on: number, segment: number, more: Partial<Backup> = {}): Backup {
  const start = { segment: name(on, segment), lsn: lsn(segment * MB16 + 40) }
  const times = { startMs: minute(segment), stopMs: minute(segment) }
  const rest = { bytes: 1, storedBytes: 1, hasErrors: false, test: null, stopLsn: lsn(start.lsn + 200) }
  return { label: `b${segment}`, type: 'full', timeline: timeline(on), start, ...times, ...rest, ...more }
}

/** @param ranges timeline, first and last segment */
function archive(
  ranges: readonly (readonly [number, number, number])[],
  files: Record<number, string> = {},
): WalArchive {
  const listing = new ArchiveListing(MB16)
  for (const [on, first, last] of ranges)
    for (let number = first; number <= last; number++)
      listing.add({ name: `${name(on, number)}.lz4`, bytes: 9, archivedMs: minute(9999) })
  const histories = new Map(Object.entries(files).map(([id, text]) => [timeline(Number(id)), text]))
  return { segmentBytes: MB16, runs: listing.runs, histories }
}

const ARCHIVING: PrimaryArchiveState = { timeline: null, isArchiving: true }
/** Prints each interval of the recovery window as the labels of its backups, its last segment, and the reason why it ends. */
const spans = (wal: WalArchive, backups: readonly Backup[], present = ARCHIVING): readonly string[] =>
  spansOf(wal, backups, present).map(
    (one) =>
      `${one.backups.map(({ label }) => label).join('+')}..${Number.parseInt(one.lastSegments[0]?.slice(16) ?? '', 16)} ${one.end}`,
  )
const failed = (problem: string): Partial<Backup> => ({ test: { atMs: 0, problem } })

test('the recovery window continues across failovers and across a skipped timeline number', () => {
  const files = { 2: left(1, 10.5), 3: '# passed over\n', 4: left(1, 10.5) + left(2, 20) }
  const wal = archive(
    [
      [1, 1, 9],
      [2, 10, 19],
      [4, 20, 25],
    ],
    files,
  )
  assert.deepEqual(spans(wal, [backup(1, 2), backup(2, 12)]), ['b2+b12..25 open'])
  assert.deepEqual(spans(wal, [backup(1, 2)], { timeline: timeline(4), isArchiving: false }), ['b2..25 stalled'])
  assert.deepEqual(spans(wal, [backup(1, 2)], { timeline: timeline(5), isArchiving: true }), ['b2..25 stalled'])
})

test('a gap ends an interval of the window at the last commit before it, however late that segment was archived, and the next backup begins a new interval', () => {
  const wal = archive(
    [
      [1, 1, 7],
      [2, 10, 20],
    ],
    { 2: left(1, 10.5) },
  )
  assert.equal(reachesEnd(spansOf(wal, [backup(1, 2)], ARCHIVING)), false)
  const found = spansOf(wal, [backup(1, 2), backup(2, 15)], ARCHIVING)
  const window = recoveryWindow(found, new Map(found.slice(0, 1).map((one) => [one, minute(7) + 30_000])))
  assert.deepEqual(windowLines(window), [
    'Can be restored: any moment from 2026-12-17 00:02:01 UTC to 2026-12-17 00:07:29 UTC',
    'GAP: WAL 000000010000000000000008 to 000000010000000000000009 is missing or damaged in the repository. PITR reaches no moment after 2026-12-17 00:07:29 UTC and before 2026-12-17 00:15:01 UTC',
    'Can be restored: any moment from 2026-12-17 00:15:01 UTC on',
  ])
  assert.deepEqual(parseWindow(windowDocument(window)), window)
  assert.match(windowLines(recoveryWindow(found, new Map()))[0] ?? '', /to an unknown time$/)
})

test('WAL segments that are missing just before a failover are reported as a gap even before the new timeline has archived a segment', () => {
  assert.deepEqual(spans(archive([[1, 1, 7]], { 2: left(1, 10.5) }), [backup(1, 2)]), ['b2..7 gap'])
  assert.deepEqual(spans(archive([[1, 1, 9]], { 2: left(1, 10.5) }), [backup(1, 2)]), ['b2..9 open'])
})

test('WAL that a former primary wrote after the fork fills no gap in the new timeline, and a backup that it made after the fork is not part of the window', () => {
  const wal = archive(
    [
      [1, 1, 14],
      [2, 11, 20],
    ],
    { 2: left(1, 10.5) },
  )
  assert.deepEqual(spans(wal, [backup(1, 2), backup(1, 12)]), ['b2..9 gap'])
})

test('a missing timeline history file is reported as a gap in the window', () => {
  const found = spansOf(
    archive([
      [1, 1, 9],
      [2, 10, 20],
    ]),
    [backup(1, 2), backup(2, 15)],
    ARCHIVING,
  )
  assert.deepEqual(
    found.map(({ missing }) => missing),
    ['00000002.history', null],
  )
})

test('a backup is not part of the window if it lacks its WAL, has errors, has failed its restore test, or is an untested increment of one that has failed', () => {
  const wal = archive([[1, 3, 20]])
  const incremental = { type: 'incremental' } as const
  const backups = [
    backup(1, 2),
    backup(1, 4, { hasErrors: true }),
    backup(1, 5, failed('invalid page')),
    backup(1, 6, incremental),
  ]
  assert.deepEqual(spans(wal, backups), [])
  assert.deepEqual(spans(wal, [...backups, backup(1, 7, { ...incremental, test: { atMs: 0, problem: null } })]), [
    'b7..20 open',
  ])
})

test('a segment that a restore test could not replay is a gap for all backups, and a later test tries to replay past it', () => {
  const wal = archive([[1, 1, 20]])
  const tested = backup(1, 5, failed(`could not restore file "${name(1, 9)}" from archive`))
  assert.deepEqual(spans(wal, [backup(1, 2), tested, backup(1, 12)]), ['b2+b5..8 gap', 'b12..20 open'])
  const goal = (replayedLsn: number | null): unknown =>
    replayGoal(wal, tested, { timeline: null, replayedLsn: replayedLsn === null ? null : lsn(replayedLsn) })
  assert.deepEqual(goal(null), { timeline: 1, lsn: 20 * MB16, segment: name(1, 20) })
  assert.deepEqual(goal(17.5 * MB16), { timeline: 1, lsn: 17 * MB16, segment: name(1, 17) })
})

test('WAL that retention has deleted between two backups is no gap', () => {
  const found = spansOf(
    archive([
      [1, 2, 2],
      [1, 12, 20],
    ]),
    [backup(1, 2), backup(1, 12)],
    ARCHIVING,
  )
  const { intervals, gaps } = recoveryWindow(found, new Map())
  assert.deepEqual([intervals, gaps], [[{ fromMs: minute(12) + 1000, untilMs: null, isOpen: true }], []])
})

test('after a PITR, the window still includes the times on the abandoned timeline, and reports the gaps in that timeline', () => {
  const pitr = left(1, 5.5, 'before 2026-12-17 00:05:30+00')
  const ranges = [
    [1, 1, 8],
    [1, 10, 14],
    [2, 5, 7],
  ] as const
  const wal = archive(ranges, { 2: withInServiceTime(pitr, minute(16)) })
  const backups = [backup(1, 2), backup(1, 12)]
  assert.deepEqual(spans(wal, backups), ['b2..8 gap', 'b12..14 restore', 'b2..7 open'])
  assert.equal(spansOf(wal, backups, ARCHIVING).at(-1)?.fromMs, minute(16) + 1000)
  assert.equal(reachesEnd(spansOf(archive(ranges, { 2: pitr }), backups, ARCHIVING)), false, 'only a backup dates it')
})

test('a listing of the archive collects only complete WAL segments, in any order and with any segment size, and ignores partial, empty and temporary files', () => {
  const bytes = 64 * 2 ** 20
  const start = { segment: name(1, 63, bytes), lsn: lsn(63 * bytes + 40) }
  assert.equal(segmentBytesOf([backup(1, 0, { start })]), bytes)
  const listing = new ArchiveListing(bytes)
  const sum = `-${'a'.repeat(40)}`
  for (const [number, ending, size] of [
    [64, `${sum}.zst`, 9],
    [63, sum, bytes],
    [62, '.br', 9],
    [63, '.gz', 9],
    [65, sum, bytes - 1],
    [65, '.gz', 0],
    [65, `.partial${sum}.gz`, 9],
    [65, '.partial', bytes],
    [65, '.00000028.backup', 9],
    [65, `${sum}.gz.pgbackrest.tmp`, 9],
  ] as const)
    listing.add({ name: name(1, number, bytes) + ending, bytes: size, archivedMs: number })
  assert.deepEqual([...listing.runs], [[1, [{ first: 62, last: 64, archivedMs: 64 }]]])
})

test('WAL and history files are recognized when their names end in a dot, as WAL-G 3.0.8 names uncompressed files', () => {
  const listing = new ArchiveListing(MB16)
  listing.add({ name: `${name(1, 7)}.`, bytes: MB16, archivedMs: 7 })
  listing.add({ name: `${name(1, 8)}.`, bytes: MB16 - 1, archivedMs: 8 })
  listing.add({ name: `${name(1, 8)}.partial.`, bytes: MB16, archivedMs: 8 })
  listing.add({ name: '00000002.history.', bytes: 41, archivedMs: 9 })
  assert.deepEqual([...listing.runs], [[1, [{ first: 7, last: 7, archivedMs: 7 }]]])
  assert.deepEqual(listing.historyFiles, ['00000002.history. 9'])
})

test('a segment that parallel archiving has overtaken is no gap while the primary still has to archive it', () => {
  const wal = archive([
    [1, 1, 9],
    [1, 11, 12],
  ])
  const seenWith = (unarchived?: string): readonly string[] =>
    spans(withoutEarlyArrivals(wal, unarchived), [backup(1, 2)])
  for (const oldest of [8, 10]) assert.deepEqual(seenWith(name(1, oldest)), ['b2..9 open'])
  for (const oldest of [name(1, 11), name(1, 13), name(2, 1), undefined])
    assert.deepEqual(seenWith(oldest), ['b2..9 gap'])
})
