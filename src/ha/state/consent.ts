// In failsafe mode a primary that has lost the DCS goes on while every other member consents, which is a promise not to
// take over for `ttl`. Each side has its own record. Both are written only by lease/failsafe.ts.

import type { Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { FailsafeRelease, PeerAddress } from '../../ports/peers.ts'

/** What a standby remembers of the consent that it gives. */
export interface StandbyConsent {
  /** The agent does not know which consent was given before it started. */
  readonly agentStartedAt: Instant
  /** This may have expired. */
  readonly given: GivenConsent | null
  /** The last message by which a primary that shut down has released this member. */
  readonly lastRelease: FailsafeRelease | null
}

/** What a primary remembers of the consent that it asks for. */
export interface PrimaryFailsafe {
  /** The last consent of all members. */
  readonly received: Consent | null
  /** The members that were last asked, and when. Their consent may outlast the outage. */
  readonly asked: { readonly members: readonly PeerAddress[]; readonly at: Instant } | null
  /** The number of the current DCS outage, and that of the last one that has ended. */
  readonly outage: number | null
  readonly endedOutage: number | null
  /** The `failsafe` key as it was last written, or tried. The DCS may have it although no view has shown it yet. */
  readonly writtenKey: Readonly<Record<string, string>> | null
}

export interface Consent {
  /** The consent lasts `ttl` from here: for a standby from when the request arrived, and for the primary from when it was sent. */
  readonly at: Instant
  /** The WAL positions that came with the request or its answers, which stand in for the slot positions in the DCS. */
  readonly slots: Readonly<Record<string, Lsn>>
}

/** Consent to a primary, with the name and the addresses that its request states. */
export interface GivenConsent extends Consent {
  readonly name: string
  readonly connUrl: string
  readonly apiUrl: string
  /** Since when this primary has renewed its request without a gap. */
  readonly since: Instant
  /** The number of the primary's DCS outage; `null`: it named none, or the promise covers several. */
  readonly outage: number | null
}
