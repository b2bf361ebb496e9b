import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CycleRecord, TimedEntry } from '../../ports/journal.ts'
import { mergedEvents } from './events.ts'
import { inferredLane, laneOf, laneUntil, type RolePeriod } from './lanes.ts'
import { spanAround, ticksIn } from './time-axis.ts'

function cycles(from: number, until: number, rule: string, ...steps: Omit<TimedEntry, 'at'>[]): CycleRecord {
  const entries = steps.map((step) => ({ ...step, at: from * 1000 }))
  return { number: from, at: from * 1000, until: until * 1000, times: 1, rule, text: '', tookMs: 0, entries }
}

const text = (lane: readonly RolePeriod[]): string =>
  lane.map(({ role, from, until }) => `${role} ${Math.round(from / 1000)}-${Math.round(until / 1000)}`).join(', ')

const SUCCESSOR = {
  member: 'n2',
  records: [
    cycles(0, 120, 'following-leader'),
    cycles(
      130,
      130,
      'promote-by-acquiring',
      { kind: 'saw', what: 'leader', detail: { from: 'n1', to: null } },
      { kind: 'asked', what: 'acquire lock', detail: { answer: 'done' } },
    ),
    cycles(131, 200, 'leader-with-lock'),
  ],
}
const events = mergedEvents([SUCCESSOR])
const hearsay = { events, lockOwner: 'n2', known: { from: 0, until: 200_000 }, replicated: [] }

test('a new leader is drawn as leading from the cycle in which it acquired the lock until now', () => {
  assert.equal(text(laneUntil(laneOf(SUCCESSOR, events), 230_000, null)), 'follows 0-130, leads 130-230')
})

test('a former leader is never drawn as leading at the same time as its successor, whether it was frozen or restarted', () => {
  const laneWith = (next: CycleRecord): string =>
    text(laneOf({ member: 'n1', records: [cycles(0, 100, 'leader-with-lock'), next] }, events))
  assert.equal(laneWith(cycles(140, 200, 'following-leader')), 'leads 0-100, busy 100-140, follows 140-200')
  const restarted = cycles(110, 200, 'following-leader', { kind: 'did', what: 'start agent' })
  assert.equal(laneWith(restarted), 'leads 0-100, down 100-110, follows 110-200')
})

test('a replica that crashed is drawn as down only from a minute after its journal ends, because the journal may lack its last minute', () => {
  const laneWith = (startedAt: number, ...between: CycleRecord[]): string => {
    const started = cycles(startedAt, 300, 'following-leader', { kind: 'did', what: 'start agent' })
    return text(laneOf({ member: 'n3', records: [cycles(0, 100, 'following-leader'), ...between, started] }, events))
  }
  assert.equal(laneWith(158), 'follows 0-100, down 158-158, follows 158-300')
  assert.equal(laneWith(250), 'follows 0-100, down 160-250, follows 250-300')
  assert.equal(
    laneWith(158, cycles(105, 105, 'shutdown')),
    'follows 0-105, busy 105-105, down 105-158, follows 158-300',
  )
})

test('a leader that crashed is drawn as the leader until its successor takes over, but for at most a minute after its journal ends', () => {
  const started = cycles(170, 200, 'following-leader', { kind: 'did', what: 'start agent' })
  const laneWith = (journalEnd: number): string =>
    text(laneOf({ member: 'n1', records: [cycles(0, journalEnd, 'leader-with-lock'), started] }, events))
  assert.equal(laneWith(90), 'leads 0-130, down 130-170, follows 170-200')
  assert.equal(laneWith(50), 'leads 0-110, down 110-170, follows 170-200')
})

test('the roles over time of a member whose journal cannot be read are inferred from what the other members saw', () => {
  assert.equal(text(laneUntil(inferredLane('n1', hearsay), 200_000, 100_000)), 'leads 0-100, down 100-200')
  const unchanged = { ...hearsay, events: [], lockOwner: 'n1' }
  assert.equal(text(laneUntil(inferredLane('n1', unchanged), 200_000, 195_000)), 'leads 0-195, down 195-200')
  const replicated = [10_000, 20_000].map((from) => ({ from, until: from + 10_000 }))
  assert.equal(
    text(laneUntil(inferredLane('n3', { ...hearsay, replicated }), 200_000, 30_000)),
    'follows 10-30, down 30-200',
  )
})

test('the time axis has 3 to 9 ticks at round local times at every zoom level, and the view of an incident begins more than ttl before it', () => {
  const offsetMs = 5.5 * 3_600_000
  for (let length = 30_000; length < 3 * 86_400_000; length *= 1.3) {
    const ticks = ticksIn({ from: 1234, until: 1234 + length }, offsetMs)
    assert.ok(ticks.length >= 3 && ticks.length <= 9, `${ticks.length} ticks in ${length} ms`)
  }
  assert.ok(ticksIn({ from: 0, until: 86_400_000 }, offsetMs).every(({ at }) => (at + offsetMs) % 3_600_000 === 0))
  assert.deepEqual(spanAround({ from: 130_000, until: 131_000 }, 30_000), { from: 85_000, until: 146_000 })
})
