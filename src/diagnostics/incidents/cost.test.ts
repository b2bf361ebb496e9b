import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CycleRecord } from '../../ports/journal.ts'
import { costLines, withComparedWal } from './cost.ts'
import { mergedEvents } from './events.ts'
import { findIncidents } from './find-incidents.ts'

type Step = readonly [second: number, kind: string, what: string, detail?: object]

const LED: Step = [1, 'result', 'leader-with-lock']

function cost(former: readonly Step[], next: readonly Step[], past = [LED]): string {
  const recordOf = ([second, kind, what, detail = {}]: Step): CycleRecord => {
    const at = second * 1000
    const entries = [{ at, kind, what, detail }] as CycleRecord['entries']
    return { number: at, at, until: at, times: 1, rule: 'action-in-progress', text: '', tookMs: 1, entries }
  }
  const journals = Object.entries({ n1: [...past, ...former], n2: next }).map(([member, all]) => ({
    member,
    records: all.map(recordOf),
  }))
  const events = mergedEvents(journals)
  return withComparedWal(findIncidents(events), events)
    .filter(({ leaders }) => leaders || next.length === 0)
    .flatMap(costLines)
    .join('')
}

const takeover = (election: object = {}): Step[] => [
  [100, 'saw', 'leader', { from: 'n1', to: null, ttlMs: 30_000 }],
  [101, 'asked', 'acquire lock', { answer: 'done', ...election }],
  [102, 'did', 'promote', { outcome: 'promoted' }],
  [102, 'did', 'end action', { action: 'promote' }],
]
const PREFIX: Step = [900, 'decided', 'history is a prefix of the leader']
const DIVERGED: Step = [800, 'decided', 'history diverged']

test('the time without commits is given by the bounds that the journals prove', () => {
  assert.match(cost([], takeover()), /stopped: between 2(\.0)? s and 32(\.0)? s/)
  const revoked: Step = [100, 'did', 'revoke leader key', { leader: 'n1', voters: ['n2'], silentMs: 1500 }]
  assert.match(cost([], [revoked, ...takeover()]), /stopped: between 2(\.0)? s and 3\.5 s/)
  const crash: Step = [95, 'saw', 'PostgreSQL is not running', { holdsLock: true }]
  assert.match(cost([crash], takeover()), /stopped: at least 7(\.0)? s/)
  const handover: Step[] = [
    [90, 'did', 'accept request', { action: 'switchover' }],
    [99, 'did', 'let clients wait', { tookMs: 500 }],
  ]
  assert.match(cost(handover, takeover()), /stopped: between 2(\.0)? s and 3\.5 s/)
  assert.match(cost([], takeover().slice(0, 2)), /stopped: unknown/)
})

test('no commit counts as safe without a comparison of the WAL, or the election of a synchronous standby', () => {
  const saved = (detail: object): Step => [850, 'did', 'save diverged WAL', { found_at: 1, timeline: 1, ...detail }]
  assert.match(cost([], takeover()), /lost: unknown/)
  assert.match(cost([], takeover({ asSynchronous: true })), /lost: none that waited for a synchronous standby/)
  assert.match(cost([PREFIX], takeover()), /lost: none; n2 has every commit of n1/)
  assert.match(cost([DIVERGED, PREFIX], takeover()), /lost: unknown/)
  assert.match(cost([[800, 'did', 'clone'], PREFIX], takeover()), /lost: unknown/)
  assert.match(cost([DIVERGED, saved({ commits: 0 }), PREFIX], takeover()), /lost: none; n2/)
  assert.match(cost([DIVERGED, saved({ commits: 0, read_error: 'damaged' })], takeover()), /lost: unknown/)
  assert.match(cost([DIVERGED, saved({ commits: 2 }), PREFIX], takeover()), /lost: yes, on n1/)
})

test('a comparison proves nothing if the WAL may have been discarded before it', () => {
  assert.match(cost([PREFIX], takeover(), []), /lost: unknown/)
  const saved: Step = [5000, 'did', 'save diverged WAL', { found_at: 1, timeline: 2, commits: 0 }]
  assert.match(cost([[800, 'did', 'clone'], saved], takeover()), /lost: unknown/)
})

test("a demoted primary's commits are safe only once it leads again, because the others may have failed over unseen", () => {
  const demoted: Step = [100, 'did', 'demote', { mode: 'offline' }]
  const leads: Step = [2000, 'result', 'leader-with-lock']
  assert.match(cost([demoted], []), /lost: unknown/)
  assert.match(cost([demoted, DIVERGED, leads], []), /^[^.]*\. {2}Commits lost: unknown/)
  assert.match(cost([demoted, leads], []), /lost: none by a change of primary/)
})
