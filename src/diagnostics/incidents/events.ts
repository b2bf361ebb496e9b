import type { JournalSteps, Position, Verdict } from '../../cluster/reports/journal-event.ts'
import { isObject, type Json } from '../../cluster/text/json.ts'
import type { CycleRecord } from '../../ports/journal.ts'

/** What one member's journal holds. */
export interface MemberJournal {
  readonly member: string
  readonly records: readonly CycleRecord[]
}

type KeyOf<T> = T extends unknown ? keyof T : never
/** Details as a journal has them. Any version may have written it: each of them can be missing, or be something else. */
export type Told<T> = { readonly [K in KeyOf<NonNullable<T>>]?: Json }

type Step<K extends keyof JournalSteps> = {
  readonly [W in keyof JournalSteps[K]]: {
    readonly kind: K
    readonly what: W
    readonly detail: Told<JournalSteps[K][W]>
  }
}[keyof JournalSteps[K]]

/** `what` is the member that might take over. */
interface Considered {
  readonly kind: 'considered'
  readonly what: string
  readonly detail: Told<{ readonly verdict: Verdict } & Position>
}

/** How a cycle ended; `what` is the rule, `text` the line of the log. */
interface Result {
  readonly kind: 'result'
  readonly what: string
  readonly detail: Told<{ readonly text: string }>
}

/**
 * One thing that happened somewhere. Steps that this version does not know are among them as well: they match no name, and
 * are shown as they are.
 */
export type JournalEvent = (Step<'saw'> | Step<'asked'> | Step<'decided'> | Step<'did'> | Considered | Result) & {
  readonly at: number
  readonly member: string
  /** The number of the member's record: tells what was one cycle. */
  readonly cycle: number
  /** How the member's cycle before ended, and when at the earliest: repetitions are written down only once a minute. */
  readonly previous?: Pick<CycleRecord, 'rule' | 'until'> | undefined
}

type StepOf<K extends keyof JournalSteps, W extends keyof JournalSteps[K]> = Extract<
  JournalEvent,
  { readonly kind: K; readonly what: W }
>

/** Whether an event is this step: the compiler knows the names, and then its details. */
export function isStep<K extends keyof JournalSteps, W extends keyof JournalSteps[K]>(
  event: JournalEvent,
  kind: K,
  what: W,
): event is StepOf<K, W> {
  return event.kind === kind && event.what === what
}

/** Everything that members wrote down, merged by the clocks of the members. Results that are as the one before are left out. */
export function mergedEvents(journals: readonly MemberJournal[]): readonly JournalEvent[] {
  return journals.flatMap(eventsOf).sort((one, other) => one.at - other.at)
}

function eventsOf({ member, records }: MemberJournal): JournalEvent[] {
  return records.flatMap((record, i) => {
    const [cycle, previous] = [record.number, records[i - 1]]
    const steps = record.entries.map(({ at, kind, what, detail: given }) => {
      const detail = isObject(given) ? given : {}
      // What was found out later is told where it belongs.
      return { at: numberOf(detail['at']) ?? at, member, cycle, previous, kind, what, detail } as JournalEvent
    })
    const isNews = record.rule !== previous?.rule || record.entries.some(({ what }) => what === 'start agent')
    const result = {
      at: record.at,
      member,
      cycle,
      previous,
      kind: 'result',
      what: record.rule,
      detail: { text: record.text },
    } as const
    return isNews ? [...steps, result] : steps
  })
}

export function textOf(value: Json | undefined): string | null {
  return typeof value === 'string' && value !== '' ? value : null
}

export function numberOf(value: Json | undefined): number | null {
  return typeof value === 'number' ? value : null
}
