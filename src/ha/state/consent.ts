import type { Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'

/** What this member has promised a primary without a store, or has been promised as one. Written only by failsafe.ts. */
export interface Consent {
  /** What was promised before this agent began, it does not know. */
  readonly agentStartedAt: Instant
  readonly at: Instant
  /** The primary that was given the promise; `null`: this member is that primary. */
  readonly leader: Sender | null
  /** The number of that primary's DCS outage; `null`: it named none, or the promise covers several. */
  readonly promisedFor: number | null
  /** As that primary: the number of the outage in which it asks for consent, and of the last one that has ended. */
  readonly outage: number | null
  readonly endedOutage: number | null
  readonly slots: Readonly<Record<string, Lsn>> | null
  /** The record as this member last wrote it, or tried to: the store may have it though no view has shown it yet. */
  readonly written: Readonly<Record<string, string>> | null
}

/** A primary that has asked for consent, as its request describes it. */
export interface Sender {
  readonly name: string
  readonly connUrl: string
  readonly apiUrl: string
  /** It has renewed the promise without a gap since then. */
  readonly since: Instant
}
