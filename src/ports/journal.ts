import * as v from 'valibot'
import type { JournalEvent } from '../cluster/reports/journal-event.ts'
import * as s from '../cluster/text/schema.ts'
import type { Instant } from '../cluster/time.ts'

/**
 * One stored step of a cycle, such as a request with its answer, or a decision with its rule. Another version of the agent may have written
 * it, so `JournalEvent` may not know its name.
 */
export type JournalEntry = Omit<TimedEntry, 'at'>

/** An entry with the moment at which it was made, in milliseconds since 1970. */
export type TimedEntry = s.Output<typeof TimedEntry>
const TimedEntry = s.lazy(() =>
  s.object({
    at: s.number,
    /** `considered`: a member that might take over, and any objection to it. */
    kind: v.picklist(['saw', 'asked', 'considered', 'decided', 'did']),
    /** A stable name, from src/cluster/reports/journal-event.ts. */
    what: s.text,
    detail: s.orAbsent(s.json),
  }),
)

/** The record of one cycle, or of several consecutive cycles that were alike. */
export type CycleRecord = s.Output<typeof CycleRecord>
export const CycleRecord = s.lazy(() =>
  s.object({
    /** Identifies the record. The count goes on across restarts of the agent. */
    number: s.number,
    /** When the first of these cycles ended, in milliseconds since 1970. */
    at: s.number,
    /** When the last of them ended. `parseRecord` takes `at` in place of a damaged value. */
    until: s.or(s.number, Number.NaN),
    /** How many cycles in a row ended like this with the same steps. */
    times: s.or(s.number, 1),
    /** The rule that decided (ha/messages.ts). */
    rule: s.text,
    text: s.or(s.text, ''),
    /** The duration of the first of these cycles. */
    tookMs: s.or(s.number, 0),
    /** The steps of the first of these cycles. */
    entries: s.listOf(TimedEntry),
  }),
)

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
