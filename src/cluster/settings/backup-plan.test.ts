import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lastDueMs, nextDueMs, parseBackupPlan, parseSchedule } from './backup-plan.ts'

test('the due times of a schedule do not depend on when they are computed', () => {
  const cases = [
    ['daily 02:00', '2026-12-17T01:59:59Z', '2026-12-16T02:00:00Z'],
    ['daily 02:00', '2026-12-17T02:00:00Z', '2026-12-17T02:00:00Z'],
    ['sunday 23:30', '2026-12-17T12:00:00Z', '2026-12-13T23:30:00Z'],
    ['Thursday 0:05', '2026-12-17T12:00:00Z', '2026-12-17T00:05:00Z'],
    ['every 6 hours', '2026-12-17T17:59:00Z', '2026-12-17T12:00:00Z'],
    ['every minute', '2026-12-17T17:59:59Z', '2026-12-17T17:59:00Z'],
  ] as const
  for (const [text, now, last] of cases) {
    const schedule = parseSchedule(text)
    assert.ok(schedule && 'everyMs' in schedule, text)
    assert.equal(lastDueMs(schedule, Date.parse(now)), Date.parse(last), text)
    assert.equal(nextDueMs(schedule, Date.parse(now)), Date.parse(last) + schedule.everyMs)
  }
})

test('a malformed schedule is refused', () => {
  for (const text of [
    '',
    'daily',
    'daily 24:00',
    'daily 2',
    'someday 02:00',
    'every 0 hours',
    'every second',
    5,
    null,
    {},
  ])
    assert.equal(parseSchedule(text), null, JSON.stringify(text))
})

test('a backup section with an invalid stanza or schedule still gives a backup plan, with the defaults in their place', () => {
  assert.equal(parseBackupPlan(undefined), null)
  const plan = parseBackupPlan({ stanza: '--repo=/', full: 'never', command: 'pgbackrest  --config=/etc/x' })
  assert.deepEqual(plan, {
    tool: 'pgbackrest',
    retention: null,
    command: ['pgbackrest', '--config=/etc/x'],
    stanza: null,
    full: parseSchedule('sunday 02:00'),
    incremental: null,
    testRestore: null,
  })
})

test('if keep_days is invalid, no retention applies at all, even with a valid keep_full, so that no backup is deleted', () => {
  assert.deepEqual(parseBackupPlan({ keep_full: 3 })?.retention, { fullBackups: 3, days: 0 })
  assert.deepEqual(parseBackupPlan({ keep_days: '30' })?.retention, { fullBackups: 1, days: 30 })
  for (const keep_days of ['a month', 0, -1, []])
    assert.equal(parseBackupPlan({ keep_full: 3, keep_days })?.retention, null)
})
