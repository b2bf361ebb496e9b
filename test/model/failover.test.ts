import assert from 'node:assert/strict'
import { test } from 'node:test'
import { leaseQuorums } from '../../src/cluster/keys/peer-lease.ts'
import { GUARD_SHARE, peerTiming } from '../../src/ha/fast-failover/timing.ts'
import { type Bounds, buildVerifier, ECHOING, EXACT, outcomeOf, plantedMistakes, titleOf } from './search.ts'

const search = buildVerifier('-O1')

const ECHOES: Bounds = { part: 'lease', members: 2, echoes: true, changesTimeout: true, ticks: ECHOING }

const SMALL: readonly Bounds[] = [
  ECHOES,
  { part: 'both', members: 2 },
  { part: 'lease', members: 2, ticks: EXACT },
  { part: 'lease', members: 2, witness: true },
  { part: 'lease', members: 3, changesTimeout: true },
  { part: 'lease', members: 4 },
  { part: 'election', members: 2, changesSyncKey: true },
  { part: 'election', members: 3, changesSyncKey: true },
]

for (const bounds of SMALL)
  test(`the model checker finds neither two writers nor a lost commit: ${titleOf(bounds)}`, (t) => {
    const { violated, states } = search(bounds)
    t.diagnostic(`${states} states`)
    assert.equal(violated, null)
  })

const LEASE: Bounds = { part: 'lease', members: 3 }
const TWO_TIMEOUTS: Bounds = { ...LEASE, changesTimeout: true }
const LEASE_OF_FOUR: Bounds = { part: 'lease', members: 4 }
const FUTILE: Bounds = { ...LEASE, futile: true }
const ELECTION: Bounds = { part: 'election', members: 3 }
const CHANGES: Bounds = { ...ELECTION, changesSyncKey: true }

/** Each bug that can be switched on in the model, with the bounds in which the checker looks for it. Without the bug those bounds pass above. */
const MISTAKES: Readonly<Record<string, Bounds>> = {
  ANSWERS_AFTER_CONSENT: LEASE,
  CONSENTS_AFTER_RELEASE: LEASE,
  CONSENTS_EARLY: LEASE,
  LEASE_FROM_ANSWER: LEASE,
  RESTART_FORGETS_PROMISE: LEASE,
  RESTART_FORGETS_CONSENT: LEASE,
  TOO_FEW_ACKNOWLEDGEMENTS: LEASE_OF_FOUR,
  TOO_FEW_RELEASES: LEASE_OF_FOUR,
  TOO_FEW_CONSENTS: LEASE,
  UNBINDS_UNCONFIRMED: LEASE,
  DELETES_ANY_VERSION: LEASE,
  RESUMES_WHEN_REFUSED: LEASE,
  NEW_AGENT_UNBINDS: LEASE,
  VOTERS_CHANGE_IN_EPOCH: LEASE_OF_FOUR,
  STARTS_WITHOUT_KEY: LEASE,
  REVOKES_WITHOUT_HEARTBEAT: LEASE,
  VOTE_PROMISES_NOTHING: ELECTION,
  VOTER_AHEAD_COUNTS: ELECTION,
  OUTSIDER_NEEDS_NO_EXTRA_VOTE: CHANGES,
  SYNC_KEY_WITHOUT_VERSION: CHANGES,
  VOTERS_WITHOUT_COMMITS: CHANGES,
  UNPROMOTED_LEADER_HAS_ENDED: ELECTION,
  ONLY_SYNC_LEADER_IS_HARMFUL: ELECTION,
  VOTER_RETURNS: ELECTION,
  TIMEOUT_EXCEEDS_ENROLLED: TWO_TIMEOUTS,
  VOTER_USES_OWN_TIMEOUT: TWO_TIMEOUTS,
  SHORT_HEARTBEAT_CUTS_PROMISE: TWO_TIMEOUTS,
  SHORT_HEARTBEAT_EARNS_LONG_LEASE: TWO_TIMEOUTS,
  FIRST_PROMISE_IS_SHORT: TWO_TIMEOUTS,
  ECHO_REVIVES_LEASE: ECHOES,
  CONSENTS_WITHOUT_LOOK: ECHOES,
  LOOKS_TOO_EARLY: ECHOES,
  ECHOES_OUTLAST_GRACE: ECHOES,
  ECHOES_UNWATCHED: ECHOES,
  CONSENTS_IN_VAIN: FUTILE,
}

function propertyOf({ futile, part }: Bounds): string {
  if (futile) return 'nothingInVain'
  return part === 'lease' ? 'oneWriter' : 'noLostCommit'
}

test('every bug that can be switched on in the model has a test in this file', () =>
  assert.deepEqual(Object.keys(MISTAKES), plantedMistakes()))

for (const [mistake, bounds] of Object.entries(MISTAKES))
  test(`the model checker finds a violation when the bug ${mistake} is switched on in the model`, () =>
    assert.equal(search({ ...bounds, mistake }).violated, propertyOf(bounds)))

test('while no failover would help, a suspended primary is never killed for a revocation, and can resume', () => {
  assert.equal(search(FUTILE).violated, null)
  assert.equal(search({ ...FUTILE, goal: 'GOAL_RESUME' }).violated, 'goalUnreached')
})

test("the model checker finds two writers if the clock drift or the guard's delay exceeds the safety margin", () => {
  for (const beyond of [{ driftTicks: 2 }, { guardTicks: 2 }])
    assert.equal(search({ part: 'lease', members: 2, ticks: { ...EXACT, ...beyond } }).violated, 'oneWriter')
})

test('the model can reach a failover after an acknowledged commit, and a suspended primary that resumes, so its checks are not vacuous', () => {
  for (const goal of ['GOAL_FAILOVER', 'GOAL_RESUME'])
    assert.equal(search({ part: 'both', members: 2, goal }).violated, 'goalUnreached')
})

test('the model uses the same lease timing and quorum sizes as the product', () => {
  const timeoutMs = EXACT.promiseTicks * 100
  assert.equal(peerTiming(timeoutMs).leaseMs, EXACT.leaseTicks * 100)
  assert.equal(timeoutMs / GUARD_SHARE, EXACT.guardTicks * 100)
  for (const voters of [1, 2, 3, 4]) {
    const acknowledgements = Math.floor((voters + 1) / 2)
    assert.deepEqual(leaseQuorums(voters), { acknowledgements, consents: voters - acknowledgements + 1 })
  }
})

test('a search that is cut short by its depth or memory limit throws an error instead of passing', () => {
  assert.throws(() => search({ ...LEASE, limits: { depth: 40 } }), /incomplete/)
  // The hash table alone exceeds the limit, so nothing is allocated.
  assert.throws(() => search({ ...LEASE, limits: { hashBits: 30 } }), /MEMLIM/)
  assert.throws(() => outcomeOf('Warning: Search not completed\nerrors: 0\n  9 states, stored'), /incomplete/)
})
