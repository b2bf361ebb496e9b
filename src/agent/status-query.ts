import { errorText } from '../cluster/text/error-text.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../cluster/time.ts'
import { aborted, type Budget, type Clock, withBudget } from '../ports/clock.ts'
import type { ObservationOutcome, ServerSql } from '../ports/postgres-sql.ts'

/** How long the status query may take, whatever the deadlines of its callers. */
const QUERY_LIMIT_MS = 2000

/**
 * Runs the status query for the REST server, one at a time, and shares its result. Each caller waits no longer than its own budget,
 * and a server that hangs costs one connection, not one per request.
 */
export class SharedStatusQuery {
  #last: ObservationOutcome = { kind: 'unreachable', reason: 'not asked yet' }
  #lastAt: Instant = LONG_AGO
  #running: Promise<ObservationOutcome> | null = null
  readonly #sql: Pick<ServerSql, 'observeNow'>
  readonly #clock: Clock

  constructor(sql: Pick<ServerSql, 'observeNow'>, clock: Clock) {
    this.#sql = sql
    this.#clock = clock
  }

  async observe(maxAgeMs: number, budget: Budget): Promise<ObservationOutcome> {
    // A failure is not reused, because the server may have opened since.
    if (this.#last.kind === 'observed' && elapsedMs(this.#lastAt, this.#clock.now()) <= maxAgeMs) return this.#last
    this.#running ??= this.#query()
    const outcome = await Promise.race([this.#running, aborted(budget.signal)])
    return outcome ?? { kind: 'unreachable', reason: 'no answer in time' }
  }

  async #query(): Promise<ObservationOutcome> {
    const startedAt = this.#clock.now()
    try {
      this.#last = await withBudget(this.#clock, QUERY_LIMIT_MS, new AbortController().signal, ({ signal }) =>
        this.#sql.observeNow(signal),
      )
    } catch (error) {
      this.#last = { kind: 'unreachable', reason: errorText(error) }
    } finally {
      this.#lastAt = startedAt
      this.#running = null
    }
    return this.#last
  }
}
