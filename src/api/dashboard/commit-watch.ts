import { type Distance, withDistance } from '../../cluster/distance.ts'
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Observation } from '../../ports/postgres-sql.ts'

/** A healthy commit may wait this long for a disk, and a round trip longer for a standby. */
const NORMAL_WAIT_MS = 500

export interface StuckCommits {
  readonly forMs: number
  readonly on: 'disk' | 'standby'
}

/**
 * Detects stuck commits for `status` and the dashboard. Commits are stuck if clients wait for one, and the awaited WAL position has stood still for
 * longer than a normal wait lasts. That position is the local flush, or what a synchronous standby has confirmed.
 */
export class CommitWatch {
  /** `mark` is what the commits wait for, with its WAL position. `since` is when that was first seen. */
  #last: { readonly since: Instant; readonly mark: string; readonly isStuck: boolean } | null = null

  /** @returns `null` if nothing is stuck, or if it is too early to tell */
  sample(
    { at, inRecovery, commitsWaitFor, primaryLsn, walSenders }: Observation,
    distance: Distance,
  ): StuckCommits | null {
    const on = inRecovery ? null : (commitsWaitFor ?? null)
    if (on === null) {
      this.#last = null
      return null
    }
    const confirmed = walSenders.filter(({ syncState }) => syncState !== 'async').map(({ flushLsn }) => flushLsn ?? 0)
    const mark = `${on} ${on === 'disk' ? primaryLsn : Math.max(0, ...confirmed)}`
    const since = this.#last?.mark === mark ? this.#last.since : at
    const forMs = elapsedMs(since, at)
    const isStuck = forMs >= withDistance(NORMAL_WAIT_MS, 'message', distance)
    this.#last = { since, mark, isStuck }
    return isStuck ? { forMs, on } : null
  }

  /** A client waits for its commit, and one more observation would show whether it is stuck. */
  get isUnsure(): boolean {
    return this.#last?.isStuck === false
  }
}
