import * as v from 'valibot'
import { isCount, isObject, type Json, type JsonObject } from '../text/json.ts'
import * as s from '../text/schema.ts'
import { shortForm } from '../text/values.ts'
import { type Version, version } from './stored.ts'

/*
 * The messages that the primary and its voters exchange in fast failover (docs/failover-timing.md).
 *
 * The voters are replicas, and perhaps a Raft witness. The primary may write only while enough of them acknowledge its heartbeats, which is the
 * peer lease. When that lease ends, the lease guard, a separate process, suspends the primary. The voters may then consent to revoke (delete) the
 * leader key, so that an election need not wait for `ttl`. Fast failover is active while the primary is bound by such a lease.
 */

/** The range and the default of `fast_failover_timeout`, which is the length of the peer lease. */
export const PEER_LEASE_MS = { min: 500, default: 1500, max: 10_000 }
const TEXT_MAX = 500
export const VOTERS_MAX = 16
/**
 * `fast_failover_agent_grace` is how long the lease guard may renew the peer lease by itself while agents are stalled or have crashed.
 * `ofNewClusters` is the value that `matriarch init` and the operator write into a new cluster's configuration.
 */
export const AGENT_GRACE_MS = { ofNewClusters: 10_000, max: 30_000 }

/** Whether a new cluster gets fast failover unasked. With two members, a brief cut would leave commits on one copy and no replica fit to lead. */
export const suitsFastFailover = (members: number): boolean => members >= 3 && members <= VOTERS_MAX + 1

export const isPeerLeaseMs = (ms: number): boolean => ms >= PEER_LEASE_MS.min && ms <= PEER_LEASE_MS.max

/** A `fast_failover_timeout` below 1 s is allowed only in a synchronous mode, where no commit is lost even if the lease guard fences too late. */
export const isShortTimeout = (ms: number): boolean => ms < 1000

/**
 * The `ticket` is a random value that the voter gives the primary for one epoch, which is one period in which fast failover is armed with the
 * same voters. Only the agent process that chose a ticket recognizes it.
 */
export type Voter = s.Output<typeof Voter>
const Voter = s.lazy(() => s.object({ name: Text, url: Text, ticket: Text }))
const Text = s.lazy(() => v.pipe(s.nonEmptyText, v.maxLength(TEXT_MAX)))
/** One malformed voter invalidates the whole list, because a skipped voter would not be asked for its consent. */
const Voters = s.lazy(() => v.pipe(v.array(Voter), v.maxLength(VOTERS_MAX)))

const WITNESS_SCHEME = 'raft://'

/** A witness has no REST API, and votes through its Raft port. */
export const witnessUrl = (raftAddress: string): string => `${WITNESS_SCHEME}${raftAddress}`

/** @returns the witness's Raft address, or `null` for the URL of a REST API */
export const witnessAddress = (url: string): string | null =>
  url.startsWith(WITNESS_SCHEME) ? url.slice(WITNESS_SCHEME.length) : null

/**
 * The session of the primary's lease guard on a voter's PostgreSQL, by its backend and its `application_name`. While agents are stalled, the guard
 * renews the peer lease by statements in this session, the *echoes*, for up to `fast_failover_agent_grace`.
 */
export type EchoSession = { readonly pid: number; readonly name: string }

export type Heartbeat = {
  readonly kind: 'heartbeat'
  readonly ticket: string
  readonly sequence: number
  /** The version of the leader key that the voters may delete if enough of them consent. */
  readonly lock: Version
  readonly voters: readonly Voter[]
  /** A revocation needs this many consents. */
  readonly consents: number
  /** A timeout that is shorter than the one in the `enroll` request. */
  readonly timeout_ms?: number
  /** The session that the voter is asked to watch. The guard no longer uses any other. */
  readonly echo?: EchoSession & { readonly grace_ms: number }
}

/**
 * Returns how many voters must acknowledge a heartbeat to renew the peer lease, and how many must consent to revoke the leader key.
 *
 * Invariant: `acknowledgements + consents > voters`, so the two sets always share a voter. That voter consents only after the lease that it
 * acknowledged has run out, and never after it has released the primary from the lease. The primary and the acknowledging voters are a majority
 * of the members.
 */
export function leaseQuorums(voters: number): { readonly acknowledgements: number; readonly consents: number } {
  const acknowledgements = Math.max(1, Math.ceil(voters / 2))
  return { acknowledgements, consents: voters - acknowledgements + 1 }
}

/**
 * What a voter is asked.
 * - `enroll`: the primary asks for a new ticket.
 * - `heartbeat`: the primary renews the peer lease. The voter promises not to consent until the timeout has passed.
 * - `release`: the primary wants to disarm. The voter promises never to consent under this ticket.
 * - `consent`: another voter, which hears no heartbeats, asks for this voter's consent to revoke the leader key.
 * - `revoked`: another voter reports that it has deleted the leader key.
 */
export type VoterRequest =
  | { readonly kind: 'enroll'; readonly leader: string; readonly timeout_ms: number }
  | Heartbeat
  | { readonly kind: 'release' | 'consent' | 'revoked'; readonly ticket: string }

/**
 * With `leaving`, a voter tells the primary that its agent is about to exit. The primary answers `granted` once the peer lease no longer relies on
 * that voter.
 */
export type PeerLeaseRequest = VoterRequest | { readonly kind: 'leaving'; readonly ticket: string }

/** `watchesEcho`: the voter also watches the echo session that the heartbeat has named. `isSilent`: no answer has arrived. */
export type PeerLeaseAnswer =
  | { readonly kind: 'granted'; readonly ticket: string; readonly watchesEcho?: true }
  | { readonly kind: 'refused'; readonly reason: string; readonly isSilent?: true }

/** The body of the HTTP answer with which a voter grants a heartbeat and watches its echo session. Any other grant is the ticket alone. */
export const watchingAnswer = (ticket: string): string => `${ticket} watching`

const isText = (value: Json | undefined): value is string =>
  typeof value === 'string' && value !== '' && value.length <= TEXT_MAX

/** @returns the request, or a text that says what is wrong with the body */
export function parsePeerLeaseRequest(body: JsonObject): PeerLeaseRequest | string {
  const wrong = (key: string, expected: string): string =>
    `${key}: ${shortForm(body[key] ?? null)} is not usable; expected: ${expected}`
  const { kind, leader, timeout_ms: timeoutMs, ticket, sequence, lock } = body
  const isTimeout = typeof timeoutMs === 'number' && isPeerLeaseMs(timeoutMs)
  const wrongTimeout = (): string => wrong('timeout_ms', `a number from ${PEER_LEASE_MS.min} to ${PEER_LEASE_MS.max}`)
  if (kind === 'enroll') {
    if (!isText(leader)) return wrong('leader', 'a member name')
    return isTimeout ? { kind, leader, timeout_ms: timeoutMs } : wrongTimeout()
  }
  if (kind !== 'heartbeat' && kind !== 'release' && kind !== 'consent' && kind !== 'revoked' && kind !== 'leaving')
    return wrong('kind', 'enroll, heartbeat, release, consent, revoked or leaving')
  if (!isText(ticket)) return wrong('ticket', 'a string')
  if (kind !== 'heartbeat') return { kind, ticket }
  if (typeof sequence !== 'number' || !Number.isSafeInteger(sequence)) return wrong('sequence', 'a whole number')
  if (!isText(lock)) return wrong('lock', 'the version of the leader key')
  const voters = s.read(Voters, body['voters'])
  if (!voters?.some((voter) => voter.ticket === ticket))
    return wrong('voters', `up to ${VOTERS_MAX} objects with name, url and ticket, the receiver among them`)
  const { consents } = body
  if (!(isCount(consents) && consents >= 1 && consents <= voters.length))
    return wrong('consents', 'a number from 1 to that of the voters')
  if (timeoutMs !== undefined && !isTimeout) return wrongTimeout()
  const optional = isTimeout && { timeout_ms: timeoutMs }
  const echo = s.read(Echo, body['echo'])
  if (!echo && body['echo'] !== undefined)
    return wrong('echo', `an object with pid, name, and a grace_ms of at most ${AGENT_GRACE_MS.max}`)
  return { kind, ticket, sequence, lock: version(lock), voters, consents, ...optional, ...(echo && { echo }) }
}

const Echo = s.lazy(() =>
  s.object({ pid: s.positiveCount, name: Text, grace_ms: v.pipe(s.count, v.maxValue(AGENT_GRACE_MS.max)) }),
)

/** A member that the DCS lists, but that has no vote on the current peer lease. It can still take over. */
export type NonVoter = Omit<Voter, 'ticket'>

/**
 * The terms of the current peer lease. If the primary's agent restarts, the new process needs them to ask the voters to release it from the
 * lease, and to look for a successor.
 */
export type LeaseTerms = s.Output<typeof LeaseTerms>
export const LeaseTerms = s.lazy(() =>
  s.object({
    voters: Voters,
    nonVoters: s.listOf(s.object({ name: Text, url: Text })),
    timeoutMs: v.pipe(s.number, v.check(isPeerLeaseMs)),
  }),
)

export const parseLeaseTerms = s.reader(LeaseTerms)

/** Each member with fast failover publishes this as `fast_failover` in its member key. Only the leader is ever armed. */
export type FastFailoverState = ArmedState | { readonly armed: false; readonly reason: string }

/** The reason of a state that is not armed, or of a fallback. */
const Reason = s.or(s.line(TEXT_MAX), '')

type ArmedState = s.Output<typeof ArmedState>
export const ArmedState = s.lazy(() =>
  s.object({
    armed: v.literal(true),
    /** The names of the replicas that vote. */
    voters: s.atMost(VOTERS_MAX, s.listOf(s.line(TEXT_MAX, s.anyText))),
    /** The Raft address of a witness that votes too. */
    witness: s.orAbsent(s.line(TEXT_MAX)),
    /** A longer timeout, in seconds, that is in force while the agent still tests the configured `fast_failover_timeout`, or has found it too short. */
    fallback: s.orAbsent(
      s.object({
        timeout: v.pipe(
          s.number,
          v.check((seconds) => isPeerLeaseMs(seconds * 1000)),
        ),
        reason: Reason,
      }),
    ),
    /** Why `fast_failover_agent_grace` is set but has no effect. */
    no_grace: s.orAbsent(s.line(TEXT_MAX)),
  }),
)

/**
 * The state that an armed leader publishes.
 * @param reason why the peer lease has a longer timeout than the configured one, or `null` if it has the configured one
 * @param noGrace why `fast_failover_agent_grace` is set but has no effect, or `null`
 */
export function armedState(
  { voters: all, timeoutMs }: LeaseTerms,
  reason: string | null,
  noGrace: string | null = null,
): ArmedState {
  const [witness] = all.flatMap(({ url }) => witnessAddress(url) ?? [])
  const voters = all.filter(({ url }) => witnessAddress(url) === null).map(({ name }) => name)
  const fallback = reason !== null && { fallback: { timeout: timeoutMs / 1000, reason } }
  return {
    armed: true,
    voters,
    ...(witness !== undefined && { witness }),
    ...fallback,
    ...(noGrace !== null && { no_grace: noGrace }),
  }
}

export function stateText(state: FastFailoverState): string {
  if (!state.armed) return `not active: ${state.reason}`
  const { fallback } = state
  return `active, voters: ${votersText(state)}${fallback ? `, with a timeout of ${fallback.timeout} s for now: ${fallback.reason}` : ''}`
}

export function votersText({ voters, witness, no_grace: noGrace }: ArmedState): string {
  const grace = noGrace === undefined ? '' : ` (fast_failover_agent_grace has no effect with ${noGrace})`
  return `${voters.join(', ')}${witness === undefined ? '' : ` and the witness at ${witness}`}${grace}`
}

/** Reads `fast_failover` of a member key. */
export function parseFastFailoverState(value: Json | undefined): FastFailoverState | null {
  if (!isObject(value)) return null
  return s.read(ArmedState, value) ?? { armed: false, reason: v.parse(Reason, value['reason']) }
}
