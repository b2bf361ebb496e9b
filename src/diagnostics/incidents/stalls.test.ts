import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { JournalEvent } from './events.ts'
import { findIncidents, lastMajorIncident } from './find-incidents.ts'
import { reasonWords } from './reasons.ts'

type Step = readonly [second: number, member: string, kind: string, what: string, detail: JsonObject]

function incidents(steps: readonly Step[]) {
  return findIncidents(
    steps.map(
      ([cycle, member, kind, what, detail]) =>
        ({ at: cycle * 1000, member, cycle, kind, what, detail }) as JournalEvent,
    ),
  )
}

function told(...steps: readonly Step[]): readonly string[] {
  return incidents(steps).map((story) => `${story.kind} from ${story.from / 1000}: ${reasonWords(story)}`)
}

const HANGS: Step = [104, 'n1', 'saw', 'stall began', { cause: 'disk_stalled', forMs: 4000, detail: 'a write hangs' }]
const TAKEOVER: readonly Step[] = [
  [121, 'n1', 'did', 'demote', { mode: 'immediate' }],
  [122, 'n1', 'did', 'delete leader key', { outcome: 'done' }],
  [122, 'n2', 'saw', 'leader', { from: 'n1', to: null, ttlMs: 20_000 }],
  [123, 'n2', 'asked', 'acquire lock', { answer: 'done' }],
]

test('a stall that still lasts is reported from the start of the fault, with the reason why there was no failover', () => {
  assert.deepEqual(told(HANGS, [120, 'n1', 'decided', 'keep stalled primary', { blockedBy: 'candidate_stalled' }]), [
    'stall from 100: n1: disk stalled (a write hangs). n1 kept the leader lock despite the stall: the replicas are stalled too.',
  ])
})

test('stalls that began together and have ended are one incident, with the length of each', () => {
  assert.deepEqual(
    told(
      HANGS,
      [105, 'n2', 'saw', 'stall began', { cause: 'commits_wait', forMs: 4000 }],
      [150, 'n1', 'saw', 'stall ended', { cause: 'disk_stalled', forMs: 50_000 }],
      [151, 'n2', 'saw', 'stall ended', { cause: 'commits_wait', forMs: 50_000 }],
    ),
    [
      'stall from 100: n1: disk stalled for 50.0 s (a write hangs). n2: commits waiting for a synchronous standby for 50.0 s.',
    ],
  )
})

test('a failover because of a stall is dated from the start of the stall, and its reason is the stall, not an expired lease', () => {
  assert.deepEqual(told(HANGS, [121, 'n1', 'decided', 'fail over stalled primary', {}], ...TAKEOVER), [
    'failover from 100: n1: disk stalled (a write hangs). n1 decided to fail over from its stalled PostgreSQL.',
  ])
})

test('a stall that has ended is not given as the cause of a later failover, whose reason is that the leader released the lock', () => {
  assert.deepEqual(
    told(HANGS, [110, 'n1', 'saw', 'stall ended', { cause: 'disk_stalled', forMs: 10_000 }], ...TAKEOVER),
    ['stall from 100: n1: disk stalled for 10.0 s (a write hangs).', 'failover from 121: n1 released the leader lock.'],
  )
})

test('if a switchover has begun but has no new leader, the accepted switchover is reported as the reason for the demotion', () => {
  assert.deepEqual(
    told(
      [10, 'n1', 'did', 'accept request', { action: 'switchover', candidate: 'n2' }],
      [10, 'n1', 'did', 'demote', {}],
    ),
    ['demotion from 10: n1 accepted a switchover to n2, and began to stop PostgreSQL.'],
  )
})

test('the report on a restart says what the shutdown of PostgreSQL last had to wait for', () => {
  const waits = (what: string): Step => [
    11,
    'n1',
    'saw',
    'problems',
    { codes: ['shutdown_waits'], texts: [`the shutdown of PostgreSQL waits for ${what}`] },
  ]
  assert.deepEqual(told([10, 'n1', 'did', 'restart', {}], waits('a CHECKPOINT'), waits('the archiver')), [
    'restart from 10: A restart of n1 was asked for. n1 reported: the shutdown of PostgreSQL waits for the archiver.',
  ])
})

test('a stall is not reported as the cause of a failover if the host was lost before its agent demoted the primary', () => {
  assert.match(told(HANGS, ...TAKEOVER.slice(2)).at(-1) ?? '', /^failover from 122: n1 did not renew its lease/)
})

test('a time in which the DCS did not answer is reported as an incident, even if the primary was not demoted', () => {
  assert.deepEqual(told([10, 'n2', 'saw', 'store unreachable', {}], [11, 'n1', 'saw', 'store unreachable', {}]), [
    'stall from 10: n1 and n2 got no answer from the DCS.',
  ])
})

test('a stall replaces a failover as the last incident only while it lasts, or after a day', () => {
  const last = (...later: readonly Step[]) => lastMajorIncident(incidents([...TAKEOVER, ...later]))?.kind
  const stall = (second: number): readonly [Step, Step] => [
    [second, 'n2', 'saw', 'stall began', { cause: 'disk_stalled', forMs: 4000 }],
    [second + 10, 'n2', 'saw', 'stall ended', { cause: 'disk_stalled', forMs: 14_000 }],
  ]
  assert.deepEqual([last(...stall(600)), last(stall(600)[0]), last(...stall(90_000))], ['failover', 'stall', 'stall'])
})
