import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RoutingState } from '../../cluster/reports/routing.ts'
import type { Instant } from '../../cluster/time.ts'
import type { MemberSeen, Route } from './route.ts'
import { type Purpose, type SessionFacts, serversFor, sessionVerdict } from './sessions.ts'

const server = (member: string) => ({ member, host: member, port: 5432 })
const TARGET = { ...server('a'), timeline: 5, systemIdentifier: '7', epoch: 0 }
const HELD = { hold: { since: 0 as Instant, handover: null } }
const [PRIMARY, READERS, REPORT] = [{ kind: 'primary' }, { kind: 'readers' }, { kind: 'member', member: 'r' }] as const

function seen(member: string, own: Partial<RoutingState> = {}, isAnswering = true): MemberSeen {
  const usual = { seq: '', scope: 's', systemIdentifier: '7', epoch: 0, timeline: null, members: {}, handover: null }
  const state: RoutingState = { ...usual, ...server(member), server: 'standby', reads: false, ...own }
  return { state, isAnswering, hasBeenAsked: true, isServerUnreachable: false }
}

const facts = (members: readonly MemberSeen[], route: Partial<Route> = {}): SessionFacts => ({
  members,
  route: { target: TARGET, hold: null, isHoldExhausted: false, startedAt: 0 as Instant, ...route },
})

const STREAMING = seen('b', { reads: true, readsWithoutPrimary: true })
const DEPOSED = { server: 'writable', timeline: 4 } as const
const NEAR = seen('c', { readsWithoutPrimary: true })

const NEW: readonly (readonly [string, Purpose, SessionFacts, expected: string, failed?: string])[] = [
  ['a writer goes to the primary', PRIMARY, facts([STREAMING]), 'a'],
  ['a writer waits during a hold', PRIMARY, facts([STREAMING], HELD), ''],
  ['a reader goes to a standby that streams', READERS, facts([STREAMING, NEAR, seen('r')]), 'b'],
  ['a reader prefers the primary to a standby that does not stream', READERS, facts([NEAR]), 'a'],
  ['a reader goes to that standby during a hold', READERS, facts([NEAR, seen('r')], HELD), 'c'],
  ['a reader goes there after the hold limit', READERS, facts([NEAR], { isHoldExhausted: true }), 'c'],
  ['a reader goes there if the router has never seen a primary', READERS, facts([NEAR], { target: null }), 'c'],
  ['a reader goes there if the primary does not answer it', READERS, facts([NEAR]), 'c', 'a'],
  ["a member's address needs no primary and no agent", REPORT, facts([seen('r', {}, false)], HELD), 'r'],
  ["a member's address leads to no other member", REPORT, facts([STREAMING]), ''],
  ["a member's address avoids what an upgrade has left", REPORT, facts([seen('r', { systemIdentifier: '6' })]), ''],
]

for (const [title, purpose, given, expected, failed = ''] of NEW)
  test(title, () => {
    assert.equal(
      serversFor(purpose, given, [server(failed)])
        .map(({ member }) => member)
        .join(),
      expected,
    )
  })

const OPEN: readonly (readonly [string, Purpose, at: string, SessionFacts, verdict: string])[] = [
  ["a hold ends no writer's session", PRIMARY, 'a', facts([], HELD), 'keep'],
  ["another primary ends a writer's session", PRIMARY, 'b', facts([STREAMING]), 'end'],
  ["a reader's session goes on at a standby that lags", READERS, 'b', facts([seen('b')]), 'keep'],
  ['the server of a silent agent is probed', READERS, 'b', facts([seen('b', {}, false)]), 'end if frozen'],
  ["a reader's session ends at a deposed primary", READERS, 'b', facts([seen('b', DEPOSED, false)]), 'end'],
  ["a reader's session outlives a promotion", READERS, 'b', facts([seen('b', { ...DEPOSED, timeline: 6 })]), 'keep'],
  ['an upgrade ends sessions at the old cluster', READERS, 'b', facts([seen('b', { systemIdentifier: '6' })]), 'end'],
]

for (const [title, purpose, at, given, verdict] of OPEN)
  test(title, () => assert.equal(sessionVerdict(purpose, server(at), given), verdict))
