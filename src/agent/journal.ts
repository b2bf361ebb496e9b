import type { JournalEvent } from '../cluster/reports/journal-event.ts'
import type { CycleRecord, Journal, JournalEntry } from '../ports/journal.ts'
import { REWRITE_MS } from '../ports/journal-records.ts'
import { CycleSteps } from './cycle-steps.ts'

/** Stores records so that they outlive the agent. `keep` neither waits nor throws. */
export interface JournalKeeper {
  keep(record: CycleRecord): void
}

export interface JournalOptions {
  /** How many records are held in memory. */
  readonly max: number
  readonly wallMs: () => number
  readonly keeper?: JournalKeeper
  /** The records of earlier runs, oldest first. */
  readonly earlier?: readonly CycleRecord[]
}

/**
 * Holds the last cycles for the REST server, and passes all of them to the `JournalKeeper`, which stores them. Consecutive cycles with the same
 * result and the same steps are one record with a count, so that quiet cycles do not bury the events.
 */
export class CycleJournal implements Journal {
  readonly #options: JournalOptions
  readonly #records: CycleRecord[]
  #steps = new CycleSteps()
  #nextNumber: number
  /** The number of this run's first record. A record of an earlier run is never extended. */
  readonly #firstNumber: number
  /** The totals since the agent started. */
  readonly totals = { cycles: 0, tookMs: 0 }
  /** The last record that was passed to the `JournalKeeper`. */
  #lastStored: { number: number; at: number } = { number: 0, at: 0 }

  constructor(options: JournalOptions) {
    this.#options = options
    this.#records = (options.earlier ?? []).slice(-options.max)
    this.#nextNumber = (this.#records.at(-1)?.number ?? 0) + 1
    this.#firstNumber = this.#nextNumber
  }

  record(event: JournalEvent): void {
    this.#steps.add(event, this.#options.wallMs())
  }

  endCycle(result: Parameters<Journal['endCycle']>[0]): void {
    const { wallMs, max } = this.#options
    this.totals.cycles += 1
    this.totals.tookMs += result.endedAt - result.startedAt
    const entries = this.#steps.list
    this.#steps = new CycleSteps()
    const at = wallMs()
    const last = this.#records.at(-1)
    if (last && last.number >= this.#firstNumber && isRepetition(last, result, entries)) {
      const extended = { ...last, until: at, times: last.times + 1 }
      this.#records[this.#records.length - 1] = extended
      // A repeated record is stored again only at intervals, so that a quiet cluster causes few writes.
      if (at - this.#lastStored.at >= REWRITE_MS) this.#store(extended)
      return
    }
    // The previous record will not be repeated any more, so it is stored again with its final count of cycles.
    if (last && last.times > 1 && last.until > this.#lastStored.at) this.#store(last)
    const { rule, text, startedAt, endedAt } = result
    const tookMs = Math.round((endedAt - startedAt) * 10) / 10
    const record = { number: this.#nextNumber, at, until: at, times: 1, rule, text, tookMs, entries }
    this.#nextNumber += 1
    this.#records.push(record)
    if (this.#records.length > max) this.#records.shift()
    this.#store(record)
  }

  /**
   * Leaves out the records that ended before `sinceMs`, which is in milliseconds since 1970. The steps of the running cycle come last, as a record
   * with the rule `unended`.
   */
  records(sinceMs = 0): readonly CycleRecord[] {
    const ended = this.#records.filter((record) => record.until >= sinceMs)
    return this.#steps.list.length === 0 ? ended : [...ended, this.#unended('unended', '')]
  }

  /** Stores the records and steps that are only in memory so far. The agent calls this when it ends. */
  close(): void {
    const last = this.#records.at(-1)
    if (this.#steps.list.length > 0) {
      this.#store(this.#unended('shutdown', 'the agent has ended'))
    } else if (last && last.until > this.#lastStored.at) this.#store(last)
  }

  /** Builds a record from the steps that were journalled after the last cycle ended. */
  #unended(rule: string, text: string): CycleRecord {
    const at = this.#options.wallMs()
    return { number: this.#nextNumber, at, until: at, times: 1, rule, text, tookMs: 0, entries: [...this.#steps.list] }
  }

  #store(record: CycleRecord): void {
    this.#lastStored = { number: record.number, at: record.until }
    this.#options.keeper?.keep(record)
  }
}

/** Whether a cycle has the same result and steps as the last record. The steps' details are not compared, because WAL positions keep changing. */
function isRepetition(
  last: CycleRecord,
  { rule, text }: { readonly rule: string; readonly text: string },
  entries: readonly JournalEntry[],
): boolean {
  return (
    last.rule === rule &&
    last.text === text &&
    last.entries.length === entries.length &&
    entries.every(({ kind, what }, i) => last.entries[i]?.kind === kind && last.entries[i]?.what === what)
  )
}
