import type { JournalSteps, Position, Verdict } from '../../cluster/reports/journal-event.ts'
import { isObject, type Json, type JsonObject } from '../../cluster/text/json.ts'
import type { CycleRecord } from '../../ports/journal.ts'

/*
 * Each agent journals what it saw, asked, decided and did in a cycle. This file merges the members' journals into one list of events, in which
 * `matriarchctl why` and the dashboard look for incidents.
 */

export interface MemberJournal {
  readonly member: string
  readonly records: readonly CycleRecord[]
}

/** The keys of all alternatives of a union, whereas `keyof` gives only the common ones. */
type KeyOf<T> = T extends unknown ? keyof T : never
/** The details of a step as read from a journal. Any release may have written them, so each field can be missing or have another type. */
export type UntrustedDetail<T> = { readonly [K in KeyOf<NonNullable<T>>]?: Json }

/** The union of all steps of one kind, such as `saw` or `did`. `JournalSteps` maps each kind and step name (`what`) to its details. */
type Step<K extends keyof JournalSteps> = {
  readonly [W in keyof JournalSteps[K]]: {
    readonly kind: K
    readonly what: W
    readonly detail: UntrustedDetail<JournalSteps[K][W]>
  }
}[keyof JournalSteps[K]]

/** An election's or a request's verdict on one member, whose name is in `what`. */
interface Considered {
  readonly kind: 'considered'
  readonly what: string
  readonly detail: UntrustedDetail<{ readonly verdict: Verdict } & Position>
}

/** The result of a cycle. `what` names the rule, and `text` is the log line. */
interface Result {
  readonly kind: 'result'
  readonly what: string
  readonly detail: UntrustedDetail<{ readonly text: string }>
}

/** One journal event of one member. A step that this release does not know is an event too. It matches no name, and is shown unchanged. */
export type JournalEvent = (Step<'saw'> | Step<'asked'> | Step<'decided'> | Step<'did'> | Considered | Result) & {
  readonly at: number
  readonly member: string
  /** The number of the member's journal record. Events with the same member and number belong to one cycle. */
  readonly cycle: number
  /** The result of the member's previous cycle. `until` is a lower bound, because the agent writes repeated cycles only once a minute. */
  readonly previous?: Pick<CycleRecord, 'rule' | 'until'> | undefined
}

type StepOf<K extends keyof JournalSteps, W extends keyof JournalSteps[K]> = Extract<
  JournalEvent,
  { readonly kind: K; readonly what: W }
>

/** Tests for a step by its name, and narrows the type of its details. */
export function isStep<K extends keyof JournalSteps, W extends keyof JournalSteps[K]>(
  event: JournalEvent,
  kind: K,
  what: W,
): event is StepOf<K, W> {
  return event.kind === kind && event.what === what
}

/** Merges the journals in the order of the members' clocks. A result that repeats the previous one is left out. */
export function mergedEvents(journals: readonly MemberJournal[]): readonly JournalEvent[] {
  return journals.flatMap(eventsOf).sort((one, other) => one.at - other.at)
}

function eventsOf({ member, records }: MemberJournal): JournalEvent[] {
  return records.flatMap((record, i) => {
    const [cycle, previous] = [record.number, records[i - 1]]
    const steps = record.entries.map(({ at, kind, what, detail: given }) => {
      const recorded = isObject(given) ? given : {}
      const detail = what === 'leader' ? withRecordedLastLeader(recorded, record) : recorded
      // A step that the agent discovered later has its real time in `detail.at`, and is sorted by that time.
      return { at: numberOf(detail['at']) ?? at, member, cycle, previous, kind, what, detail } as JournalEvent
    })
    // `rule` names the outcome of a cycle. The first cycle of a restarted agent always counts as new.
    const isNewResult = record.rule !== previous?.rule || record.entries.some(({ what }) => what === 'start agent')
    const result = {
      at: record.at,
      member,
      cycle,
      previous,
      kind: 'result',
      what: record.rule,
      detail: { text: record.text },
    } as const
    return isNewResult ? [...steps, result] : steps
  })
}

/**
 * Corrects who lost the leader key. A member that has missed reads of the DCS may have missed leaders too, so the last leader that the DCS records
 * replaces the last leader that this member saw.
 */
function withRecordedLastLeader(leaderChange: JsonObject, { entries }: CycleRecord): JsonObject {
  // The step `last leader` names the leader that the DCS records. Its `hasKey` is false if no member holds the leader key.
  const note = entries.find(({ what }) => what === 'last leader')?.detail
  const last = isObject(note) && note['hasKey'] === false ? textOf(note['member']) : null
  // Only a change to no leader (`to` is `null`) is corrected.
  return last === null || leaderChange['to'] !== null || leaderChange['from'] === last
    ? leaderChange
    : { from: last, to: null, ttlMs: leaderChange['ttlMs'] ?? null }
}

export function textOf(value: Json | undefined): string | null {
  return typeof value === 'string' && value !== '' ? value : null
}

export function numberOf(value: Json | undefined): number | null {
  return typeof value === 'number' ? value : null
}
