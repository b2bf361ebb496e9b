import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ArchiverFacts } from '../../cluster/wal/archiving.ts'
import { segmentName } from '../../cluster/wal/wal-segment.ts'
import { Scene } from '../testing/scene.ts'

const SEGMENT = 16 * 1024 * 1024
const WELL: ArchiverFacts = {
  isOn: true,
  archivedCount: 5,
  lastArchived: { file: '000000010000000000000005', atMs: 1_767_355_000_000 },
  lastFailed: null,
  segmentBytes: SEGMENT,
}
const FAILING = { ...WELL, lastFailed: { file: '000000010000000000000006', atMs: 1_767_355_100_000 } }

function primary(archiver: ArchiverFacts, segment: number): Scene {
  const s = new Scene().primary()
  Object.assign(s.server, { archiver, lsn: segment * SEGMENT + 100 })
  return s
}

test('a failed archive_command is reported in the next cycle, and the report ends as soon as a file is archived', async () => {
  const s = primary(FAILING, 9)
  await s.cycle()
  const [problem] = s.problems.list
  assert.equal(problem?.code, 'archive_fails')
  assert.match(problem.text, /archive_command fails for 000000010000000000000006; the last file .* 2026-01-02 11:56:40/)
  const { now } = s.ha.memory.report.archive ?? {}
  assert.deepEqual(
    { state: now?.state, sinceMs: now?.sinceMs, waiting: now?.waitingFiles, bytes: now?.waitingBytes },
    { state: 'failing', sinceMs: 1_767_355_100_000, waiting: 3, bytes: 3 * SEGMENT },
  )
  s.server.archiver = {
    ...FAILING,
    archivedCount: 6,
    lastArchived: { file: '000000010000000000000006', atMs: 1_767_355_160_000 },
  }
  await s.cycle()
  assert.deepEqual(s.problems.list, [])
})

const told = (s: Scene): string => s.problems.list.map(({ text }) => text).join()

test('an archive_command that hangs or is empty is reported after half a minute, but never on an idle server', async () => {
  const s = primary(WELL, 6)
  await s.cycle()
  s.nowMs += 3_600_000
  await s.cycle()
  assert.equal(told(s), '', 'no file waits')
  s.nowMs += 60_000
  s.server.lsn += SEGMENT
  await s.cycle()
  assert.equal(told(s), '', 'a long loop_wait is no delay of the archiver')
  s.nowMs += 29_000
  await s.cycle()
  assert.equal(told(s), '')
  s.nowMs += 2_000
  await s.cycle()
  assert.match(told(s), /although nothing is refused: archive_command hangs, or is empty/)
  assert.equal(s.ha.memory.report.archive?.now.state, 'standing still')
})

test('a server that does not archive reports no problem, whatever its old statistics show', async () => {
  const s = primary({ ...FAILING, isOn: false }, 9)
  await s.cycle()
  assert.deepEqual(s.problems.list, [])
})

test('an archived WAL file of an earlier timeline is not reported as the last file that this primary has archived', async () => {
  const s = primary({ ...WELL, lastArchived: { file: '000000000000000000000005', atMs: 1 } }, 6)
  await s.cycle()
  assert.equal(s.ha.memory.report.archive?.now.lastArchivedMs, null)
})

/** Runs a cycle each minute, after the server has written and archived the given numbers of segments. @returns the problems after each */
async function problemsOver(minutes: readonly (readonly [written: number, archived: number])[]): Promise<string[]> {
  const s = primary(WELL, 6)
  let last = 5
  const codes: string[] = []
  for (const [written, archived] of minutes) {
    s.nowMs += 60_000
    s.server.lsn += written * SEGMENT
    last += archived
    const lastArchived = { file: segmentName('00000001', last, SEGMENT), atMs: s.nowMs }
    s.server.archiver = { ...WELL, archivedCount: last, lastArchived }
    await s.cycle()
    codes.push(s.problems.list.map(({ code }) => code).join())
  }
  return codes
}

const times = <T>(count: number, value: T): T[] => Array.from({ length: count }, () => value)

test('an archive that works is reported while its backlog is minutes old and has grown, until it has caught up', async () => {
  const codes = await problemsOver([...times(5, [10, 1] as const), ...times(4, [0, 1] as const), [0, 41]])
  assert.deepEqual(codes, [...times(3, ''), ...times(6, 'archive_behind'), ''])
})

test('a burst of WAL is no problem while its backlog shrinks, nor is a backlog that is archived within minutes', async () => {
  assert.deepEqual(await problemsOver([[100, 1], ...times(8, [1, 5] as const)]), times(9, ''))
  assert.deepEqual(await problemsOver(times(9, [11, 10] as const)), times(9, ''))
})
