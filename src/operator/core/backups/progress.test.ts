import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { printMoment } from '../moments.ts'
import { hasExpired, nextBackupStep } from './progress.ts'
import { backupSummary, parseReport, type Report } from './report.ts'

const minute = (count: number): number => 1_800_000_000_000 + count * 60_000
const stored = (label: string, at: number, more: JsonObject = {}): JsonObject => ({
  label,
  type: 'full',
  started_at: printMoment(minute(at)),
  finished_at: printMoment(minute(at + 1)),
  ...more,
})

function report(backups: readonly JsonObject[], more: JsonObject = {}): Report {
  const read = parseReport({ makes_backups: true, asked_at: printMoment(minute(10)), backups, ...more })
  assert(read.kind === 'report')
  return read
}
const full = (status: JsonObject = {}): JsonObject => ({ spec: { type: 'full' }, status })

test('a Backup is completed only by a backup of the requested type that began after the operator had asked for it', () => {
  const before = [stored('old', 0), stored('same second', 10)]
  const ordered = nextBackupStep(full(), report(before), minute(10))
  assert.equal(ordered.kind, 'order')
  const next = (...more: JsonObject[]): JsonObject =>
    nextBackupStep(full(ordered.status), report([...before, ...more]), minute(10)).status
  assert.equal(next(stored('small', 11, { type: 'incremental' }))['phase'], 'Running')
  assert.equal(next(stored('new', 11))['label'], 'new')
  assert.equal(next(stored('new', 11, { has_errors: true }))['phase'], 'Failed')
})

test('a Backup waits for a backup that is already running, and does not count it as its own', () => {
  const { kind, status } = nextBackupStep(full(), report([], { running: {} }), minute(10))
  assert.deepEqual([kind, status['phase']], ['note', 'Pending'])
})

test("a backup that never appears is requested three times, and then the Backup fails with the agent's reason", () => {
  let status: JsonObject = {}
  const kinds = [10, 10.1, 11, 12, 13].map((at) => {
    const step = nextBackupStep(full(status), report([], { failure: { reason: 'disk full' } }), minute(at))
    status = { ...status, ...step.status }
    return step.kind
  })
  assert.deepEqual(
    [...kinds, status['phase'], status['reason']],
    ['order', 'note', 'order', 'order', 'note', 'Failed', 'disk full'],
  )
})

test('a Backup stays Pending for an hour while no leader reports on the repository, and then fails', () => {
  const silence = parseReport(null)
  const waiting = full(nextBackupStep(full(), silence, minute(0)).status)
  assert.deepEqual(
    [59, 61].map((at) => nextBackupStep(waiting, silence, minute(at)).status['phase']),
    ['Pending', 'Failed'],
  )
})

test('a Backup expires only when the repository that it was written to can no longer restore to the time at which the backup finished', () => {
  const backup = full({ phase: 'Completed', series: 'one', finishedAt: printMoment(minute(1)) })
  const from = (at: number): Report => report([], { restorable_from: printMoment(minute(at)) })
  assert(hasExpired(backup, from(2), 'one'))
  assert(!hasExpired(backup, from(1), 'one'))
  assert(!hasExpired(backup, from(2), 'other'))
  assert(!hasExpired(backup, report([]), 'one'))
})

test("a cluster's status names the last good backup, and reports failing archiving", () => {
  const { last, problem } = backupSummary(
    report([stored('good', 0), stored('bad', 5, { has_errors: true })], { archiving: { state: 'failing' } }),
  )
  assert.deepEqual([last, problem], ['good', 'the archiving of WAL is failing'])
})

test("a cluster's status reports a gap in the WAL archive", () => {
  const gaps = [{ from: printMoment(minute(3)), until: null, missing: '000000010000000000000007' }]
  const summary = backupSummary(report([stored('a', 0)], { recovery_window: { intervals: [], gaps, unknown: null } }))
  assert.match(JSON.stringify(summary['problem']), /WAL 000000010000000000000007 is missing/)
})
