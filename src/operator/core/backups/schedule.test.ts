import assert from 'node:assert/strict'
import { test } from 'node:test'
import { textAt } from '../../../../test/support/json-paths.ts'
import { lastDueMs, nextDueMs, parseSchedule } from '../../../cluster/settings/backup-plan.ts'
import type { JsonObject } from '../../../cluster/text/json.ts'
import { momentMs, printMoment } from '../moments.ts'
import { SCHEDULE_LABEL } from '../names.ts'
import { judgeSchedule } from './schedule.ts'

/** This day is a Thursday. */
const NOW_MS = momentMs('2026-12-17T12:00:00Z') ?? 0

test("cron expressions and the agents' schedule forms give the last and the next due time", () => {
  for (const [text, last, next] of [
    ['0 2 * * *', '2026-12-17T02:00:00Z', '2026-12-18T02:00:00Z'],
    ['30 0 2 * * 7', '2026-12-13T02:00:30Z', '2026-12-20T02:00:30Z'],
    ['*/20 9-17 * * 1-5', '2026-12-17T12:00:00Z', '2026-12-17T12:20:00Z'],
    ['0 0 1,16 * 6', '2026-12-16T00:00:00Z', '2026-12-19T00:00:00Z'],
    ['0 0 29 2 *', '2024-02-29T00:00:00Z', '2028-02-29T00:00:00Z'],
    ['0 2 * dec SUN', '2026-12-13T02:00:00Z', '2026-12-20T02:00:00Z'],
    ['*/90 5/12 * * *', '2026-12-17T05:00:00Z', '2026-12-17T17:00:00Z'],
    ['0 0 * * 3/4', '2026-12-16T00:00:00Z', '2026-12-20T00:00:00Z'],
    ['0 0 * * 0-sun', '2026-12-13T00:00:00Z', '2026-12-20T00:00:00Z'],
    ['0 0 * * fri-sun', '2026-12-13T00:00:00Z', '2026-12-18T00:00:00Z'],
    ['@weekly', '2026-12-13T00:00:00Z', '2026-12-20T00:00:00Z'],
    ['sunday 02:00', '2026-12-13T02:00:00Z', '2026-12-20T02:00:00Z'],
  ] as const) {
    const schedule = parseSchedule(text)
    assert.deepEqual(
      schedule && [lastDueMs(schedule, NOW_MS), nextDueMs(schedule, NOW_MS)].map(printMoment),
      [last, next],
      text,
    )
  }
  for (const text of [
    '',
    '* * * *',
    '60 * * * *',
    '*/0 * * * *',
    '5-1 * * * *',
    '0 0 30 2 *',
    '* * * * * *',
    '0 0 L * *',
    '0 0 * * 1#2',
  ])
    assert.equal(parseSchedule(text), null, text)
})

function nightly(created: string, spec: JsonObject = {}, status: JsonObject = {}): JsonObject {
  return { metadata: { name: 'nightly', creationTimestamp: created }, spec: { schedule: '0 2 * * *', ...spec }, status }
}
const [OLD, NEW] = ['2026-01-01T00:00:00Z', '2026-12-17T11:00:00Z']
const made = (schedule: JsonObject, backups: JsonObject[] = []): string =>
  textAt(judgeSchedule(schedule, backups, NOW_MS).backup, 'metadata', 'name')
const backup = (name: string, phase: string, by = 'nightly'): JsonObject => ({
  metadata: { name, labels: { [SCHEDULE_LABEL]: by } },
  status: { phase },
})

test('a new schedule makes no Backup before its first due time, except for a single one if it sets immediate', () => {
  assert.equal(made(nightly(NEW)), '')
  assert.equal(made(nightly(NEW, { immediate: true })), 'nightly-20261217110000')
  assert.equal(made(nightly(NEW, { immediate: true }, { lastScheduleTime: NEW })), '')
})

test('a schedule that has missed several due times makes one Backup, for the last of them', () => {
  assert.equal(made(nightly(OLD)), 'nightly-20261217020000')
  assert.equal(made(nightly(OLD, {}, judgeSchedule(nightly(OLD), [], NOW_MS).status)), '')
})

test('a schedule makes no Backup while it is suspended or invalid, or while its last Backup is unfinished', () => {
  assert.equal(made(nightly(OLD, { suspend: true })), '')
  assert.equal(made(nightly(OLD), [backup('a', 'Running')]), '')
  assert.match(
    textAt(judgeSchedule(nightly(OLD, { schedule: 'often' }), [], NOW_MS).status, 'reason'),
    /^spec.schedule is .*often.*: expected/,
  )
})

test('a schedule skips a stopped cluster and says so, and makes one Backup when the cluster starts again', () => {
  const cluster = (numberOfInstances: number, phase: string): JsonObject => ({
    spec: { numberOfInstances },
    status: { phase },
  })
  const skipped = judgeSchedule(nightly(OLD), [], NOW_MS, cluster(0, 'Stopped'))
  assert.equal(skipped.backup, null)
  assert.match(textAt(skipped.status, 'reason'), /^the cluster is stopped/)
  for (const running of [cluster(2, 'Stopped'), cluster(0, 'Healthy'), cluster(2, 'Unavailable')]) {
    const { backup: next, status } = judgeSchedule(nightly(OLD, {}, skipped.status), [], NOW_MS, running)
    assert.deepEqual([textAt(next, 'metadata', 'name'), status['reason']], ['nightly-20261217020000', null])
  }
})

test('a schedule deletes its own expired Backups, and its failed ones except for the newest three', () => {
  const failures = ['d', 'e', 'f', 'g'].map((name) => backup(name, 'Failed'))
  const all = [backup('a', 'Expired'), backup('b', 'Expired', 'other'), backup('c', 'Completed'), ...failures]
  assert.deepEqual(judgeSchedule(nightly(OLD), all, NOW_MS).obsolete, [all[0], failures[0]])
})
