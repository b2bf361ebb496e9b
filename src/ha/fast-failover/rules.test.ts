import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Member, parseMember } from '../../cluster/keys/member.ts'
import { type Heartbeat, leaseQuorums, parsePeerLeaseRequest } from '../../cluster/keys/peer-lease.ts'
import { version } from '../../cluster/keys/stored.ts'
import { REPORTING_TAGS } from '../../cluster/keys/tags.ts'
import type { LeaderKey } from '../../cluster/keys/view.ts'
import { clusterSettings, DEFAULT_TIMING, peerLeaseMs } from '../../cluster/settings/settings.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import type { Instant } from '../../cluster/time.ts'
import { Scene } from '../testing/scene.ts'
import { Acknowledgements } from './acknowledgements.ts'
import { type ArmingFacts, armingObstacle } from './arming.ts'
import { candidatesOf, enroll as enrollAll } from './enrollment.ts'
import { TimeoutEvidence } from './evidence.ts'
import { fencedLeader, judgeRequest, newVote, revocationOf, type Vote } from './vote.ts'
import { WitnessVoter } from './witness-voter.ts'

const at = (ms: number): Instant => ms as Instant
const ticket = 't'
const VOTER = { name: 'b', url: 'http://b', ticket }
const beat = (sequence: number): Heartbeat => ({
  kind: 'heartbeat',
  ticket,
  sequence,
  lock: version('7'),
  voters: [VOTER],
  consents: 1,
})
const granted = (result: Vote | string): Vote => (typeof result === 'string' ? assert.fail(result) : result)
const refusal = (result: object | string): string => (typeof result === 'string' ? result : 'granted')
const ARMED = granted(judgeRequest(newVote(ticket, 'a', 1500, at(0)), beat(2), at(1000)))

test("a voter consents to deleting the leader key only a full timeout after the last heartbeat, and then refuses the primary's heartbeats and its request to end the peer lease", () => {
  assert.match(refusal(judgeRequest(ARMED, { kind: 'consent', ticket }, at(2499))), /still hears the primary/)
  assert.match(refusal(judgeRequest(ARMED, { kind: 'revoked', ticket }, at(2500))), /has not consented/)
  const consented = granted(judgeRequest(ARMED, { kind: 'consent', ticket }, at(2500)))
  for (const request of [beat(3), { kind: 'release', ticket } as const])
    assert.match(refusal(judgeRequest(consented, request, at(2501))), /has consented/)
})

test('a heartbeat with a shorter timeout does not shorten the time that a voter has already promised to wait, and the first heartbeat gets the full timeout', () => {
  const short = (sequence: number): Heartbeat => ({ ...beat(sequence), timeout_ms: 500 })
  const soon = granted(judgeRequest(ARMED, short(3), at(1100)))
  const late = granted(judgeRequest(soon, short(4), at(2400)))
  const back = granted(judgeRequest(late, beat(5), at(2500)))
  const first = granted(judgeRequest(newVote(ticket, 'a', 1500, at(0)), short(9), at(2000)))
  assert.deepEqual(
    [soon, late, back, first].map(({ promisedUntil }) => promisedUntil),
    [2500, 2900, 4000, 3500],
  )
})

test('if voters have acknowledged heartbeats with different timeouts, the peer lease grows only by the shorter one, until enough voters acknowledge the longer', () => {
  const voters = ['b', 'c', 'd', 'e'].map((name) => ({ ...VOTER, name }))
  const heard = new Acknowledgements(voters, { sentAt: at(0), timeoutMs: 1500 }, () => {})
  const note = (name: string, sentAt: number, timeoutMs: number): number | null =>
    heard.record(name, { sentAt: at(sentAt), timeoutMs }, at(sentAt + 1))
  assert.deepEqual([note('b', 100, 1500), note('c', 200, 600)], [null, 700])
  assert.deepEqual(heard.quorumHeartbeat, { sentAt: 100, timeoutMs: 600 }, 'the primary disarms before that lease ends')
  assert.deepEqual([note('b', 300, 1500), note('c', 300, 1500)], [700, 1550])
})

test('a voter that has released the primary from the peer lease grants a repeated release, and never consents to deleting the leader key', () => {
  const released = granted(judgeRequest(ARMED, { kind: 'release', ticket }, at(1100)))
  assert.deepEqual(judgeRequest(released, { kind: 'release', ticket }, at(1200)), released)
  assert.match(refusal(judgeRequest(released, { kind: 'consent', ticket }, at(9000))), /has released/)
})

test('every set of voters that can renew or release the peer lease overlaps every set that can revoke it', () => {
  const quorums = [1, 2, 3, 4, 5, 6].map((voters) => Object.values(leaseQuorums(voters)).join(' '))
  assert.deepEqual(quorums, ['1 1', '1 2', '2 2', '2 3', '3 3', '3 4'])
  assert.equal(leaseQuorums(0).acknowledgements, 1, 'an inherited epoch is not released by no voter')
})

test('a voter refuses a repeated heartbeat, a heartbeat of an earlier epoch, and one whose ticket is from before the voter restarted', () => {
  assert.match(refusal(judgeRequest(ARMED, beat(2), at(1100))), /newer heartbeat/)
  assert.match(refusal(judgeRequest(ARMED, { ...beat(3), ticket: 'old' }, at(1100))), /earlier epoch/)
  assert.match(refusal(judgeRequest(null, beat(3), at(1100))), /before this agent started/)
})

test('a voter takes the revocation of a peer lease as proof that the old leader is fenced only for 3 s, and only if the last leader key names that leader in a version that the voter knew', () => {
  const key = (name: string, seen: string): LeaderKey => ({ name, version: version(seen), session: null })
  const revocation = revocationOf(ARMED, key('a', '6'), at(0))
  const fenced = [key('a', '6'), key('a', '7'), key('a', '9'), key('c', '7')].map((one) =>
    fencedLeader(revocation, one, at(1)),
  )
  assert.deepEqual(fenced, ['a', 'a', null, null])
  assert.equal(fencedLeader(revocation, key('a', '7'), at(3000)), null)
})

test('each reason why fast failover cannot be armed gets its own message, some with a remedy', () => {
  const member = (name: string, data: JsonObject): Member =>
    parseMember(name, JSON.stringify({ state: 'running', ...data }), version('1'), null)
  const set = (more: JsonObject): Pick<ArmingFacts, 'settings'> => ({
    settings: clusterSettings({ fast_failover: true, ...more }, { ...DEFAULT_TIMING, ttl: 10 }),
  })
  const others = [member('b', { fast_failover: {} })]
  const facts: ArmingFacts = {
    ...set({}),
    isLeader: true,
    isRunningPrimary: true,
    action: null,
    localObstacle: null,
    others,
  }
  assert.equal(armingObstacle(facts), null)
  assert.equal(armingObstacle({ ...facts, others: [...others, member('r', { tags: REPORTING_TAGS })] }), null)
  const cases: readonly (readonly [Partial<ArmingFacts>, RegExp])[] = [
    [set({ fast_failover: false }), /is off/],
    [set({ pause: true }), /paused/],
    [set({ standby_cluster: { host: 'remote' } }), /standby clusters/],
    [set({ fast_failover_timeout: 6 }), /is 6 s, more than half of ttl; lower it, or raise ttl$/],
    [{ isLeader: false }, /not the leader/],
    [{ isRunningPrimary: false }, /not running as a primary/],
    [{ action: 'restart' }, /restart in progress/],
    [{ localObstacle: 'no lease guard' }, /no lease guard/],
    [{ others: [...others, member('c', { version: '4.1.0' })] }, /^c runs Patroni, .*migrate it$/],
    [{ others: [] }, /no replica; start or add one/],
  ]
  for (const [changes, reason] of cases) assert.match(armingObstacle({ ...facts, ...changes }) ?? '', reason)
})

test('a fast_failover_timeout that is out of range or no duration is replaced by the default of 1.5 s', () => {
  const timeouts = [2, '2500ms', 0.2, 11, 'soon'].map((one) =>
    peerLeaseMs({ fast_failover: true, fast_failover_timeout: one }),
  )
  assert.deepEqual(timeouts, [2000, 2500, 1500, 1500, 1500])
})

test('a fast_failover_timeout from 0.5 s to below 1 s takes effect only in the synchronous modes', () => {
  const inForce = (mode: boolean | string): readonly (number | null)[] =>
    [0.4, 0.5, 0.99, 1].map((one) =>
      peerLeaseMs({ fast_failover: true, fast_failover_timeout: one, synchronous_mode: mode }),
    )
  assert.deepEqual(inForce(false), [1500, 1500, 1500, 1000])
  for (const mode of [true, 'quorum']) assert.deepEqual(inForce(mode), [1500, 500, 990, 1000])
})

test('a voter that answers slowly prevents the change from the default timeout to a shorter one, but does not undo that change once it is made', () => {
  const evidence = new TimeoutEvidence()
  evidence.guard = 1
  const doubt = (announcedTimeoutMs: number, silentMs: number): string | null =>
    evidence.obstacle(500, { announcedTimeoutMs, silentFor: (ms) => (silentMs >= ms ? ['b'] : []) }, 5000, at(5000))
  assert.match(doubt(1500, 200) ?? '', /the round trip to a replica exceeds the 83 ms/)
  assert.deepEqual([doubt(1500, 100), doubt(500, 200)], [null, null])
})

test('a malformed peer lease request is refused with the name of the wrong field', () => {
  for (const good of [beat(1), { ...beat(1), timeout_ms: 500 }]) assert.deepEqual(parsePeerLeaseRequest(good), good)
  const cases: readonly (readonly [JsonObject, string])[] = [
    [{}, 'kind'],
    [{ kind: 'enroll', leader: 'a', timeout_ms: 5 }, 'timeout_ms'],
    [{ kind: 'consent', ticket: 'x'.repeat(501) }, 'ticket'],
    [{ ...beat(1), sequence: 1.5 }, 'sequence'],
    [{ ...beat(1), voters: [] }, 'voters'],
    [{ ...beat(1), consents: 0 }, 'consents'],
    [{ ...beat(1), timeout_ms: 499 }, 'timeout_ms'],
    [{ ...beat(1), voters: [VOTER, { name: 'c' }] }, 'voters'],
  ]
  for (const [body, field] of cases)
    assert.match(refusal(parsePeerLeaseRequest(body)), new RegExp(`^${field}: .*expected: `))
})

test('a connected Raft voter that belongs to no member is enrolled as a witness, unless a replica publishes no Raft address', () => {
  const replica = (data: object): Member => parseMember('b', JSON.stringify(data), version('1'), null)
  const seat = (address: string, isVoter = true, isConnected = true) => ({ address, isVoter, isConnected })
  const members = [seat('a:1'), seat('b:1'), seat('w:1'), seat('learner:1', false), seat('gone:1', true, false)]
  const urls = (data: object, group: Parameters<typeof candidatesOf>[1] = { self: 'a:1', members }) =>
    candidatesOf([replica({ api_url: 'http://b', ...data })], group).map(({ url }) => url)
  assert.deepEqual(urls({ raft_addr: 'b:1' }), ['http://b', 'raft://w:1'])
  assert.deepEqual(urls({}), ['http://b'])
  assert.deepEqual(urls({ raft_addr: 'b:1', tags: REPORTING_TAGS }), ['raft://w:1'])
  assert.deepEqual(urls({ tags: { reporting: true } }), ['http://b'])
  assert.deepEqual(urls({ raft_addr: 'b:1' }, null), ['http://b'])
})

test('a witness still accepts the heartbeats of the current peer lease after the primary has enrolled it for many further epochs that never came into force', () => {
  let tickets = 0
  const witness = new WitnessVoter({ now: () => at(0) }, () => (tickets++ === 0 ? ticket : `other ${tickets}`))
  const enroll = { kind: 'enroll', leader: 'a', timeout_ms: 1500 } as const
  for (let sequence = 1; sequence <= 100; sequence++) {
    witness.receive(enroll)
    assert.equal(witness.receive(beat(sequence)).kind, 'granted')
  }
  assert.equal(witness.receive({ kind: 'release', ticket: 'other 2' }).kind, 'refused')
})

test("if a replica answers the primary's request to enroll as a voter slowly, it is asked once more unless it is already known to be slow, and is left out if it stays slow", async () => {
  const evidence = new TimeoutEvidence()
  let now = 0
  const enrolled = async (...roundTripsMs: number[]) => {
    const send = async () => {
      now += roundTripsMs.shift() ?? assert.fail('one request too many')
      return { kind: 'granted', ticket: `t${now}` } as const
    }
    const clock = { ...new Scene().ha.clock, now: () => at(now) }
    const c = { name: 'a', clock, signal: new AbortController().signal, send, evidence }
    const { voters } = await enrollAll(c, [VOTER], 1500)
    assert.deepEqual(roundTripsMs, [])
    return voters.map((one) => one.ticket)
  }
  assert.deepEqual(await enrolled(400, 10), ['t410'])
  assert.deepEqual(await enrolled(400, 400), [])
  assert.deepEqual(await enrolled(400), [])
})
