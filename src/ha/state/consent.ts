// In failsafe mode a primary that has lost the DCS goes on while every other member consents, which is a promise not to take over for `ttl`. This is
// what both sides remember of that.

import type { Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { FailsafeRelease, PeerAddress } from '../../ports/peers.ts'

/** The promise that this member has given to a primary without the DCS, or has received as such a primary. Written only by failsafe.ts. */
export interface Consent {
  /** When this agent started. It does not know which promises were given before then. */
  readonly agentStartedAt: Instant
  /** When the promise was last given or, on the primary, when the last successful request for it was sent. */
  readonly at: Instant
  /** The primary that was given the promise; `null`: this member is that primary. */
  readonly leader: FailsafePrimary | null
  /** The number of the DCS outage for which the promise was given; `null`: the primary named none, or the promise covers several. */
  readonly promisedFor: number | null
  /** On the primary that asks for consent, the number of its current DCS outage. `endedOutage` is the number of the last one that has ended. */
  readonly outage: number | null
  readonly endedOutage: number | null
  /** On that primary, the members that it last asked, and when. They may still keep their promise after its outage has ended. */
  readonly asked: { readonly members: readonly PeerAddress[]; readonly at: Instant } | null
  /** The farewell that last ended a promise of this member. It is the message with which a primary releases the members when it shuts down. */
  readonly farewell: FailsafeRelease | null
  /** The WAL positions that came with the last request or its answers, which stand in for the slot positions in the DCS. */
  readonly slots: Readonly<Record<string, Lsn>> | null
  /** The failsafe record as this member last wrote it, or tried to. The DCS may have it although no view has shown it yet. */
  readonly written: Readonly<Record<string, string>> | null
}

/** A primary that has asked for consent, as its request describes it. */
export interface FailsafePrimary {
  readonly name: string
  readonly connUrl: string
  readonly apiUrl: string
  /** Since when this primary has renewed its request without a gap. */
  readonly since: Instant
}
