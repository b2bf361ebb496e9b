import type { Observed } from '../../cluster/reports/member-problem.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { crashesAfterRunning, NO_CRASHES } from '../../ha/progress/crashes.ts'
import { type Ha, journalSeen } from '../../ha/world.ts'
import type { Observation } from '../../ports/postgres-sql.ts'

/**
 * How long a crash stays reported. A crash needs no manual action, so this is below the 5 minutes after which the example Prometheus alert
 * `PostgresMemberProblem` fires.
 */
const REPORTED_MS = 240_000

/** Reports backend crashes. PostgreSQL then ends all sessions and recovers by itself, often unnoticed between two cycles. */
export class BackendCrashes {
  #crashes = NO_CRASHES
  #last: { readonly at: Instant; readonly noticedMs: number } | null = null

  /** Returns `null` if there was no recent crash. */
  sample(ha: Pick<Ha, 'clock' | 'journal'>, seen: Observation | null): Observed<'backend_crashed'> | null {
    const { clock } = ha
    // A new checkpointer under the same postmaster shows a crash. `crashesAfterRunning` then adds the time of this observation to `at`.
    if (seen?.activity?.checkpointerPid && seen.at !== this.#crashes.ranAt) {
      this.#crashes = crashesAfterRunning(this.#crashes, seen)
      if (this.#crashes.at.includes(seen.at)) {
        journalSeen(ha, 'backend crashed')
        this.#last = { at: seen.at, noticedMs: clock.wallMs() }
      }
    }
    return this.#last && elapsedMs(this.#last.at, clock.now()) < REPORTED_MS
      ? { noticedMs: this.#last.noticedMs }
      : null
  }
}
