/**
 * The messages between a member and the routers. A router (`matriarch router`) runs beside a connection pooler, and points it at the current primary.
 * Before a planned stop of the primary it also holds the pooler's clients, so that they wait instead of getting errors.
 */

import * as v from 'valibot'
import type { JsonObject } from '../text/json.ts'
import * as s from '../text/schema.ts'

/** What a member finds when it queries its own server. `away` means that the server does not answer or does not exist. */
export type ServerSeen = RoutingState['server']

/** Why a primary is about to stop. */
export type HandoverReason = Handover['because']

/** Announces a planned stop of the primary. The poolers should now hold its clients, because it stops as soon as the routers have answered. */
export type Handover = s.Output<typeof Handover>
export const Handover = s.lazy(() =>
  s.snakeCase({
    id: s.text,
    because: v.picklist(['switchover', 'shutdown', 'restart', 'upgrade']),
    /** How long the primary waits for the poolers at most. */
    limitMs: s.positiveCount,
    /** The time since the handover was announced. Its growth does not change `RoutingState.seq`. */
    ageMs: s.orAbsent(s.positiveCount),
  }),
)

/** At most this many member addresses are read from an answer, which is more than any cluster has. */
const MEMBERS_MAX = 200

/** The answer of `GET /routing`, from which routers learn where to send clients. */
export type RoutingState = s.Output<typeof RoutingState>
export const RoutingState = s.lazy(() =>
  s.snakeCase({
    /** This changes whenever any other field changes, apart from the handover's `ageMs`, and when the agent restarts. */
    seq: s.text,
    scope: s.text,
    member: s.text,
    systemIdentifier: s.orNull(s.text),
    /**
     * A counter that grows whenever clients move between the clusters of an upgrade, and is 0 before the first move. Routers go by the highest. It is
     * unrelated to the epochs of fast failover.
     */
    epoch: s.or(s.count, 0),
    /** `recovered_at` of the member's configuration. A member with a lower value was left out of a `matriarchctl recover`. */
    recoveredAt: s.orAbsent(s.number),
    /** The member's cluster is a standby cluster, or stays closed because its partner site was promoted, or may have been. */
    yieldsToPartner: s.mark,
    /** A member reports only on its own server. */
    server: v.picklist(['writable', 'standby', 'away']),
    /** `null` unless the server is writable. */
    timeline: s.orNull(s.positiveCount),
    /** The server is a standby that may serve read-only clients: its lag is small, and it has no `noloadbalance` tag. */
    reads: s.flag,
    /** Like `reads`, but the standby need not stream. Readers go to it while there is no primary. Absent before 6.0. */
    readsWithoutPrimary: s.optionalFlag,
    /** Where clients reach this server. It is written into a pooler's configuration, so it may have no character with a meaning there. */
    host: v.pipe(s.text, v.regex(/^[A-Za-z0-9.:_-]{1,253}$/)),
    port: v.pipe(s.positiveCount, v.maxValue(65_535)),
    /** The REST addresses of all members by name. */
    members: v.pipe(
      s.mapOf(s.text),
      v.transform((urls) => Object.fromEntries(Object.entries(urls).slice(0, MEMBERS_MAX))),
    ),
    handover: v.nullable(Handover),
  }),
)

/** The outcome of holding the clients of one pooler. `busy` means that some transactions did not end in time. */
export type HoldOutcome = (typeof OUTCOMES)[number]

const OUTCOMES = ['held', 'busy', 'failed'] as const

/** What a router answers by `POST /routing` when a primary has asked it to hold its clients. */
export type HoldAnswer = s.Output<typeof HoldAnswer>
export const HoldAnswer = s.lazy(() =>
  s.object({
    router: v.pipe(s.text, v.check(isRouterName)),
    /** The `id` of the handover. */
    handover: s.text,
    outcome: v.picklist(OUTCOMES),
    /** Transactions that have not ended. */
    open: s.count,
  }),
)

/** With this `POST /routing`, a router tells a member that it now sends its clients to that member. `epoch` is that of `RoutingState`. */
export type Arrival = s.Output<typeof Arrival>
export const Arrival = s.lazy(() => s.object({ router: v.pipe(s.text, v.check(isRouterName)), epoch: s.positiveCount }))

export const parseArrival = s.reader(Arrival)

/** Names that a router may give itself. */
export function isRouterName(name: string): boolean {
  return /^[\w.:-]{1,64}$/.test(name)
}

export function printRoutingState({ handover, ...routing }: RoutingState): JsonObject {
  return s.print(RoutingState, { ...routing, handover: handover && { ageMs: 0, ...handover } })
}

/** Reads `null` if the value is not the answer of a Matriarch member, in which case none of it is used. */
export const parseRoutingState = s.reader(RoutingState)

export const printHoldAnswer = s.printer(HoldAnswer)

/** @returns the answer, or a text that says what is wrong with it */
export function parseHoldAnswer(value: JsonObject): HoldAnswer | string {
  return s.readOrRefuse(HoldAnswer, value, {
    router: '1 to 64 letters, digits and . : _ -',
    handover: 'the id of the handover',
    outcome: OUTCOMES.join(', '),
    open: 'the number of transactions that have not ended',
  })
}
