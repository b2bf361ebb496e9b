import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import type { Handover, RoutingState } from '../../cluster/reports/routing.ts'
import type { Instant } from '../../cluster/time.ts'
import type { Facts, MemberSeen, Route, Target } from './route.ts'
import { RULES } from './rules.ts'
import { decideRoutingStep } from './step.ts'

const HOLD_LIMIT_MS = 20_000
const at = (ms: number): Instant => ms as Instant
const HANDOVER: Handover = { id: 'h1', because: 'switchover', limitMs: 5000 }

const target = (member: string, timeline: number): Target => ({
  member,
  host: member,
  port: 5432,
  timeline,
  systemIdentifier: '7',
  epoch: 0,
})

function seen(member: string, timeline: number | null, more: Partial<RoutingState & MemberSeen> = {}): MemberSeen {
  const { isAnswering = true, hasBeenAsked = true, isServerUnreachable = false, ...state } = more
  const server = timeline === null ? 'standby' : 'writable'
  const own = {
    seq: '1',
    scope: 's',
    member,
    systemIdentifier: '7',
    epoch: 0,
    server,
    timeline,
    reads: false,
    host: member,
    port: 5432,
  } as const
  return {
    state: { ...own, members: {}, handover: null, ...state },
    isAnswering,
    hasBeenAsked,
    isServerUnreachable,
  }
}

const ON_A: Route = { target: target('a', 5), hold: null, isHoldExhausted: false, startedAt: at(0) }
const HELD: Route = { ...ON_A, hold: { since: at(90_000), handover: 'h1' } }
const LOST: Route = { ...ON_A, hold: { since: at(90_000), handover: null } }
const NEW: Route = { ...ON_A, target: null }
const JUST_NOW: Route = { ...NEW, startedAt: at(99_900) }
const UNTRIED = { isAnswering: false, hasBeenAsked: false }

type Case = readonly [title: string, route: Route, members: readonly MemberSeen[], rule: string | null]

const CASES: readonly Case[] = [
  ['clients stay where they are while the primary is unchanged', ON_A, [seen('a', 5), seen('b', null)], null],
  [
    'clients are held when the primary announces a planned stop',
    ON_A,
    [seen('a', 5, { handover: HANDOVER }), seen('b', null)],
    'hold',
  ],
  [
    'nothing changes when the primary repeats the announcement for which clients are already held',
    HELD,
    [seen('a', 5, { handover: HANDOVER })],
    null,
  ],
  [
    'clients are not held when a member other than their primary announces a planned stop',
    ON_A,
    [seen('a', 5), seen('b', null, { handover: HANDOVER })],
    null,
  ],
  [
    'clients go to the new primary as soon as it takes writes, even before the old one reports that it has stopped',
    HELD,
    [seen('a', 5, { handover: HANDOVER }), seen('b', 6)],
    'redirect',
  ],
  ['held clients resume when the planned stop is called off', HELD, [seen('a', 5)], 'resume'],
  [
    'held clients resume when the primary has restarted and is still the primary',
    HELD,
    [seen('a', 5), seen('b', null)],
    'resume',
  ],
  [
    'clients stay held while the primary has stopped as planned and there is no new one yet',
    HELD,
    [seen('a', null, { server: 'away' }), seen('b', null)],
    null,
  ],
  [
    'held clients are released if there is no primary when the hold limit runs out',
    { ...HELD, hold: { since: at(70_000), handover: 'h1' } },
    [seen('b', null)],
    'give up',
  ],
  [
    'clients are not held again if there is still no primary after the hold limit',
    { ...ON_A, isHoldExhausted: true },
    [seen('a', null, { server: 'away' })],
    null,
  ],
  ['clients are held when their primary has become a standby', ON_A, [seen('a', null), seen('b', null)], 'lost'],
  [
    'after the hold limit, clients go to a primary on an older timeline if all members answer and it is the only primary',
    { ...ON_A, isHoldExhausted: true },
    [seen('a', null), seen('b', 4)],
    'start over',
  ],
  [
    'after the hold limit, clients do not go to a primary on an older timeline while the last primary is silent and may still run',
    { ...ON_A, isHoldExhausted: true },
    [seen('a', 5, { isAnswering: false }), seen('b', 4)],
    null,
  ],
  [
    "clients are held when the primary's PostgreSQL has ended",
    ON_A,
    [seen('a', null, { server: 'away' }), seen('b', null)],
    'lost',
  ],
  [
    "clients are held when the primary's agent is silent and its PostgreSQL accepts no connections",
    ON_A,
    [seen('a', 5, { isAnswering: false, isServerUnreachable: true })],
    'lost',
  ],
  ['clients stay on the primary if only its agent is silent', ON_A, [seen('a', 5, { isAnswering: false })], null],
  [
    'clients go to the new primary after a failover',
    LOST,
    [seen('a', 5, { isAnswering: false }), seen('b', 6)],
    'redirect',
  ],
  [
    'clients stay on the new primary when the old primary comes back',
    { ...ON_A, target: target('b', 6) },
    [seen('a', 5), seen('b', 6)],
    null,
  ],
  [
    'clients stay on their primary when a second primary appears on the same timeline',
    ON_A,
    [seen('a', 5), seen('b', 5)],
    null,
  ],
  [
    'clients go to the primary that matriarchctl recover made, even on the same timeline as the lost primary',
    LOST,
    [seen('a', 5, { isAnswering: false, recoveredAt: 0 }), seen('b', 5, { recoveredAt: 9 })],
    'redirect',
  ],
  [
    'clients stay on the recovered primary when the lost hosts return with a primary on a later timeline',
    ON_A,
    [seen('a', 5, { recoveredAt: 9 }), seen('b', 7, { recoveredAt: 0 })],
    null,
  ],
  [
    'clients do not go to a primary of the lost hosts on a later timeline, even while the recovered primary is silent',
    ON_A,
    [seen('a', 5, { isAnswering: false, recoveredAt: 9 }), seen('b', 7, { recoveredAt: 0 })],
    null,
  ],
  [
    'clients leave a primary of the lost hosts when the router finds the primary that matriarchctl recover made',
    ON_A,
    [seen('a', 5, { recoveredAt: 0 }), seen('b', 4, { recoveredAt: 9 })],
    'redirect',
  ],
  [
    'after a disaster recovery, clients follow a failover to a member whose older release reports no recovered_at',
    LOST,
    [seen('a', 5, { isAnswering: false, recoveredAt: 9 }), seen('b', 6)],
    'redirect',
  ],
  [
    "clients do not go to a primary with another system identifier that answers at a member's address",
    ON_A,
    [seen('a', 5), seen('b', 9, { systemIdentifier: '8' })],
    null,
  ],
  [
    'clients follow a cluster that was recreated with the same member as its primary and a new system identifier',
    LOST,
    [seen('a', 1, { systemIdentifier: '8' }), seen('b', null)],
    'recreated cluster',
  ],
  ['clients follow the primary when its address changes', ON_A, [seen('a', 5, { host: 'new' })], 'redirect'],
  [
    'clients stay where they are if no agent answers, as long as no PostgreSQL refuses connections',
    ON_A,
    [seen('a', 5, { isAnswering: false }), seen('b', null, { isAnswering: false })],
    null,
  ],
  [
    'a router that starts sends clients to the primary on the latest timeline once all members have answered',
    NEW,
    [seen('a', 5), seen('b', 6)],
    'redirect',
  ],
  [
    'a router that started long ago chooses a primary even if its first request to one member is still open',
    NEW,
    [seen('a', 5), seen('b', null, UNTRIED)],
    'redirect',
  ],
  [
    'a router that has just started chooses no primary while its first request to one member is still open',
    JUST_NOW,
    [seen('a', 5), seen('b', null, UNTRIED)],
    null,
  ],
  [
    'a router that starts in the middle of a switchover holds clients at once',
    NEW,
    [seen('a', 5, { handover: HANDOVER })],
    'begin with a hold',
  ],
  [
    'a router that has just started chooses a primary once its first request to the remaining member has failed',
    JUST_NOW,
    [seen('b', 6), seen('a', null, { isAnswering: false })],
    'redirect',
  ],
]

for (const [title, route, members, rule] of CASES)
  test(`${title} (${rule ? `by the rule "${rule}"` : 'no rule applies'})`, () => {
    const decided = decideRoutingStep({ members, route, now: at(100_000), holdLimitMs: HOLD_LIMIT_MS })
    assert.equal(decided.rule, rule)
  })

test('each rule has a test case', () => {
  const names = RULES.map(({ name }) => name)
  assert.deepEqual(
    names.filter((name) => !CASES.some(([, , , rule]) => rule === name)),
    [],
  )
})

test('when clients move to a new primary, their connections to the old one are cut, unless it has announced its stop and then stopped', () => {
  const stopped = seen('a', null, { server: 'away' })
  const frozenInHandover = seen('a', 5, { handover: HANDOVER })
  for (const [route, old, disconnectsOldServer] of [
    [LOST, stopped, true],
    [HELD, stopped, false],
    [HELD, frozenInHandover, true],
    [HELD, { ...frozenInHandover, isAnswering: false }, true],
    [ON_A, stopped, true],
  ] as const) {
    const { action } = decideRoutingStep({
      members: [old, seen('b', 6)],
      route,
      now: at(100_000),
      holdLimitMs: HOLD_LIMIT_MS,
    })
    assert.deepEqual(action, { kind: 'redirect', to: target('b', 6), disconnectsOldServer })
  }
})

const anyMember = (name: string) =>
  fc
    .record({
      timeline: fc.option(fc.integer({ min: 1, max: 9 })),
      server: fc.constantFrom('writable' as const, 'standby' as const, 'away' as const),
      isAnswering: fc.boolean(),
      isServerUnreachable: fc.boolean(),
      handover: fc.option(fc.constantFrom(HANDOVER, { ...HANDOVER, id: 'h2' })),
    })
    .map(({ timeline, ...more }) => seen(name, timeline, more))
const anyWorld = fc.tuple(anyMember('a'), anyMember('b'), anyMember('c'))

test('property: clients go to an older timeline only after the hold limit, are never held beyond that limit, and end up at a primary on a newer timeline', () => {
  fc.assert(
    fc.property(fc.array(fc.tuple(anyWorld, fc.integer({ min: 1, max: 9000 })), { maxLength: 40 }), (worlds) => {
      let route: Route = NEW
      let now = 0
      const next = (members: Facts['members'], ms: number): void => {
        now += ms
        for (let i = 0; i < 3; i += 1) {
          const before = route
          const decided = decideRoutingStep({ members, route, now: at(now), holdLimitMs: HOLD_LIMIT_MS })
          route = decided.route
          const isOlder = (route.target?.timeline ?? 0) < (before.target?.timeline ?? 0)
          assert.ok(!isOlder || (decided.rule === 'start over' && before.isHoldExhausted))
        }
        assert.ok(!route.hold || now - route.hold.since < HOLD_LIMIT_MS)
      }
      for (const [members, ms] of worlds) next(members, ms)
      next([seen('a', null), seen('b', 10), seen('c', null)], 5000)
      assert.equal(route.target?.member, 'b')
      assert.equal(route.hold, null)
    }),
  )
})

test('clients move to a cluster with another system identifier only after a major upgrade, and then even if its timeline is lower', () => {
  const next = { systemIdentifier: '9', epoch: 3 }
  const facts = (members: Facts['members']): Facts => ({
    members,
    route: HELD,
    now: at(91_000),
    holdLimitMs: HOLD_LIMIT_MS,
  })
  const { action } = decideRoutingStep(facts([seen('a', null), seen('b', 1, next)]))
  assert.equal(action.kind === 'redirect' && action.to.member, 'b')
  assert.equal(decideRoutingStep(facts([seen('a', null), seen('b', 9, { systemIdentifier: '9' })])).action.kind, 'none')
})

test('a router follows a major upgrade even if it first saw the old primary before that primary reported a system identifier', () => {
  const after = (route: Route, ...members: MemberSeen[]): Route =>
    decideRoutingStep({ members, route, now: at(91_000), holdLimitMs: HOLD_LIMIT_MS }).route
  const early = after(NEW, seen('a', 1, { systemIdentifier: null }))
  const moved = after(after(early, seen('a', 1)), seen('a', null), seen('b', 1, { systemIdentifier: '9', epoch: 3 }))
  assert.equal(moved.target?.member, 'b')
})

test('a router that starts while clients wait counts the hold limit from the start of their wait, and not from a later announcement', () => {
  const members = [seen('a', 5, { handover: HANDOVER })]
  const next = (route: Route, ms: number) =>
    decideRoutingStep({ members, route, now: at(ms), holdLimitMs: HOLD_LIMIT_MS })
  const found = { foundWaitingSince: at(85_000) }
  const { route } = next({ ...NEW, ...found }, 100_000)
  assert.deepEqual([next(route, 104_999).rule, next(route, 105_000).rule], [null, 'give up'])
  assert.equal(next({ ...ON_A, ...found }, 100_000).route.hold?.since, 100_000, 'that wait has ended since')
})

test("a router that restarts during a planned stop counts the hold limit from the primary's announcement", () => {
  const members = [seen('a', 5, { handover: { ...HANDOVER, ageMs: 15_000 } })]
  const next = (route: Route, ms: number) =>
    decideRoutingStep({ members, route, now: at(ms), holdLimitMs: HOLD_LIMIT_MS })
  const { route } = next(NEW, 100_000)
  assert.deepEqual([next(route, 104_999).rule, next(route, 105_000).rule], [null, 'give up'])
})

test('clients move to the partner site only if their own site is entirely silent, or has no primary and has become a standby cluster or a closed site', () => {
  const west = (timeline: number): MemberSeen => ({ ...seen('w', timeline), isOfPartner: true })
  const ledTo = (route: Route, ...members: MemberSeen[]): string | undefined =>
    decideRoutingStep({ members, route, now: at(100_000), holdLimitMs: HOLD_LIMIT_MS }).route.target?.member
  const away = seen('a', null, { server: 'away' })
  assert.equal(ledTo(ON_A, seen('a', 5, { isAnswering: false }), west(6)), 'w', 'a promotion')
  assert.equal(ledTo(LOST, seen('a', null, { yieldsToPartner: true }), seen('b', null), west(6)), 'w', 'a swap')
  const stopping = seen('a', 5, { handover: HANDOVER, yieldsToPartner: true })
  assert.equal(ledTo(HELD, stopping, west(6)), 'w', 'a swap whose old primary still archives')
  assert.equal(ledTo(HELD, seen('a', 5, { handover: HANDOVER }), west(6)), 'a', 'a switchover during a drill')
  const held = seen('a', null, { server: 'away', yieldsToPartner: true })
  assert.equal(ledTo(LOST, held, west(6)), 'w', 'a promotion while this site is held')
  assert.equal(ledTo(LOST, held, { ...seen('w', null), isOfPartner: true }), 'a', 'a held site beside a standby')
  assert.equal(ledTo(LOST, held, west(4)), 'a', 'a held site beside a lost one that has opened again')
  assert.equal(ledTo(ON_A, seen('a', 5), west(6)), 'a', 'a drill')
  assert.equal(ledTo(LOST, away, seen('b', null), west(6)), 'a', 'an election during a drill')
  assert.equal(ledTo({ ...ON_A, isHoldExhausted: true }, away, west(6)), 'a', 'a long outage during a drill')
  assert.equal(ledTo(LOST, away, seen('b', 6), west(7)), 'b', 'a failover during a drill')
  const onWest: Route = { ...ON_A, target: { ...target('w', 6), isOfPartner: true } }
  assert.equal(ledTo(onWest, seen('a', 7), west(6)), 'w', 'the lost site has opened again')
})

test('during a swap in which no site is promoted, clients are held until the hold limit, or until a rollback promotes the old primary again', () => {
  const west: MemberSeen = { ...seen('w', null, { yieldsToPartner: true }), isOfPartner: true }
  const ruleAt = (ms: number, east: MemberSeen) =>
    decideRoutingStep({ members: [east, west], route: HELD, now: at(ms), holdLimitMs: HOLD_LIMIT_MS }).rule
  const demoted = seen('a', null, { yieldsToPartner: true })
  assert.deepEqual(
    [ruleAt(109_999, demoted), ruleAt(110_000, demoted), ruleAt(100_000, seen('a', 6))],
    [null, 'give up', 'redirect'],
  )
})

test('after matriarchctl recover in one site, clients still follow a promotion, swap or failover in the other site, which has no recovered_at', () => {
  const west = (name: string, timeline: number, more: Partial<MemberSeen> = {}): MemberSeen => ({
    ...seen(name, timeline, { recoveredAt: 0, ...more }),
    isOfPartner: true,
  })
  const ledTo = (route: Route, ...members: MemberSeen[]): string | undefined =>
    decideRoutingStep({ members, route, now: at(100_000), holdLimitMs: HOLD_LIMIT_MS }).route.target?.member
  const standby = seen('a', null, { recoveredAt: 9, yieldsToPartner: true })
  const onWest: Route = { ...ON_A, target: { ...target('w', 6), isOfPartner: true } }
  const lost = west('w', 6, { isAnswering: false })
  assert.deepEqual(
    {
      promotion: ledTo(ON_A, seen('a', 5, { isAnswering: false, recoveredAt: 9 }), west('w', 6)),
      swap: ledTo(LOST, standby, west('w', 6)),
      firstLook: ledTo(NEW, standby, west('w', 6)),
      failover: ledTo(onWest, standby, lost, west('x', 7)),
      reopened: ledTo(onWest, seen('a', 5, { recoveredAt: 9 }), lost),
    },
    { promotion: 'w', swap: 'w', firstLook: 'w', failover: 'x', reopened: 'w' },
  )
})

test('clients follow the promotion of a standby cluster even if its timeline is not higher, because it has missed the last failovers of the lost site', () => {
  const west = (timeline: number | null, more: Partial<RoutingState> = {}): MemberSeen => ({
    ...seen('w', timeline, more),
    isOfPartner: true,
  })
  const ledTo = (...worlds: Facts['members'][]): string | undefined =>
    worlds.reduce(
      (route, members) => decideRoutingStep({ members, route, now: at(0), holdLimitMs: HOLD_LIMIT_MS }).route,
      ON_A,
    ).target?.member
  const [east, lost] = [seen('a', 5), seen('a', 5, { isAnswering: false })]
  const standby = [east, west(null, { yieldsToPartner: true })]
  assert.deepEqual(
    {
      lower: ledTo(standby, [lost, west(null)], [lost, west(4)]),
      same: ledTo(standby, [lost, west(5)]),
      otherDatabase: ledTo(standby, [lost, west(4, { systemIdentifier: '8' })]),
      drill: ledTo(standby, [east, west(4)], [lost, west(4)]),
      closedSiteOpens: ledTo([east, west(null, { server: 'away', yieldsToPartner: true })], [lost, west(4)]),
      lostSiteReturns: ledTo(standby, [lost, west(4)], [east, west(4)]),
      returnsWhileWestIsSilent: ledTo(standby, [lost, west(6)], [east, { ...west(6), isAnswering: false }]),
    },
    {
      lower: 'w',
      same: 'w',
      otherDatabase: 'a',
      drill: 'a',
      closedSiteOpens: 'a',
      lostSiteReturns: 'w',
      returnsWhileWestIsSilent: 'w',
    },
  )
})
