import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { Follower } from '../following/following.ts'

/** A follower is away for less than this after a move, a restart or a failover. */
const AWAY_MS = 60_000
/** During the first copy no database follows: that is a problem only when it keeps so much WAL. */
const COPY_BYTES = 1e9

/** Notices that the other side has stopped following. Its slots then fill the disk of the side that has the clients. */
export class FollowerWatch {
  #awaySince: Instant | null = null

  /** @returns what the operator has to mend; `null`: nothing */
  see(followers: readonly Follower[], isSubscribed: boolean, now: Instant): string | null {
    const away = followers.filter(
      ({ isActive, lagBytes }) => !isActive && (isSubscribed || (lagBytes ?? 0) > COPY_BYTES),
    )
    this.#awaySince = away.length === 0 ? null : (this.#awaySince ?? now)
    if (this.#awaySince === null || elapsedMs(this.#awaySince, now) < AWAY_MS) return null
    return 'the other cluster of the upgrade does not follow, and WAL piles up here: see matriarchctl upgrade status'
  }
}
