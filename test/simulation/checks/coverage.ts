import type { JournalEvent } from '../../../src/cluster/reports/journal-event.ts'
import { RULES, type RuleId } from '../../../src/ha/messages.ts'
import type { CycleRecord } from '../../../src/ports/journal.ts'

/** Counts how often each rule of the code under test ended a cycle, and how often each step was journaled. */
export class Coverage {
  readonly rules = new Map<string, number>()
  /** The recoveries by outcome, or by the reason why no safe leader existed. */
  readonly recoveries = new Map<string, number>()
  readonly steps = new Map<string, number>()

  cycle({ rule }: Pick<CycleRecord, 'rule'>): void {
    count(this.rules, rule)
  }

  step({ kind, what }: JournalEvent): void {
    if (kind !== 'asked' && kind !== 'considered') count(this.steps, `${kind} ${what}`)
  }

  recovery(outcome: string): void {
    count(this.recoveries, outcome)
  }

  add(other: Coverage): void {
    for (const [outcome, times] of other.recoveries) count(this.recoveries, outcome, times)
    for (const [rule, times] of other.rules) count(this.rules, rule, times)
    for (const [step, times] of other.steps) count(this.steps, step, times)
  }

  /** Rules that never decided. */
  missing(): readonly RuleId[] {
    return RULES.filter((rule) => !this.rules.has(rule))
  }
}

export function count(counts: Map<string, number>, what: string, times = 1): void {
  counts.set(what, (counts.get(what) ?? 0) + times)
}
