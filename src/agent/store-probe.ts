import type { ClusterView } from '../cluster/keys/view.ts'
import { elapsedMs, type Instant, LONG_AGO } from '../cluster/time.ts'
import type { Store } from '../dcs/tree/store.ts'
import { type Budget, budgetOf, type Clock, withBudget } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'

/** This many requests within `WATCHED_MS` mean that a person is watching. Prometheus and a single `status` ask less often. */
const REQUESTS_FOR_WATCH = 3
const WATCHED_MS = 5_000
const EVERY_MS = 1_000
/** This is long enough to try three DCS servers. */
const READ_LIMIT_MS = 3_000
const SILENT_AFTER_MS = 2_500
/**
 * A silent connection is closed after this time. By then the HA loop has noticed a real outage, and a new connection gets the current
 * credentials.
 */
const GIVE_UP_MS = 60_000

interface ProbeParts {
  readonly clock: Clock
  readonly log: Pick<Log, 'error'>
  /** Opens a separate connection, on which the lease does not depend. */
  readonly open: () => Pick<Store, 'start' | 'load' | 'close'>
  /** Aborts when the agent ends. */
  readonly signal: AbortSignal
}

/**
 * Lets `status` and the dashboard show a DCS outage within seconds, whereas the HA loop notices one only after `loop_wait` and `retry_timeout`. It
 * reads the DCS once a second while a person watches the cluster, and otherwise only on request. No decision of the agent depends on what it finds.
 */
export class StoreProbe {
  readonly #parts: ProbeParts
  /** The times of the last requests, oldest first. */
  #askedAt: readonly Instant[] = []
  #isRunning = false
  #answeredAt: Instant | null = null

  constructor(parts: ProbeParts) {
    this.#parts = parts
  }

  /**
   * The time since the DCS last answered. It is `null` if the DCS answers or is not watched. It is also `null` if this connection has never
   * had an answer, because the fault may then be the connection's alone.
   */
  get silentForMs(): number | null {
    const ms = this.#answeredAt === null ? 0 : elapsedMs(this.#answeredAt, this.#parts.clock.now())
    return ms >= SILENT_AFTER_MS ? ms : null
  }

  /** Called when the dashboard or a command asks for the state of this member. */
  onStatusRequest(): void {
    this.#askedAt = [...this.#askedAt, this.#parts.clock.now()].slice(-REQUESTS_FOR_WATCH)
    if (this.#isRunning || !this.#hasRecentRequests(REQUESTS_FOR_WATCH)) return
    this.#isRunning = true
    void this.#watch()
      .catch((error: unknown) => this.#parts.log.error('The DCS could not be watched for the page', error))
      .finally(() => {
        this.#isRunning = false
      })
  }

  /** Reads the DCS for one request. It does not wait for the connection to close, because the answer has a deadline. */
  async readOnce({ signal }: Budget): Promise<ClusterView | null> {
    const { open, log, clock } = this.#parts
    // Most adapters send no request if less than a second is left, and the caller's deadline is nearer than that. So the read gets a longer deadline,
    // and the caller's signal ends it.
    const budget = budgetOf(clock, READ_LIMIT_MS, signal)
    const store = open()
    try {
      const read = (await store.start(signal)).kind === 'ready' ? await store.load(budget) : null
      return read?.kind === 'done' ? read.value : null
    } catch (error) {
      log.error('The DCS could not be read for status', error)
      return null
    } finally {
      store.close().catch((error: unknown) => log.error('A connection to the DCS could not be closed', error))
    }
  }

  /** Whether at least `times` requests have come within `WATCHED_MS`. */
  #hasRecentRequests(times: number): boolean {
    return elapsedMs(this.#askedAt.at(-times) ?? LONG_AGO, this.#parts.clock.now()) < WATCHED_MS
  }

  /** Reads the DCS once a second, until the requests stop or the connection has been silent for `GIVE_UP_MS`. */
  async #watch(): Promise<void> {
    const { clock, open, signal } = this.#parts
    const store = open()
    try {
      const started = await withBudget(clock, READ_LIMIT_MS, signal, (budget) => store.start(budget.signal))
      if (started.kind !== 'ready') return await clock.sleep(EVERY_MS, signal)
      while (!signal.aborted && this.#hasRecentRequests(1) && (this.silentForMs ?? 0) < GIVE_UP_MS) {
        const read = await withBudget(clock, READ_LIMIT_MS, signal, (budget) => store.load(budget))
        if (read.kind === 'done') this.#answeredAt = clock.now()
        await clock.sleep(EVERY_MS, signal)
      }
    } finally {
      this.#answeredAt = null
      await store.close()
    }
  }
}
