import { elapsedMs, type Instant, LONG_AGO } from '../cluster/time.ts'
import type { Store } from '../dcs/tree/store.ts'
import { type Clock, withBudget } from '../ports/clock.ts'
import type { Log } from '../ports/log.ts'

/** A person watches when so many questions come within `WATCHED_MS`. Prometheus and a single `status` ask less often. */
const QUESTIONS = 3
const WATCHED_MS = 5_000
const EVERY_MS = 1_000
/** Enough to try three servers. */
const READ_LIMIT_MS = 3_000
const SILENT_AFTER_MS = 2_500
/** By then the loop knows of a real outage. A new connection has the credentials of now. */
const GIVE_UP_MS = 60_000

interface ProbeParts {
  readonly clock: Clock
  readonly log: Pick<Log, 'error'>
  /** A connection that the lease does not depend on. */
  readonly open: () => Pick<Store, 'start' | 'load' | 'close'>
  /** The agent ends. */
  readonly signal: AbortSignal
}

/**
 * Reads the store once a second while a person watches the cluster, and not at all otherwise. The loop itself notices a lost store
 * only after `loop_wait` and `retry_timeout`. No decision of the agent depends on what is found here.
 */
export class StoreProbe {
  readonly #parts: ProbeParts
  /** The last questions, the oldest first. */
  #askedAt: readonly Instant[] = []
  #isRunning = false
  #answeredAt: Instant | null = null

  constructor(parts: ProbeParts) {
    this.#parts = parts
  }

  /**
   * Since the last answer of the store. `null`: it answers, or is not watched, or has never answered on this connection; the fault
   * may then be this connection's alone.
   */
  get silentForMs(): number | null {
    const ms = this.#answeredAt === null ? 0 : elapsedMs(this.#answeredAt, this.#parts.clock.now())
    return ms >= SILENT_AFTER_MS ? ms : null
  }

  /** A page or a command has asked for the state of this member. */
  noteQuestion(): void {
    this.#askedAt = [...this.#askedAt, this.#parts.clock.now()].slice(-QUESTIONS)
    if (this.#isRunning || !this.#wasAsked(QUESTIONS)) return
    this.#isRunning = true
    void this.#watch()
      .catch((error: unknown) => this.#parts.log.error('The DCS could not be watched for the page', error))
      .finally(() => {
        this.#isRunning = false
      })
  }

  #wasAsked(times: number): boolean {
    return elapsedMs(this.#askedAt.at(-times) ?? LONG_AGO, this.#parts.clock.now()) < WATCHED_MS
  }

  async #watch(): Promise<void> {
    const { clock, open, signal } = this.#parts
    const store = open()
    try {
      const started = await withBudget(clock, READ_LIMIT_MS, signal, (budget) => store.start(budget.signal))
      if (started.kind !== 'ready') return await clock.sleep(EVERY_MS, signal)
      while (!signal.aborted && this.#wasAsked(1) && (this.silentForMs ?? 0) < GIVE_UP_MS) {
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
