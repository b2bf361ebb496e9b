import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import { describe, type Found, unknownCircumstances } from '../../cluster/problems/table.ts'
import { type Problem } from '../../cluster/reports/problem.ts'
import type { CycleRecord, JournalEntry } from '../../ports/journal.ts'
import { divergedCommits, withHarmlessLossesAsNotes } from '../status/problems/diverged-commits.ts'
import { readReport } from '../status/reading/report.ts'
import { lostCommitLines } from './diverged-commits.ts'
import { mergedEvents } from './events.ts'
import { findIncidents } from './find-incidents.ts'

const problemOf = (member: string, one: Found): Problem => describe(one, unknownCircumstances('s', member))

const HOUR = 3_600_000

function cycle(at: number, ...steps: readonly JournalEntry[]): CycleRecord {
  return {
    number: at,
    at,
    until: at,
    times: 1,
    rule: 'no-action',
    text: '',
    tookMs: 1,
    entries: steps.map((step) => ({ ...step, at })),
  }
}

function takesOver(at: number, from: string, election: { asSynchronous?: true } = {}): CycleRecord {
  return cycle(
    at,
    { kind: 'saw', what: 'leader', detail: { from, to: null } },
    { kind: 'asked', what: 'acquire lock', detail: { answer: 'done', ...election } },
  )
}

test('lost commits are attributed to the failover that lost them, even if they are found a day later, after another failover', () => {
  const detail = {
    found_at: 30 * HOUR,
    commits: 2,
    timeline: 1,
    discarded_by: 'pg_rewind',
    first_commit_at: 1000,
    last_commit_at: 9000,
    tables: [{ name: 'shop.public.orders', commits: 2 }],
    read_error: 'damaged',
    save_error: 'ENOSPC',
  }
  const events = mergedEvents([
    { member: 'n1', records: [cycle(30 * HOUR, { kind: 'did', what: 'save diverged WAL', detail })] },
    { member: 'n2', records: [takesOver(HOUR, 'n1')] },
    { member: 'n3', records: [takesOver(2 * HOUR, 'n2')] },
  ])
  assert.deepEqual(findIncidents(events).map(lostCommitLines), [
    [
      '  Lost on n1: at least 2 commits of timeline 1 are missing on the leader (pg_rewind), made from 1970-01-01 00:00:01 UTC to 1970-01-01 00:00:09 UTC, in shop.public.orders (2); the count is incomplete: damaged. The diverged WAL is not saved: ENOSPC.',
    ],
    [],
  ])
})

test('diverged commits are reported as never acknowledged only if commits then waited for a standby, and every later election chose a synchronous standby', () => {
  const detail = {
    found_at: 3 * HOUR,
    commits: 1,
    timeline: 4,
    first_commit_at: 5000,
    last_commit_at: 5000,
    saved_bytes: 1,
  }
  const waits = (at: number, doWait: boolean, timeline = 4): CycleRecord =>
    cycle(at, { kind: 'saw', what: 'commits wait for a standby', detail: { timeline, doWait } })
  const elected = takesOver(HOUR, 'n1', { asSynchronous: true })
  const said = (settings: readonly CycleRecord[], n2 = elected, n3: readonly CycleRecord[] = []): string => {
    const saved = cycle(3 * HOUR, { kind: 'did', what: 'save diverged WAL', detail })
    const stories = findIncidents(
      mergedEvents([
        { member: 'n1', records: [...settings, saved] },
        { member: 'n2', records: [n2] },
        { member: 'n3', records: n3 },
      ]),
    )
    const report = readReport({ state: 'running', dashboard: { diverged_wal: [detail] } }) ?? assert.fail()
    const found = divergedCommits(
      { name: 'n1', apiUrl: null, report, silentBecause: null, silentForMs: null },
      { at: 3 * HOUR, view: EMPTY_VIEW },
    )
    const [problem] = withHarmlessLossesAsNotes({ problems: found.map((one) => problemOf('n1', one)), at: 0 }, stories)
    return `${stories.flatMap(lostCommitLines).join().split(':')[0]?.trim()}, ${problem?.severity}, repeat: ${problem?.todo.includes('repeat')}`
  }
  assert.equal(said([waits(10, false), waits(1000, true)]), 'Not acknowledged on n1, note, repeat: false')
  const doubts = {
    'nothing was written down': said([]),
    'commits waited only later': said([waits(10, false), waits(6000, true)]),
    'commits stopped waiting': said([waits(1000, true), waits(4000, false)]),
    'another timeline': said([waits(1000, true, 3)]),
    'a manual failover': said([waits(1000, true)], takesOver(HOUR, 'n1')),
    'a manual failover later': said([waits(1000, true)], elected, [takesOver(2 * HOUR, 'n2')]),
  }
  for (const [doubt, words] of Object.entries(doubts)) assert.equal(words, 'Lost on n1, warning, repeat: true', doubt)
})

test('commits that a restore has undone on purpose are reported as a note, not as a warning', () => {
  const detail = { found_at: 2 * HOUR, commits: 1, timeline: 4, first_commit_at: 5000, last_commit_at: 5000 }
  const report = readReport({ state: 'running', dashboard: { diverged_wal: [detail] } }) ?? assert.fail()
  const n2 = { name: 'n2', apiUrl: null, report, silentBecause: null, silentForMs: null }
  const found = divergedCommits(n2, { at: 2 * HOUR, view: EMPTY_VIEW }).map((one) => problemOf('n2', one))
  const after = (purpose: string, at = 2 * HOUR): string | undefined => {
    const request = { kind: 'saw', what: 'REST request', detail: { request: 'POST /restart', for: purpose } } as const
    const events = mergedEvents([
      { member: 'n1', records: [cycle(HOUR, request)] },
      { member: 'n2', records: [cycle(2 * HOUR, { kind: 'did', what: 'save diverged WAL', detail })] },
    ])
    return withHarmlessLossesAsNotes({ problems: found, at }, findIncidents(events))[0]?.severity
  }
  assert.deepEqual([after('restore'), after('failed-restore')], ['note', 'warning'])
  assert.deepEqual([after('restore', 3 * HOUR), after('failed-restore', 3 * HOUR)], [undefined, 'warning'])
})

test("commits that the leader's history shows as undone by a PITR are reported as a note, even without any journal", () => {
  const shown = (more: { readonly undone_by_pitr?: true }, at = HOUR): readonly unknown[] => {
    const detail = { found_at: HOUR, commits: 1, timeline: 4, ...more }
    const report = readReport({ state: 'running', dashboard: { diverged_wal: [detail] } }) ?? assert.fail()
    const west = { name: 'west1', apiUrl: null, report, silentBecause: null, silentForMs: null }
    return divergedCommits(west, { at, view: EMPTY_VIEW }).flatMap((one) => [
      problemOf('west1', one).severity,
      problemOf('west1', one).todo.includes('repeat'),
    ])
  }
  assert.deepEqual(shown({ undone_by_pitr: true }), ['note', false])
  assert.deepEqual(shown({}), ['warning', true])
  assert.deepEqual([shown({ undone_by_pitr: true }, 2 * HOUR), shown({}, 2 * HOUR)], [[], ['warning', true]])
})

test('status leaves diverged commits out only if all of them are known to be in the table of a drill', () => {
  const drill = { name: 'shop.public.matriarch_drill_1x2y', commits: 2 }
  const shown = (more: object): number => {
    const detail = { found_at: HOUR, commits: 2, timeline: 4, tables: [drill], ...more }
    const report = readReport({ state: 'running', dashboard: { diverged_wal: [detail] } }) ?? assert.fail()
    const n1 = { name: 'n1', apiUrl: null, report, silentBecause: null, silentForMs: null }
    return divergedCommits(n1, { at: HOUR, view: EMPTY_VIEW }).length
  }
  assert.equal(shown({}), 0)
  for (const more of [
    { commits: 3 },
    { prepared: 1 },
    { more_tables: 1 },
    { read_error: 'damaged' },
    { tables: [] },
    { tables: [drill, { name: 'shop.public.orders', commits: 1 }] },
    { tables: [{ name: 'shop.matriarch_drill_1.orders', commits: 2 }] },
  ])
    assert.equal(shown(more), 1, JSON.stringify(more))
})
