import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Observation } from '../../ports/postgres-sql.ts'

/**
 * Measures for how long a standby has had neither a stream nor new WAL. PostgreSQL forgets the time of the last message when its WAL
 * receiver ends, and the time of the last commit is also old when the primary is idle.
 */
export class WalAge {
  #last: { readonly at: Instant; readonly position: number } | null = null

  annotate(seen: Observation): Observation {
    if (!seen.inRecovery || seen.replayDelayed) {
      this.#last = null
      return seen
    }
    const position = Math.max(seen.receivedLsn, seen.replayedLsn)
    if (!this.#last || seen.walReceiver?.status === 'streaming' || position > this.#last.position)
      this.#last = { at: seen.at, position }
    return { ...seen, withoutWalMs: Math.max(0, Math.round(elapsedMs(this.#last.at, seen.at))) }
  }
}
