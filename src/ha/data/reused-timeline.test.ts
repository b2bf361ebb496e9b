import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Role } from '../../cluster/instance.ts'
import { later } from '../../cluster/time.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { Scene } from '../testing/scene.ts'
import { chooseUpstream } from '../upstream.ts'
import { updateDivergence } from './divergence.ts'
import { type OwnTimeline, type ReuseFacts, suggestsReuse } from './reused-timeline.ts'

const known = (number: number | null) => (number === null ? null : timeline(number))

/** The local server is on timeline 4, and does not stream. `b` has the lock. */
function facts(
  role: Role,
  on: number | null,
  reservedTimeline: number | null,
  own: Partial<OwnTimeline> = {},
): ReuseFacts {
  return {
    own: { timeline: timeline(4), isStreaming: false, ...own },
    leader: { name: 'b', role, timeline: known(on) },
    followsLeader: false,
    reservedTimeline: known(reservedTimeline),
    reservedBy: 'b',
    clearedFor: null,
  }
}

const cleared = (name: string, of: ReuseFacts): ReuseFacts => ({ ...of, clearedFor: { name, timeline: timeline(4) } })

const ORDINARY: Readonly<Record<string, ReuseFacts>> = {
  'the winner of an election has not reserved a timeline yet': cleared('old', facts('replica', 4, 4)),
  'the winner is being promoted': cleared('old', facts('promoted', null, 5)),
  'a former primary returns after a failover': facts('primary', 5, 5, { wasPrimary: true }),
  'a standby restarts': facts('primary', 4, 4, { wasBegunByAnother: true }),
  "the winner's key predates the last promotion": { ...facts('replica', 3, 4), reservedBy: 'old' },
  'a standby has followed the leader to a timeline that it has not published yet': {
    ...facts('promoted', 3, 4),
    followsLeader: true,
  },
  'the leader restarts, and publishes no timeline': facts('replica', null, 4),
  'the standby streams the new timeline before the leader has published it': facts('replica', 3, 4, {
    isStreaming: true,
  }),
  'the leader runs Patroni, which reserves nothing': facts('promoted', null, null),
  'the WAL has been compared with that of this leader': cleared('b', facts('primary', 4, 4, { wasPrimary: true })),
}

const SUSPICIOUS: Readonly<Record<string, ReuseFacts>> = {
  'the DCS lacks the local timeline': facts('replica', 3, 3),
  'a leader on an earlier timeline has reserved the local one': facts('replica', 3, 4),
  'the leader is being promoted to the local timeline': facts('promoted', null, 4),
  'a former primary finds another primary on its timeline': facts('primary', 4, 4, { wasPrimary: true }),
  'a standby finds a second primary on its timeline': cleared('old', facts('primary', 4, 4, { isStreaming: true })),
  'another member was promoted to the timeline of a former primary': facts('primary', 5, 5, {
    wasPrimary: true,
    wasBegunByAnother: true,
  }),
}

for (const [when, one] of Object.entries(ORDINARY))
  test(`nothing suggests a reused timeline number if ${when}`, () => assert.equal(suggestsReuse(one), false))

for (const [when, one] of Object.entries(SUSPICIOUS))
  test(`the timeline number may be reused if ${when}`, () => assert.equal(suggestsReuse(one), true))

const TTL_MS = 30_000

/** A standby with an unproven sign of reuse, whose leader does not answer. */
function suspecting() {
  const s = new Scene().leader('b').member('b', { role: 'primary', timeline: 1 })
  const until = later(s.ha.clock.now(), TTL_MS)
  updateDivergence(s.ha.memory, { reuse: { timeline: timeline(1), isProven: false, leader: 'b', until } })
  const outcome = () => {
    const { store, settings } = s.ha.memory
    return {
      hasUpstream: chooseUpstream({ ...s.ha, view: store.view ?? assert.fail(), settings }) !== null,
      warnings: s.log.filter((line) => line.includes('streams without that check')).length,
    }
  }
  return { s, outcome }
}

const WAITS = { hasUpstream: false, warnings: 0 }
const STREAMS = { hasUpstream: true, warnings: 1 }

test('a standby that suspects a reuse gets no upstream while the leader is silent, but does if the leader refuses the login for the comparison', async () => {
  const { s, outcome } = suspecting()
  await s.cycle()
  assert.deepEqual(outcome(), WAITS)
  s.server.rewindSource = { kind: 'unreachable', reason: 'no pg_hba.conf entry', refused: true }
  await s.cycle()
  assert.deepEqual(outcome(), STREAMS)
})

test('a standby warns in the cycle in which it connects unchecked, also if the deadline passes during the comparison', async () => {
  const { s, outcome } = suspecting()
  s.ha.recovery.rewindSource = async () => {
    s.nowMs += TTL_MS
    return { kind: 'in-recovery' }
  }
  await s.cycle()
  assert.deepEqual(outcome(), STREAMS)
})
