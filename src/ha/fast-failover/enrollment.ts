/**
 * Before the primary takes a peer lease (an epoch) for fast failover, it enrolls the members that will grant it, the voters. A voter's promise not to
 * revoke the leader key must belong to one epoch and to one run of its agent, which forgets it in a restart. So each voter hands out a random ticket,
 * which later messages must name. A member whose round trip is too long is left out, because its late answers would let the peer lease expire.
 */
import { roleClass } from '../../cluster/instance.ts'
import { type Member, raftAddressOf } from '../../cluster/keys/member.ts'
import { type NonVoter, PEER_LEASE_MS, type Voter, witnessAddress, witnessUrl } from '../../cluster/keys/peer-lease.ts'
import { isReporting } from '../../cluster/keys/tags.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { withBudget } from '../../ports/clock.ts'
import type { RaftGroup } from '../../ports/insight.ts'
import type { PeerLeaseContext } from './context.ts'
import type { TimeoutEvidence } from './evidence.ts'
import { peerTiming, ROUND_TRIP_SHARE, timeoutAdvice } from './timing.ts'

type Enrolling = Pick<PeerLeaseContext, 'name' | 'clock' | 'signal' | 'send'> & {
  readonly evidence: Pick<TimeoutEvidence, 'recordRoundTrip' | 'hadSlowRoundTrip'>
}

/** A replica or a witness that may become a voter. It is not a candidate in an election. */
export interface Candidate {
  readonly name: string
  readonly url: string | null
}

export interface Enrollment {
  readonly voters: readonly Voter[]
  /** The reason for each candidate that did not enroll. */
  readonly refusals: readonly string[]
}

/**
 * The possible voters: the replicas other than reporting ones, and the Raft voters that may be witnesses (members of the built-in Raft without PostgreSQL). A replica that
 * publishes no Raft address could be mistaken for a witness, so no witness votes in a cluster with such a replica.
 */
export function candidatesOf(replicas: readonly Member[], group: RaftGroup | null): readonly Candidate[] {
  const memberAddresses = [group?.self, ...replicas.map(({ data }) => raftAddressOf(data))]
  const possibleWitnesses = memberAddresses.includes(undefined) ? [] : (group?.members ?? [])
  return [
    ...replicas.filter(({ data }) => !isReporting(data.tags)).map(({ name, data }) => ({ name, url: data.apiUrl })),
    ...possibleWitnesses
      .filter(({ address, isVoter, isConnected }) => isVoter && isConnected && !memberAddresses.includes(address))
      .map(({ address }) => ({ name: `the witness at ${address}`, url: witnessUrl(address) })),
  ]
}

/**
 * Leaves out a former leader whose key still shows it as a primary. That is probably the host that was just lost, and waiting for its answer would
 * leave the new primary without fast failover. If it does answer, it is invited later.
 */
export function withoutFormerLeader(candidates: readonly Candidate[], others: readonly Member[]): readonly Candidate[] {
  const former = others
    .filter(({ data }) => data.role !== null && roleClass(data.role) === 'primary')
    .map(({ name }) => name)
  return candidates.filter(({ name }) => !former.includes(name))
}

export const isWitness = ({ url }: Candidate): boolean => url !== null && witnessAddress(url) !== null

/**
 * A witness votes only beside an odd number of replicas, to break a tie. Beside an even number it would raise the number of acknowledgements that
 * the primary needs.
 */
export const hasRoomForWitness = (voters: readonly Voter[]): boolean => voters.length % 2 === 1

/**
 * Asks each candidate to vote in a new peer lease (epoch). Each one answers with a ticket that identifies its vote, and its round trip is
 * measured.
 */
export async function enroll(c: Enrolling, candidates: readonly Candidate[], timeoutMs: number): Promise<Enrollment> {
  const answers = await Promise.all(candidates.map((candidate) => enrollOne(c, candidate, timeoutMs)))
  return {
    voters: answers.filter((one) => typeof one !== 'string'),
    refusals: answers.filter((one) => typeof one === 'string'),
  }
}

/** Chooses the voters among the enrolled members: all replicas, and at most one witness. */
export function votersAmong(enrolled: readonly Voter[]): readonly Voter[] {
  const replicas = enrolled.filter((one) => !isWitness(one))
  return hasRoomForWitness(replicas) ? [...replicas, ...enrolled.filter(isWitness).slice(0, 1)] : replicas
}

/** The replicas that have no vote on the peer lease. They are recorded too, because they can still take over. */
export function nonVotersAmong(replicas: readonly Member[], voters: readonly Voter[]): readonly NonVoter[] {
  return replicas
    .flatMap(({ name, data: { apiUrl: url } }) => (url === null ? [] : [{ name, url }]))
    .filter(({ name }) => !voters.some((voter) => voter.name === name))
}

/** Returns the enrolled voter, or why this candidate cannot vote. `evidence` remembers the slow round trips. */
async function enrollOne(
  c: Enrolling,
  { name, url }: Candidate,
  timeoutMs: number,
  isRepeated = false,
): Promise<Voter | string> {
  if (url === null) return `${name}: it has no REST address`
  // A timeout below the default must not exclude a voter, so the round trip is judged by the default. The heartbeats show later whether the
  // shorter timeout can be used.
  const referenceTimeoutMs = Math.max(timeoutMs, PEER_LEASE_MS.default)
  // The request gets longer than an acceptable round trip, so that a slower one can be measured and reported.
  const { roundTripMs, silenceMs } = peerTiming(referenceTimeoutMs)
  const sentAt = c.clock.now()
  const answer = await withBudget(c.clock, silenceMs, c.signal, (budget) =>
    c.send(url, { kind: 'enroll', leader: c.name, timeout_ms: timeoutMs }, budget),
  )
  if (answer.kind === 'refused') return `${name}: ${answer.reason}`
  const tookMs = elapsedMs(sentAt, c.clock.now())
  if (tookMs > roundTripMs) {
    // A slow enrollment is repeated once, because the first request may have had to open a TLS connection, which heartbeats then reuse. A voter that
    // was slow before gets no second try.
    if (!isRepeated && !c.evidence.hadSlowRoundTrip(name, sentAt)) return enrollOne(c, { name, url }, timeoutMs, true)
    // If the answer was in time apart from the time in which this agent could not run, the voter is not to blame.
    if (tookMs - (c.clock.starvedMs?.(sentAt) ?? 0) <= roundTripMs)
      return `${name}: its answer was read too late, because the agent of ${c.name} was starved of CPU or memory`
    // The time is rounded because the text goes into the member key, and each change of it is a DCS write.
    const shownMs = Math.ceil(c.evidence.recordRoundTrip(name, sentAt, c.clock.now()) / 10) * 10
    const limit = `the ${roundTripMs} ms that fast_failover_timeout ${referenceTimeoutMs / 1000} allows`
    return `${name}: the round trip exceeds ${limit}; it takes up to ${shownMs} ms, and ${timeoutAdvice(shownMs * ROUND_TRIP_SHARE)}`
  }
  return { name, url, ticket: answer.ticket }
}
