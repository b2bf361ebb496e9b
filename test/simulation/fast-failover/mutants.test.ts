import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Edit, importMutated } from '../mutated.ts'
import type * as Incidents from './incidents.ts'

const HERE = 'src/ha/fast-failover'
const TICKET_CHECK = 'if (vote?.ticket !== request.ticket)'
const grantsAfterRestart = (kind: string): Edit => [
  `${HERE}/vote.js`,
  TICKET_CHECK,
  `if (!vote?.heartbeat && request.kind === '${kind}') return { ticket: request.ticket, heartbeat: null }; ${TICKET_CHECK}`,
]

const MUTANTS: readonly (readonly [string, keyof typeof Incidents.INCIDENTS, Edit])[] = [
  [
    "a voter still acknowledges the primary's heartbeats after it has consented to a failover",
    'returns',
    [`${HERE}/vote.js`, "vote.state === 'consented' ? CONSENTED", 'false ? CONSENTED'],
  ],
  [
    'a stopping voter lets the primary disarm after it has consented to a failover',
    'returnsToLeavingVoter',
    [
      `${HERE}/replica-side.js`,
      'const vote = this.#vote && judgeRequest(',
      "const vote = this.#vote && { ...this.#vote, state: 'released' } || judgeRequest(",
    ],
  ],
  [
    'the peer lease counts from the answer to a heartbeat, not from its sending',
    'lateAnswers',
    [`${HERE}/epoch.js`, 'guard.extend(leaseEnd)', 'guard.extend(later(clock.now(), this.timing.leaseMs))'],
  ],
  ['a restarted voter forgets that it has granted the peer lease', 'lastVoterRestarts', grantsAfterRestart('consent')],
  [
    'a restarted voter forgets that it has consented to a failover',
    'returnsToRestartedVoter',
    grantsAfterRestart('release'),
  ],
  [
    'the primary turns off its lease guard before the disarm is confirmed',
    'isolated',
    [`${HERE}/primary-side.js`, 'const end = await', 'await c.guard.unbind(); const end = await'],
  ],
  [
    'the primary sends heartbeats before its lease guard enforces the peer lease',
    'guardStartHangs',
    [`${HERE}/primary-side.js`, 'const failure =', 'epoch.sendHeartbeat(timeoutMs); const failure ='],
  ],
  [
    'a witness forgets that it has let the primary disarm',
    'witnessReleases',
    [`${HERE}/witness-voter.js`, 'set(vote.ticket, vote)', "set(vote.ticket, { ...vote, state: 'promised' })"],
  ],
  [
    'the voters are told to use the configured short timeout while the primary times its peer lease with the longer default timeout',
    'isolatedInFallback',
    [
      `${HERE}/primary-side.js`,
      'await this.#enroll(candidates, timeoutMs)',
      'await this.#enroll(candidates, c.memory.settings.peerLeaseMs)',
    ],
  ],
  [
    'a heartbeat that names the short timeout renews the peer lease for the default timeout',
    'isolatedWithShortTimeout',
    [`${HERE}/acknowledgements.js`, 'peerTiming(timeoutMs)', 'peerTiming(1500)'],
  ],
  [
    'a heartbeat that names the short timeout shortens the lease that a voter has granted earlier',
    'isolatedAfterChange',
    [`${HERE}/vote.js`, 'elapsedMs(now, vote.promisedUntil)', '0'],
  ],
  [
    'a restarted witness forgets that it has granted the peer lease, and consents to a failover',
    'witnessRestarts',
    grantsAfterRestart('consent'),
  ],
  [
    'the consent of a single voter is enough to revoke the leader key',
    'oneVoterLeft',
    [`${HERE}/replica-side.js`, 'others.length >= needed', 'true'],
  ],
  [
    'the acknowledgement of one voter of four renews the peer lease',
    'minority',
    [`${HERE}/acknowledgements.js`, 'slice(0, this.needed)', 'slice(0, 1)'],
  ],
  [
    'the primary disarms with the permission of only one voter of four',
    'minority',
    [`${HERE}/epoch.js`, 'size >= this.#heard.needed', 'size >= 1'],
  ],
  [
    'the consents of two voters of four revoke the leader key',
    'majority',
    ['src/cluster/keys/peer-lease.js', 'acknowledgements + 1', 'acknowledgements'],
  ],
  [
    'the primary stops counting voters that do not answer, and so needs fewer acknowledgements, without starting a new epoch',
    'minority',
    [
      `${HERE}/epoch.js`,
      'get isUnheard() {',
      `get isUnheard() {
        const left = this.voters.filter(({ name }) => !this.silentFor(this.timing.silenceMs).includes(name));
        if (left.length < this.voters.length) this.#heard.needed = leaseQuorums(left.length).acknowledgements;
        return false;`,
    ],
  ],
  [
    'consents that were given before a disarm can still revoke the leader key',
    'disarmedUnseen',
    ['src/dcs/tree/leader-key.js', ', unchangedSince(LEADER, version)', ''],
  ],
  [
    "a voter ignores the statements of the primary's guard",
    'agentStalls',
    [`${HERE}/echo-watch.js`, 'found.mark !== this.#mark', 'false'],
  ],
  [
    "a voter that cannot see the guard's session takes it for idle",
    'votersCannotLook',
    [`${HERE}/echo-watch.js`, 'this.#seenAt < leaseOverAt', 'this.#triedAt < leaseOverAt'],
  ],
]

/** These edits remove the extra checks in which members probe each other's servers or look at the new leader, because the protocol has to be safe without them. */
const NO_PROBES: readonly Edit[] = [
  [`${HERE}/primary-side.js`, 'await mayHaveSuccessor(', 'false && mayHaveSuccessor('],
  [`${HERE}/replica-side.js`, 'this.#fenceCheck?.probe(forMs)', 'null'],
  [`${HERE}/replica-side.js`, 'this.#fenceCheck?.hasProbed === false', 'false'],
  [`${HERE}/replica-side.js`, 'owner !== vote.leader', 'false'],
  ['src/ha/leadership/rules/race-rules.js', 'if (!witness)', 'if (true)'],
]

function simulatorWith(edits: readonly Edit[]): Promise<typeof Incidents> {
  return importMutated('fast-failover/incidents.js', edits)
}

const correct = await simulatorWith(NO_PROBES)

for (const [name, incident, edit] of MUTANTS) {
  test(`there are two primaries if ${name}, and only one without that mutation`, async () => {
    assert.deepEqual(await correct.playArmed(correct.INCIDENTS[incident]), [])
    const mutant = await simulatorWith([...NO_PROBES, edit])
    const [violation = 'none'] = await mutant.playArmed(mutant.INCIDENTS[incident])
    assert.match(violation, /^one writable primary/)
  })
}
