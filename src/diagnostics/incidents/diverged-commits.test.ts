import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CycleRecord, JournalEntry } from '../../ports/journal.ts'
import { lostCommitLines } from './diverged-commits.ts'
import { mergedEvents } from './events.ts'
import { findStories } from './stories.ts'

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

function takesOver(at: number, from: string): CycleRecord {
  return cycle(
    at,
    { kind: 'saw', what: 'leader', detail: { from, to: null } },
    { kind: 'asked', what: 'acquire lock', detail: { answer: 'done' } },
  )
}

test('commits found a day and another failover later belong to the failover that lost them', () => {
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
  assert.deepEqual(findStories(events).map(lostCommitLines), [
    [
      '  Lost on n1: at least 2 commits of timeline 1 are missing on the leader (pg_rewind), made from 1970-01-01 00:00:01 UTC to 1970-01-01 00:00:09 UTC, in shop.public.orders (2); the count is incomplete: damaged. The diverged WAL is not saved: ENOSPC.',
    ],
    [],
  ])
})
