import type { JournalEvent } from '../cluster/reports/journal-event.ts'
import type { Json, JsonObject } from '../cluster/text/json.ts'
import type { Instant } from '../cluster/time.ts'

/**
 * One step of a cycle as it is stored: what was asked of the world, what it answered, which rule decided. Another version
 * of the agent may have written it, so its name may be one that `JournalEvent` does not have.
 */
export interface JournalEntry {
  /** `considered`: a member that might take over, and what speaks against it. */
  readonly kind: 'saw' | 'asked' | 'considered' | 'decided' | 'did'
  /** A stable name (cluster/journal-event.ts). */
  readonly what: string
  readonly detail?: JsonObject | Json
}

/** An entry with the moment at which it was made, in milliseconds since 1970. */
export interface TimedEntry extends JournalEntry {
  readonly at: number
}

/** What one cycle, or several that were alike, left behind. */
export interface CycleRecord {
  /** Counts up over the life of a journal, restarts of the agent included: tells records apart. */
  readonly number: number
  /** When the first of these cycles ended, in milliseconds since 1970. */
  readonly at: number
  /** When the last of them ended. */
  readonly until: number
  /** How many cycles in a row ended like this with the same steps. */
  readonly times: number
  /** The rule that decided (ha/messages.ts). */
  readonly rule: string
  readonly text: string
  /** Of the first of them. */
  readonly tookMs: number
  /** Of the first of them. */
  readonly entries: readonly TimedEntry[]
}

/** Explains afterwards what the agent did and why. Never fails and never waits. */
export interface Journal {
  record(event: JournalEvent): void
  /** Ends a cycle: its result and how long it took. */
  endCycle(result: {
    readonly rule: string
    readonly text: string
    readonly startedAt: Instant
    readonly endedAt: Instant
  }): void
}
