import type { Scheduler } from '../engine/scheduler.ts'

/** The harm that an operator can cause by hand, and that no program can prevent. */
export type Exempted =
  | 'two writers'
  /** A primary whose VM was suspended resumes before its lease guard does. It must still acknowledge nothing that its successor lacks. */
  | 'resumed writer'
  | 'lost rows'
  /** A failover may lose more than `maximum_lag_on_failover`. */
  | 'unbounded loss'
  /**
   * Commits may hang on a standby that is promoted by hand without its agent, if its checkpointer has been busy since before the pause cleared the
   * placeholder.
   */
  | 'held commits'
  | 'timeline twice'
  | 'mixed histories'
  | 'two clusters'
  /** The cluster may need an operator to choose which copy of the data is kept, before it is healthy again. */
  | 'healing alone'

/** The invariants that are suspended for a while, as in a paused cluster or after the DCS was wiped during a partition. */
export class Exemptions {
  readonly #scheduler: Scheduler
  readonly #until = new Map<Exempted, number>()

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  allow(what: Exempted, untilMs: number): void {
    this.#until.set(what, Math.max(this.#until.get(what) ?? 0, untilMs))
  }

  end(): void {
    this.#until.clear()
  }

  allows(what: Exempted): boolean {
    return (this.#until.get(what) ?? -1) >= this.#scheduler.now
  }
}
