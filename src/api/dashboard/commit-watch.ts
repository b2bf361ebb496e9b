import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Observation } from '../../ports/postgres-sql.ts'

export interface Stuck {
  readonly forMs: number
  readonly on: 'disk' | 'standby'
}

/**
 * Detects stuck commits: clients wait for a commit, and the flushed WAL or the position that a synchronous standby has confirmed does not move
 * between two observations. One observation is not enough, because a short wait is normal.
 */
export class CommitWatch {
  #last: { readonly at: Instant; readonly since: Instant; readonly on: Stuck['on']; readonly mark: string } | null =
    null

  /** @returns `null` if nothing is stuck, or if it is too early to tell */
  note({ at, inRecovery, commitsWaitFor, primaryLsn, walSenders }: Observation): Stuck | null {
    const on = inRecovery ? null : (commitsWaitFor ?? null)
    if (on === null) {
      this.#last = null
      return null
    }
    const confirmed = walSenders.filter(({ syncState }) => syncState !== 'async').map(({ flushLsn }) => flushLsn ?? 0)
    const mark = `${on} ${on === 'disk' ? primaryLsn : Math.max(0, ...confirmed)}`
    const since = this.#last?.mark === mark ? this.#last.since : at
    this.#last = { at, since, on, mark }
    const forMs = elapsedMs(since, at)
    return forMs > 0 ? { forMs, on } : null
  }

  /** A client waits for its commit, and one more observation would show whether it is stuck. */
  get isUnsure(): boolean {
    return this.#last !== null && this.#last.since === this.#last.at
  }
}
