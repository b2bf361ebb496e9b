import type { Conditions } from './conditions.ts'

/** What one run of a scenario measured. A name ends with its unit, as in `gapMs`. */
export type Figures = Readonly<Record<string, number>>

/** One run of one scenario: a line of `failover.jsonl`. */
export interface Run {
  readonly scenario: string
  readonly agent: string
  readonly version: string
  readonly conditions: Conditions
  readonly date: string
  readonly machine: string
  /** The one-minute load average at the end of the run, including the benchmark's own processes. */
  readonly loadAverage: number
  /** How many clusters had faults at the same time, if this one was not alone. */
  readonly sideBySide?: number
  readonly figures: Figures
  /** Why the run did not finish. */
  readonly failure?: string
}
