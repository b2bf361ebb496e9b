import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CycleRecord, TimedEntry } from '../../ports/journal.ts'
import { type MemberJournal, mergedEvents } from './events.ts'
import { findIncidents, lastMajorIncident } from './find-incidents.ts'
import type { Incident } from './incident.ts'
import { incidentText } from './print.ts'

let number = 0
const T0 = 1_800_000_000_000
const step = (at: number, kind: TimedEntry['kind'], what: string, detail?: TimedEntry['detail']): TimedEntry => ({
  at: T0 + at,
  kind,
  what,
  ...(detail === undefined ? {} : { detail }),
})
function cycle(at: number, rule: string, text: string, ...entries: TimedEntry[]): CycleRecord {
  number += 1
  return { number, at: T0 + at, until: T0 + at, times: 1, rule, text, tookMs: 1, entries }
}
const told = (...journals: MemberJournal[]): readonly Incident[] => findIncidents(mergedEvents(journals))

const LOST = (owner: string) => ({ from: owner, to: null, ttlMs: 20_000 })
const N2: MemberJournal = {
  member: 'n2',
  records: [
    cycle(0, 'following-leader', 'no action', step(0, 'did', 'start agent')),
    cycle(
      60_100,
      'promote-by-acquiring',
      'promoted self to leader by acquiring session lock',
      step(60_000, 'saw', 'leader', LOST('n1')),
      step(60_010, 'considered', 'n1', { verdict: 'unreachable' }),
      step(60_010, 'considered', 'n3', { verdict: 'behind', lsn: 100, ownLsn: 150 }),
      step(60_020, 'asked', 'acquire lock', { answer: 'done', tookMs: 10 }),
      step(60_030, 'did', 'begin action', { action: 'promote' }),
    ),
    cycle(
      60_300,
      'leader-with-lock',
      'no action',
      step(60_200, 'did', 'end action', { action: 'promote', tookMs: 170 }),
    ),
  ],
}

test('the report on a failover gives the likely cause, the rule that promoted the new leader, the state of the other members and the duration of each step', () => {
  const [story, ...more] = told(N2).filter(({ kind }) => kind !== 'start')
  assert.deepEqual([story?.kind, story?.leaders, more.length], ['failover', { before: 'n1', after: 'n2' }, 0])
  const text = incidentText(story as Incident)
  for (const line of [
    'Why: The leader lock of n1 was gone. Its agent may have been stopped or killed, or its host or its connection to the DCS lost: its journal cannot be read now.',
    'Up to 20.0 s: before that, waiting for the lease of n1 to end',
    'Rule: promote-by-acquiring at n2 ("promoted self to leader by acquiring session lock")',
    'n1 does not answer (as n2 saw it)',
    'n3 is 50 bytes behind (as n2 saw it)',
    'Took 200 ms: from the first sign to a new primary',
    'Took 170 ms: n2: promote',
    'n3 is 50 bytes behind (as n2 saw it)',
  ])
    assert.ok(text.includes(line), `${line}\n--- in\n${text}`)
})

test('a switchover and a later failover are separate incidents, even if the journal of the leader between them is missing', () => {
  const n1: MemberJournal = {
    member: 'n1',
    records: [
      cycle(
        0,
        'initialized',
        'initialized',
        step(-500, 'did', 'win initialize'),
        step(0, 'asked', 'take lock', { answer: 'done' }),
      ),
      cycle(
        30_000,
        'demoting-for-request',
        'switchover: demoting myself',
        step(30_000, 'did', 'accept request', { action: 'switchover', candidate: 'n9' }),
      ),
      cycle(
        31_000,
        'following-leader',
        'no action',
        step(31_000, 'saw', 'leader', { from: null, to: 'n9', ttlMs: 20_000 }),
      ),
    ],
  }
  const n2: MemberJournal = {
    member: 'n2',
    records: [
      cycle(
        60_100,
        'promote-by-acquiring',
        'promoted',
        step(60_000, 'saw', 'leader', LOST('n9')),
        step(60_020, 'asked', 'acquire lock', { answer: 'done', tookMs: 10 }),
      ),
    ],
  }
  assert.deepEqual(
    told(n1, n2).map(({ kind, leaders }) => [kind, leaders?.before, leaders?.after]),
    [
      ['bootstrap', null, 'n1'],
      ['switchover', 'n1', 'n9'],
      ['failover', 'n9', 'n2'],
    ],
  )
})

test('the demotion of a primary because its cluster was configured as a standby cluster is reported with that reason', () => {
  const demoted = step(0, 'did', 'demote', { mode: 'demote-cluster' })
  const [story] = told({ member: 'n1', records: [cycle(0, 'not-primary-in-standby-cluster', 'cannot', demoted)] })
  assert.match(incidentText(story as Incident), /Why: The cluster was configured as a standby cluster/)
})

test('a demotion without a successor, a later restart and a refused switchover are reported as three separate incidents', () => {
  const n1: MemberJournal = {
    member: 'n1',
    records: [
      cycle(
        0,
        'demoted-store-inaccessible',
        'demoted self because DCS is not accessible and I was a leader',
        step(-20, 'saw', 'store unreachable', { reason: 'timed out' }),
        step(-10, 'did', 'demote', { mode: 'offline' }),
      ),
      cycle(100_000, 'restart-initiated', 'restart initiated', step(100_000, 'did', 'restart')),
      cycle(
        200_000,
        'leader-with-lock',
        'no action',
        step(200_000, 'considered', 'n2', { verdict: 'too-far-behind', lsn: 1, ownLsn: 9 }),
        step(200_000, 'decided', 'refuse request', { because: 'no good candidates', leader: 'n1', candidate: 'n2' }),
      ),
    ],
  }
  const stories = told(n1)
  assert.deepEqual(
    stories.map(({ kind, subject }) => [kind, subject]),
    [
      ['demotion', 'n1'],
      ['restart', 'n1'],
      ['refusal', 'n1'],
    ],
  )
  assert.match(incidentText(stories[0] as Incident), /Why: n1 got no answer from the DCS/)
  assert.match(
    incidentText(stories[2] as Incident),
    /refused a request to switch over from n1 to n2: no good candidates/,
  )
  assert.match(incidentText(stories[2] as Incident), /n2 is too far behind: 8 bytes/)
})

const GOT = { answer: 'done', tookMs: 10 }
const NOT_RUNNING = { role: 'primary', state: 'running', holdsLock: true }
/** The journal of the agent of n1, which was started after the lease guard had killed the primary on n1. */
const STRUCK_N1: MemberJournal = {
  member: 'n1',
  records: [
    cycle(
      90_000,
      'start-secondary',
      'starting as a secondary',
      step(89_000, 'did', 'start agent'),
      step(89_100, 'saw', 'lease guard struck', { at: T0 + 58_500, pid: 7 }),
      step(89_200, 'saw', 'PostgreSQL is not running', { ...NOT_RUNNING, holdsLock: false }),
    ),
  ],
}

test('a member whose lease guard killed PostgreSQL is reported as the former leader, with that kill as the reason, even if its journal does not show that it led', () => {
  const n3: MemberJournal = {
    member: 'n3',
    records: [
      cycle(30_000, 'promote-by-acquiring', 'promoted', step(29_990, 'asked', 'acquire lock', GOT)),
      cycle(31_000, 'demoted', 'stopped', step(31_000, 'saw', 'leader', LOST('n3'))),
    ],
  }
  const story = told(STRUCK_N1, n3, N2).find(({ leaders }) => leaders?.after === 'n2')
  assert.deepEqual([story?.leaders?.before, story?.from], ['n1', T0 + 58_500])
  assert.match(
    incidentText(story as Incident),
    /^ {2}Why: The agent of n1 no longer renewed the lease: .* the lease guard/m,
  )
})

test('a kill by the lease guard, which the agent records only after its restart, is shown at the time of the kill and as the reason for the failover', () => {
  const [, story] = told(STRUCK_N1, N2)
  const text = incidentText(story as Incident)
  assert.match(text, /^ {2}Why: The agent of n1 no longer renewed the lease: .* the lease guard killed PostgreSQL/m)
  assert.match(text, /^Failover at .*: n1 -> n2$/m)
  assert.equal(story?.from, T0 + 58_500)
  assert.match(text, /n1 {2}the lease guard killed PostgreSQL/)
})

test('a switchover names the client that requested it, whichever member received the request', () => {
  const n1 = (...before: TimedEntry[]): MemberJournal => {
    const accepted = step(10_100, 'did', 'accept request', { action: 'switchover', candidate: 'n2' })
    return { member: 'n1', records: [cycle(10_200, 'demoting-for-request', 'demoting', ...before, accepted)] }
  }
  const n2: MemberJournal = {
    member: 'n2',
    records: [
      cycle(
        11_000,
        'promote-by-acquiring',
        'promoted',
        step(10_800, 'saw', 'leader', LOST('n1')),
        step(10_900, 'asked', 'acquire lock', GOT),
      ),
    ],
  }
  const asked = (request: string) =>
    step(10_000, 'saw', 'REST request', { request, by: 'admin', from: '192.0.2.7' } as const)
  const text = (...journals: MemberJournal[]) => incidentText(told(...journals)[0] as Incident)
  assert.match(
    text(n1(asked('POST /switchover')), n2),
    /^ {2}Why: .* was asked for\.\n {2}Asked by: admin at 192\.0\.2\.7$/m,
  )
  const n3 = { member: 'n3', records: [cycle(10_050, 'following-leader', 'no action', asked('POST /switchover'))] }
  assert.match(text(n1(), n2, n3), /Asked by: admin/)
  assert.doesNotMatch(text(n1(asked('PATCH /config')), n2), /Asked by/)
  const restarted = (...steps: Parameters<typeof cycle>[3][]): MemberJournal => ({
    member: 'n3',
    records: [cycle(10_100, 'action-in-progress', 'restart in progress', ...steps, step(10_050, 'did', 'restart'))],
  })
  const through = (from: string, request: string) => step(10_000, 'saw', 'REST request', { request, by: 'admin', from })
  assert.match(text(restarted(through('192.0.2.7', 'POST /restart'))), /Asked by: admin at 192\.0\.2\.7/)
  const n1Passes = {
    member: 'n1',
    records: [cycle(10_050, 'x', 'x', through('192.0.2.9', 'POST /dashboard: restart n3'))],
  }
  assert.match(text(restarted(through('10.0.0.1', 'POST /restart')), n1Passes), /Asked by: admin at 192\.0\.2\.9/)
})

test('a crash of the primary between a failover and a switchover is reported as a separate incident', () => {
  const n2: MemberJournal = {
    member: 'n2',
    records: [
      ...N2.records,
      cycle(70_100, 'start-in-place', 'starting', step(70_000, 'saw', 'PostgreSQL is not running', NOT_RUNNING)),
      cycle(72_000, 'leader-with-lock', 'no action', step(71_900, 'did', 'end action', { action: 'start', tookMs: 9 })),
      cycle(
        100_100,
        'demoting-for-request',
        'switchover: demoting myself',
        step(99_900, 'considered', 'n3', { verdict: 'fit' }),
        step(100_000, 'did', 'accept request', { action: 'switchover', candidate: 'n3' }),
      ),
    ],
  }
  const n3: MemberJournal = {
    member: 'n3',
    records: [cycle(101_000, 'promote-by-acquiring', 'promoted', step(100_900, 'asked', 'acquire lock', GOT))],
  }
  const stories = told(n2, n3).slice(-3)
  assert.deepEqual(
    stories.map(({ kind, from }) => [kind, from - T0]),
    [
      ['failover', 60_000],
      ['crash', 70_000],
      ['switchover', 99_900],
    ],
  )
  assert.match(
    incidentText(stories[1] as Incident),
    /^PostgreSQL had ended at .*: n2\n {2}Why: PostgreSQL of n2 had ended although it was the primary\./,
  )
})

test('the report on a standby leader whose PostgreSQL is down calls it the standby leader, not the primary', () => {
  const down = step(70_000, 'saw', 'PostgreSQL is not running', { ...NOT_RUNNING, role: 'standby_leader' })
  const [story] = told({ member: 'n2', records: [cycle(70_100, 'start-in-place', 'starting', down)] })
  assert.match(incidentText(story as Incident), /^ {2}Why: PostgreSQL of the standby leader n2 was not running\.$/m)
})

test('the stopped server and diverged WAL that a former leader finds on its return are not given as the reason for the failover', () => {
  const n1: MemberJournal = {
    member: 'n1',
    records: [
      cycle(
        75_000,
        'start-secondary',
        'starting as a secondary',
        step(74_000, 'did', 'start agent'),
        step(74_100, 'saw', 'PostgreSQL is not running', { role: 'demoted', state: 'stopped', holdsLock: false }),
        step(74_200, 'decided', 'history diverged', { because: 'past-switch', switchpoint: 83886080 }),
        step(74_300, 'did', 'throw away WAL', {
          timeline: 1,
          from: 83886080,
          to: 100663456,
          bytes: 9,
          by: 'pg_rewind',
        }),
      ),
    ],
  }
  const text = incidentText(told(n1, N2).at(-1) as Incident)
  assert.match(text, /Why: n1 did not renew its lease of 20 s/)
  assert.match(text, /its WAL is not part of the leader's, from 0\/5000000 on/)
  assert.match(text, /gives up what only it has: WAL of timeline 1 from 0\/5000000 to 0\/60000A0, by pg_rewind/)
})

test("the loss of a leader without a successor is an incident of its own, with each member's reason for not competing in the election", () => {
  const standBack = (member: string, because: string): MemberJournal => ({
    member,
    records: [
      ...(member === 'n2' ? N2.records : []),
      cycle(
        90_000,
        'follow-not-allowed',
        'following a different leader',
        step(89_000, 'saw', 'leader', LOST('n2')),
        step(89_100, 'decided', 'stand back', { because }),
      ),
    ],
  })
  const n1 = standBack('n1', 'its tag nofailover forbids it')
  const n3 = standBack('n3', 'it is 5343992 bytes behind: more than maximum_lag_on_failover')
  const stories = told(N2, n1, n3)
  assert.deepEqual(
    stories.slice(-2).map(({ kind, subject }) => [kind, subject]),
    [
      ['failover', 'n1'],
      ['leaderless', 'n2'],
    ],
  )
  const text = incidentText(stories.at(-1) as Incident)
  assert.match(text, /^Leader lost, no failover at .*: n2\n {2}Why: n2 did not renew its lease/)
  assert.match(text, /^ {4}n1 did not stand for leader: its tag nofailover forbids it$/m)
  assert.match(
    text,
    /^ {4}n3 did not stand for leader: it is 5343992 bytes behind: more than maximum_lag_on_failover$/m,
  )
})

test('a dismissed request for a failover or switchover is reported as a separate incident, even soon after the start of the agent', () => {
  const n1: MemberJournal = {
    member: 'n1',
    records: [
      cycle(0, 'following-leader', 'no action', step(0, 'did', 'start agent')),
      cycle(
        25_000,
        'leader-with-lock',
        'no action',
        step(24_990, 'considered', 'n2', { verdict: 'too-far-behind', lsn: 1, ownLsn: 9 }),
        step(25_000, 'did', 'dismiss request', { because: 'no healthy members found' }),
      ),
    ],
  }
  const stories = told(n1)
  assert.deepEqual(
    stories.map(({ kind }) => kind),
    ['start', 'refusal'],
  )
  assert.match(incidentText(stories[1] as Incident), /Why: n1 dismissed a request: no healthy members found\./)
})

/** The journal of the winner of a switchover from n1. The agent of n1 was stopped afterwards, so its journal cannot be read. */
const SWITCHED: MemberJournal = {
  member: 'n2',
  records: [
    cycle(
      60_100,
      'promote-by-acquiring',
      'promoted self to leader by acquiring session lock',
      step(60_000, 'saw', 'leader', LOST('n1')),
      step(60_020, 'asked', 'acquire lock', GOT),
      step(60_025, 'saw', 'failover request', { leader: 'n1', member: 'n2' }),
    ),
  ],
}

test("a switchover is recognized from the new leader's journal, which has the request, after the old leader's agent was stopped", () => {
  const story = told(SWITCHED).at(-1) as Incident
  assert.equal(story.kind, 'switchover')
  const text = incidentText(story)
  assert.match(text, /^Switchover at .*: n1 -> n2\n {2}Why: A switchover from n1 to n2 was asked for\.$/m)
  assert.doesNotMatch(text, /did not renew|Up to/)
})

test('a change of leader after the leader has given up a switchover is a failover', () => {
  const accepted = step(59_000, 'did', 'accept request', { action: 'switchover', candidate: 'n2' })
  const dismissed = step(59_500, 'did', 'dismiss request', { because: 'the candidate may lack commits' })
  const kindAfter = (...steps: TimedEntry[]): unknown =>
    told({ member: 'n1', records: [cycle(59_600, 'demoting-for-request', 'demoting', ...steps)] }, N2).find(
      ({ leaders }) => leaders,
    )?.kind
  assert.deepEqual([kindAfter(accepted), kindAfter(accepted, dismissed)], ['switchover', 'failover'])
})

test('the promotion after matriarchctl recover is called a disaster recovery, and a manual failover is not', () => {
  const after = (request: TimedEntry['detail']): string => {
    const steps = [
      step(10_000, 'saw', 'leader', LOST('n1')),
      step(60_020, 'asked', 'acquire lock', GOT),
      step(60_025, 'saw', 'failover request', request),
    ]
    const records = [cycle(60_100, 'promote-by-acquiring', 'promoted self to leader', ...steps)]
    return incidentText(told({ member: 'n2', records }).at(-1) as Incident)
  }
  assert.match(
    after({ member: 'n2', recovery: true }),
    /^Disaster recovery at .*: n2\n {2}Why: matriarchctl recover founded a new Raft group with n2 as/,
  )
  assert.match(after({ member: 'n2' }), /^Failover at .*\n {2}Why: A failover from n1 to n2 was asked for/)
})

test('no failover is reported when an agent starts and sees the current leader', () => {
  const n3: MemberJournal = {
    member: 'n3',
    records: [
      cycle(
        100,
        'clone',
        "trying to bootstrap from leader 'n1'",
        step(0, 'did', 'start agent'),
        step(50, 'saw', 'leader', { from: null, to: 'n1', ttlMs: 20_000 }),
      ),
    ],
  }
  assert.deepEqual(
    told(n3).map(({ kind }) => kind),
    ['start'],
  )
})

test("a demotion in a DCS outage is not merged with the start of another member's agent soon afterwards, and remains the last incident that matters to a DBA", () => {
  const db3: MemberJournal = {
    member: 'db3',
    records: [
      cycle(0, 'leader-with-lock', 'no action', step(-10, 'asked', 'acquire lock', GOT)),
      cycle(
        60_000,
        'demoted-store-inaccessible',
        'demoted self because DCS is not accessible and I was a leader',
        step(59_900, 'saw', 'store unreachable', { reason: '1 of 3 voters answers' }),
        step(59_950, 'did', 'demote', { mode: 'offline' }),
      ),
    ],
  }
  const db1: MemberJournal = {
    member: 'db1',
    records: [
      cycle(
        75_000,
        'following-leader',
        'no action',
        step(70_000, 'did', 'start agent', { version: '5' }),
        step(70_500, 'did', 'restart'),
      ),
    ],
  }
  const stories = told(db3, db1)
  assert.deepEqual(
    stories.slice(-2).map(({ kind, subject }) => [kind, subject]),
    [
      ['demotion', 'db3'],
      ['restart', 'db1'],
    ],
  )
  assert.doesNotMatch(incidentText(stories.at(-1) as Incident), /db3|demoted/)
  const started = { ...db1, records: db1.records.map((one) => ({ ...one, entries: one.entries.slice(0, 1) })) }
  const main = lastMajorIncident(told(db3, started))
  assert.equal(main?.subject, 'db3')
  assert.match(incidentText(main), /Why: db3 got no answer from the DCS, .* \(1 of 3 voters answers\)\./)
})

test('a journal entry of an unknown type, as from a newer agent, is shown in its own words', () => {
  const n1: MemberJournal = {
    member: 'n1',
    records: [
      cycle(
        0,
        'x',
        'x',
        step(0, 'did', 'restart'),
        step(5, 'did', 'sing a song', { verses: 3 }),
        step(6, 'saw', 'constructor'),
      ),
    ],
  }
  assert.match(incidentText(told(n1)[0] as Incident), /n1 {2}did sing a song \(verses 3\)\n.*n1 {2}saw constructor$/m)
})

test('if a primary is demoted in a DCS outage and promoted again afterwards, that is one incident, which lasts until the promotion', () => {
  const db1: MemberJournal = {
    member: 'db1',
    records: [
      cycle(
        0,
        'demoted-store-inaccessible',
        'demoted self because DCS is not accessible and I was a leader',
        step(-20, 'asked', 'renew lock', { answer: 'unknown', reason: 'raft: no leader elected' }),
        step(-10, 'did', 'demote', { mode: 'offline' }),
      ),
      cycle(
        90_000,
        'promote-with-lock',
        'promoted',
        step(90_500, 'did', 'promote', { outcome: 'promoted', timeline: 4 }),
      ),
    ],
  }
  const db2: MemberJournal = {
    member: 'db2',
    records: [
      cycle(
        89_000,
        'start-secondary',
        'starting as a secondary',
        step(79_000, 'did', 'stop PostgreSQL for shutdown', { outcome: 'stopped', releasedEarly: false }),
        step(80_000, 'did', 'start agent'),
        step(82_000, 'saw', 'PostgreSQL is not running', { role: 'replica', state: 'stopped', holdsLock: false }),
      ),
    ],
  }
  const stories = told(db1, db2)
  assert.deepEqual(
    stories.map(({ kind, subject }) => [kind, subject]),
    [
      ['demotion', 'db1'],
      ['shutdown', 'db2'],
    ],
  )
  const text = incidentText(lastMajorIncident(stories) as Incident)
  assert.match(text, /Why: db1 got no answer from the DCS, .* \(raft: no leader elected\)\.$/m)
  assert.match(text, /Took 1 min 31 s: until db1 was a primary again$/m)
})

test('the start of a member, its bootstrap and its demotion are separate incidents', () => {
  const db1: MemberJournal = {
    member: 'db1',
    records: [
      cycle(
        9000,
        'initialized',
        'initialized a new cluster',
        step(0, 'did', 'start agent'),
        step(1000, 'did', 'win initialize'),
        step(8900, 'asked', 'take lock', GOT),
      ),
      cycle(
        20_000,
        'demoted-store-inaccessible',
        'demoted self because DCS is not accessible and I was a leader',
        step(19_000, 'asked', 'renew lock', { answer: 'unknown', reason: 'connect ECONNREFUSED' }),
        step(19_500, 'did', 'demote', { mode: 'offline' }),
      ),
    ],
  }
  const stories = told(db1)
  assert.deepEqual(
    stories.map(({ kind, from }) => [kind, from - T0]),
    [
      ['start', 0],
      ['bootstrap', 1000],
      ['demotion', 19_500],
    ],
  )
  assert.equal(lastMajorIncident(stories)?.kind, 'demotion')
})

test('no failover is reported when a running primary acquires the lock a second time, as after a move to another DCS', () => {
  const taken = (at: number) =>
    cycle(at + 20, 'acquired-lock', 'acquired', step(at, 'asked', 'acquire lock', { answer: 'done', tookMs: 10 }))
  const story = told({
    member: 'n1',
    records: [taken(100), cycle(10_000, 'no-action-leader', 'no action'), taken(500_000)],
  }).at(-1)
  assert.match(incidentText(story as Incident), /^Leader lock taken by a running primary at .*: n1 -> n1 again/)
})

test('no failover is reported when an agent acquires the free lock for a PostgreSQL that already runs as a primary', () => {
  const text = 'acquired session lock as a leader'
  const entry = step(100, 'asked', 'acquire lock', { answer: 'done', tookMs: 10 })
  const [story] = told({ member: 'n1', records: [cycle(120, 'acquired-lock', text, entry)] })
  const shown = incidentText(story as Incident)
  assert.match(shown, /^Leader lock taken by a running primary at .*: n1\n/)
  assert.match(shown, /Why: n1 ran as a primary already, and no member had the leader lock\./)
})

test('commits that an earlier restore has undone are not attributed to a later failover, even if the journal of the restored leader is missing', () => {
  const leader = (at: number, from: string | null, to: string | null): CycleRecord =>
    cycle(at, 'no-action', '', step(at, 'saw', 'leader', { from, to }))
  const undone = { found_at: T0, commits: 110, timeline: 1, discarded_by: 'pg_rewind', last_commit_at: T0 + 99_000 }
  const before = [leader(0, 'n0', 'n1'), leader(100_000, 'n1', null), leader(103_000, null, 'n1')]
  const rewind = cycle(110_000, 'rewind', '', step(110_000, 'did', 'save diverged WAL', undone))
  const taking = cycle(170_500, 'promote-by-acquiring', '', step(170_500, 'asked', 'acquire lock', { answer: 'done' }))
  const [restore, failover] = told(
    { member: 'n2', records: [...before, leader(170_000, 'n1', null), taking] },
    { member: 'n3', records: [...before, rewind, leader(170_000, 'n1', null)] },
  ).slice(-2)
  assert.deepEqual([failover?.from, failover?.leaders], [T0 + 170_000, { before: 'n1', after: 'n2' }])
  assert.doesNotMatch(incidentText(failover as Incident), /110 commits/)
  assert.match(
    incidentText(restore as Incident),
    /^Leader lock lost and taken again at [^]*matriarchctl restore[^]*110 commits/,
  )
})

test('a promotion that is part of an in-place upgrade is not reported as a failover, but a real failover or crash near an upgrade or a restore still is', () => {
  const kinds = (member: string, entry: TimedEntry): readonly string[] =>
    told(N2, { member, records: [cycle(entry.at - T0, 'no-action', '', entry)] }).map(({ kind }) => kind)
  const back = step(60_025, 'did', 'upgrade in place', { phase: 'returned', from: 15, to: 17 })
  assert.deepEqual(kinds('n2', back), ['start', 'upgrade'])
  const afterwards = (role: string): string | undefined => {
    const down = step(61_000, 'saw', 'PostgreSQL is not running', { role, holdsLock: true })
    return told({ member: 'n2', records: [cycle(61_000, 'no-action', '', back, down)] }).at(-1)?.kind
  }
  assert.deepEqual([afterwards('replica'), afterwards('primary')], ['upgrade', 'crash'])
  const restore = (at: number): TimedEntry =>
    step(at, 'saw', 'REST request', { request: 'POST /restart', for: 'restore' })
  assert.deepEqual(kinds('n1', restore(50_000)), ['start', 'restore', 'failover'])
  assert.deepEqual(kinds('n2', restore(70_000)), ['start', 'failover', 'restore'])
})

const headline = (...journals: MemberJournal[]): string =>
  incidentText(lastMajorIncident(told(...journals)) as Incident)
const stopped = (at: number, holdsLock = false): TimedEntry =>
  step(at, 'saw', 'PostgreSQL is not running', { role: 'primary', state: 'stopped', holdsLock })
const leading = (at: number): CycleRecord => cycle(at, 'leader-with-lock', 'no action')
const following = (at: number): CycleRecord => cycle(at, 'following-leader', 'no action')
const booted = (at: number, holdsLock = false): CycleRecord =>
  cycle(at + 2000, 'start-secondary', 'starting', step(at, 'did', 'start agent'), stopped(at + 1000, holdsLock))

test('a power cut of all members is reported as one outage, with an upper bound for the time without a primary', () => {
  const n1 = { member: 'n1', records: [leading(100_000), booted(140_000, true), leading(150_000)] }
  const n2 = { member: 'n2', records: [following(99_000), booted(141_000), following(151_000)] }
  assert.deepEqual(
    told(n1, n2).map(({ kind }) => kind),
    ['outage'],
  )
  assert.match(
    headline(n1, n2),
    /^Outage after .*: n1 and n2\n {2}Why: The journals have a gap .*: n1 from .* and n2 from .* n1 led where its journal ends, and was not shut down/,
  )
  assert.match(headline(n1, n2), /Up to 50.0 s: without a primary/)

  const promoted = cycle(
    165_000,
    'promote-by-acquiring',
    'promoted',
    step(164_000, 'saw', 'leader', LOST('n1')),
    step(164_100, 'asked', 'acquire lock', GOT),
  )
  const late = { member: 'n1', records: [leading(100_000), booted(300_000)] }
  assert.match(
    headline(late, { member: 'n2', records: [...n2.records, promoted, leading(166_000)] }),
    /^Outage and failover after .*: n1 -> n2/,
  )
})

test('a gap in the journals is not reported as an outage if another member may have led meanwhile, and its journal is missing or cut short', () => {
  const kinds = (...journals: MemberJournal[]): readonly string[] => told(...journals).map(({ kind }) => kind)
  const rebooted = { member: 'n2', records: [leading(100_000), booted(120_000), following(125_000), booted(300_000)] }
  const erased = { member: 'n1', records: [following(99_000), booted(301_000, true), leading(310_000)] }
  assert.ok(!kinds(rebooted, erased).includes('outage'))
  const expired = cycle(130_000, 'follow-not-healthiest', 'following', step(130_000, 'saw', 'leader', LOST('n1')))
  assert.ok(!kinds({ member: 'n2', records: [leading(100_000), booted(120_000), expired] }).includes('outage'))
  const alone = headline({ member: 'n2', records: [leading(100_000), booted(120_000)] })
  assert.doesNotMatch(alone, /The leader n2|No agent ran|No journal shows a primary/)
})

test("the gap before a leader's restart is reported as an outage only once the DCS has confirmed that this member led last", () => {
  const read = (at: number, member: string): TimedEntry => step(at, 'saw', 'last leader', { member, hasKey: false })
  const restarted = (...steps: TimedEntry[]): MemberJournal => {
    const first = cycle(302_000, 'start-secondary', '', step(300_000, 'did', 'start agent'), ...steps, stopped(301_000))
    return { member: 'n1', records: [leading(100_000), first] }
  }
  const kinds = (journal: MemberJournal): readonly string[] => told(journal).map(({ kind }) => kind)
  assert.deepEqual(kinds(restarted(read(300_500, 'n1'))), ['outage'])
  assert.deepEqual(kinds(restarted(read(300_500, 'n2'))), ['start'])
  assert.deepEqual(kinds(restarted(step(300_500, 'saw', 'store unreachable', { reason: 'no quorum' }))), [
    'start',
    'stall',
  ])
  const promoted = cycle(310_000, 'promote-by-acquiring', 'promoted', step(309_000, 'asked', 'acquire lock', GOT))
  const records = [...restarted(read(300_500, 'n2')).records, promoted]
  assert.match(headline({ member: 'n1', records }), /^Failover at .*: n2 -> n1\n/)
})

test('an outage names the member that led last, not an earlier leader whose journal ends while it still led', () => {
  const n1 = { member: 'n1', records: [leading(100_000), booted(300_000)] }
  const n2 = { member: 'n2', records: [leading(200_000), booted(301_000, true), leading(310_000)] }
  assert.match(headline(n1, n2), /n2 led where its journal ends/)
  const outlived = { member: 'n1', records: [following(250_000), booted(300_000)] }
  assert.match(headline(outlived, n2), /Up to 1 min 50 s: without a primary/)
})

test('if the only journal has a gap in which the leader was lost, the report says only that the loss came "before" the end of the gap, and takes the name of the lost leader from the DCS', () => {
  const read = step(200_000, 'saw', 'last leader', { member: 'n2', hasKey: false })
  const back = cycle(200_100, 'follow-not-healthiest', '', read, step(200_000, 'saw', 'leader', LOST('n1')))
  assert.match(headline({ member: 'n3', records: [following(0), back] }), /^Leader lost, no failover before .*: n2\n/)
})

test("a fault in the former leader's journal is treated as the start of a failover only if that member was the leader at the time of the fault", () => {
  for (const fault of [step(9000, 'saw', 'store unreachable'), step(9000, 'did', 'stop PostgreSQL for shutdown')]) {
    const startAfter = (rule: string): number | undefined =>
      told({ member: 'n1', records: [cycle(5000, rule, 'no action'), cycle(9000, 'unended', '', fault)] }, N2).find(
        ({ kind }) => kind === 'failover',
      )?.from
    assert.deepEqual([startAfter('following-leader'), startAfter('leader-with-lock')], [T0 + 60_000, T0 + 9000])
  }
})

test('a bootstrap whose end is missing from the journal does not keep a later failover from being reported as a failover', () => {
  const read = step(80_100, 'saw', 'last leader', { member: 'n2', hasKey: false })
  const records = [
    cycle(1000, 'bootstrap', '', step(1000, 'did', 'win initialize')),
    cycle(
      81_000,
      'promote-by-acquiring',
      '',
      step(80_000, 'did', 'start agent'),
      read,
      step(80_200, 'asked', 'acquire lock', GOT),
    ),
  ]
  assert.match(headline({ member: 'n1', records }), /^Failover at .*: n2 -> n1\n/)
})

test("a reboot of only the primary's host is reported as a stopped primary, and an agent's restart beside a running server only as a start", () => {
  const n1 = { member: 'n1', records: [leading(100_000), booted(110_000, true), leading(115_000)] }
  assert.match(
    headline(n1, { member: 'n2', records: [booted(0), following(5000)] }),
    /Why: The agent of n1 was started and found its primary stopped/,
  )
  const again = cycle(111_000, 'leader-with-lock', 'no action', step(110_000, 'did', 'start agent'))
  assert.deepEqual(
    told({ member: 'n1', records: [leading(100_000), again] }).map(({ kind }) => kind),
    ['start'],
  )
})

test('a former leader whose server is stopped for a rewind until minutes after the failover is not reported as crashed, but its later crash is reported', () => {
  const rewound = cycle(400_000, 'start-secondary', 'starting', stopped(399_000))
  for (const bootAt of [110_000, 200_000]) {
    const records = [booted(bootAt), rewound, following(405_000)]
    assert.match(headline(N2, { member: 'n1', records }), /^Failover at/)
    const crashed = cycle(500_000, 'start-secondary', 'starting', stopped(499_000))
    assert.match(headline(N2, { member: 'n1', records: [...records, crashed] }), /^PostgreSQL had ended/)
  }
})

test("the old leader's release of the lock is given as the reason for a failover, even if it was journalled after the successor had acquired the lock", () => {
  const released = step(60_050, 'did', 'delete leader key', { outcome: 'done' })
  const text = headline(N2, {
    member: 'n1',
    records: [cycle(60_090, 'lock-released-directory-empty', 'data dir empty', released)],
  })
  assert.match(text, /Why: n1 released the leader lock: data dir empty \[rule lock-released-directory-empty\]/)
  assert.doesNotMatch(text, /Up to/)
  const failed = cycle(60_090, 'lock-removed-start-failed', 'failed to start', released)
  const down = cycle(58_000, 'start-in-place', 'starting', stopped(57_000, true))
  assert.match(
    headline(N2, { member: 'n1', records: [down, failed] }),
    /Why: .* n1 released the leader lock: failed to start/,
  )
})

test("a clean shutdown of the primary is reported as a handover, not as a failover, whether or not the primary's journal can be read", () => {
  const steps = [
    step(60_050, 'did', 'delete leader key', { outcome: 'done' }),
    step(61_000, 'did', 'stop PostgreSQL for shutdown', { outcome: 'stopped', releasedEarly: true }),
  ]
  const own = headline(N2, { member: 'n1', records: [cycle(61_100, 'shutdown', '', ...steps)] })
  assert.match(own, /^Handover after a clean shutdown at .*\n {2}Why: The agent of n1 received a stop signal/)
  const seen = [
    step(60_000, 'saw', 'leader', { ...LOST('n1'), wasShutDown: true }),
    step(60_020, 'asked', 'acquire lock', GOT),
  ]
  const hearsay = headline({ member: 'n2', records: [cycle(60_100, 'promote-by-acquiring', 'promoted', ...seen)] })
  assert.match(hearsay, /^Handover after a clean shutdown at .*\n {2}Why: PostgreSQL of n1 was shut down cleanly/)
  assert.doesNotMatch(own + hearsay, /Up to/)
})

test("the demotion of a replica that had become a primary without the lock is attributed to pg_ctl promote; that of a former leader quotes the agent's log line", () => {
  const demoted = (): CycleRecord =>
    cycle(
      90_100,
      'demote-no-lock',
      'I do not have the lock',
      step(90_000, 'did', 'demote', { mode: 'immediate-nolock' }),
    )
  assert.match(
    headline(N2, { member: 'n3', records: [following(70_000), demoted()] }),
    /Why: n3 had become a primary .* pg_ctl promote/,
  )
  assert.match(
    headline({ member: 'n3', records: [leading(70_000), demoted()] }),
    /Why: n3 logged: I do not have the lock\./,
  )
})

test("the reason for a demotion includes the member's full Raft disk, but not an unrelated problem such as a failed backup", () => {
  const problems = { codes: ['backup_fails', 'raft_storage'], texts: ['a backup failed', 'no space for the Raft log'] }
  const silent = [
    step(45_000, 'saw', 'store unreachable', { reason: 'raft: the leader changes' }),
    step(45_100, 'did', 'demote', { mode: 'offline' }),
  ]
  const records = [
    cycle(30_000, 'leader-with-lock', 'no action', step(30_000, 'saw', 'problems', problems)),
    cycle(46_000, 'demoted-store-inaccessible', 'demoted', ...silent),
  ]
  assert.match(
    headline(N2, { member: 'n1', records }),
    /Why: n1 got no answer from the DCS.*\)\. n1 reported: no space for the Raft log\.$/m,
  )
})

test('the report on a failover names the rule that promoted the new leader, not the rule of an earlier cycle that postponed the promotion', () => {
  const taken = [step(60_000, 'saw', 'leader', LOST('n1')), step(60_020, 'asked', 'acquire lock', GOT)]
  const records = [
    cycle(60_100, 'promotion-postponed-votes', 'wait', ...taken),
    cycle(61_000, 'promote-with-lock', 'go'),
  ]
  assert.match(headline({ member: 'n2', records }), /Rule: promote-with-lock at n2/)
})

test('a fast failover is recognized as such even without the journal of the voter that revoked the key', () => {
  const notice = cycle(
    59_995,
    'following-leader',
    'no action',
    step(59_990, 'saw', 'leader key revoked', { leader: 'n1' }),
  )
  const text = incidentText(told(N2, { member: 'n3', records: [notice] }).at(-1) as Incident)
  assert.match(text, /Why: Fast failover: n3 was told that the replicas had revoked the leader lock of n1\./)
  assert.doesNotMatch(text, /waiting for the lease/)
})

test('the crash of a backend is reported as an incident, although the agent found PostgreSQL running in every cycle', () => {
  const crashed = cycle(60_000, 'leader-with-lock', 'no action', step(59_000, 'saw', 'backend crashed'))
  assert.match(
    headline({ member: 'n1', records: [leading(50_000), crashed, leading(70_000)] }),
    /^Crash of a PostgreSQL process at .*: n1\n {2}Why: n1 saw that PostgreSQL had ended all sessions.*OOM killer/,
  )
})
