import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Instant } from '../../cluster/time.ts'
import { chooseReaders, NO_READERS, type Readers } from './readers.ts'
import type { MemberSeen, Target } from './route.ts'

const TARGET: Target = { member: 'a', host: 'a', port: 5432, timeline: 5, systemIdentifier: '7', epoch: 0 }

function seen(member: string, reads: boolean, more: Partial<MemberSeen> & { readonly port?: number } = {}): MemberSeen {
  const { port = 5432, ...overrides } = more
  const common = {
    seq: '',
    scope: 's',
    systemIdentifier: '7',
    epoch: 0,
    timeline: null,
    members: {},
    handover: null,
  } as const
  const state = { ...common, member, host: member, port, server: 'standby', reads } as const
  return { state, isAnswering: true, hasBeenAsked: true, isServerUnreachable: false, ...overrides }
}

const names = ({ chosen }: Readers): string => chosen.map(({ member }) => member).join()
const choose = (before: Readers, members: readonly MemberSeen[], seconds: number): Readers =>
  chooseReaders(before, { members, target: TARGET, now: (seconds * 1000) as Instant })

test('read-only clients go to the healthy standbys, or to the primary if there is none', () => {
  assert.equal(names(choose(NO_READERS, [seen('c', true), seen('b', true), seen('d', false)], 0)), 'b,c')
  assert.equal(names(choose(NO_READERS, [seen('b', true, { isAnswering: false })], 0)), 'a')
  assert.equal(names(choose(NO_READERS, [seen('b', true), seen('c', true, { port: 5433 })], 0)), 'b')
})

test('an unhealthy standby stops getting read-only clients at once, and gets them again when it has been healthy for 10 seconds', () => {
  const both = [seen('b', true), seen('c', true)]
  let readers = choose(NO_READERS, both, 0)
  readers = choose(readers, [seen('b', true), seen('c', false)], 1)
  assert.equal(names(readers), 'b')
  readers = choose(readers, both, 2)
  readers = choose(readers, both, 11)
  assert.equal(names(readers), 'b')
  assert.equal(names(choose(readers, both, 12)), 'b,c')
  assert.equal(
    names(choose(readers, [seen('b', false), seen('c', true)], 11)),
    'c',
    'better one that was away than none',
  )
})

test('read-only clients go only to standbys in the site of the primary', () => {
  assert.equal(names(choose(NO_READERS, [seen('b', true), seen('w', true, { isOfPartner: true })], 0)), 'b')
})
