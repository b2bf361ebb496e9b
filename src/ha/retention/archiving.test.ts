import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ArchiverFacts } from '../../cluster/wal/archiving.ts'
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
