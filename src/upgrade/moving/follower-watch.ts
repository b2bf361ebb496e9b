import { elapsedMs, type Instant } from '../../cluster/time.ts'
import type { SubscriptionState } from '../following/following.ts'

/** After a cutover, a rollback, a restart or a failover, a subscription reconnects within this time. */
const AWAY_MS = 60_000
/** No subscription exists during the first copy. That is a problem only once a slot retains this much WAL. */
const COPY_BYTES = 1e9

/** Notices that the other cluster of an upgrade has stopped replicating. Its slots then fill the disk of the cluster that serves the clients. */
export class FollowerWatch {
  #awaySince: Instant | null = null

  /** Whether a follower has been away for so long that the user has to act. */
  isUnfollowed(followers: readonly SubscriptionState[], isSubscribed: boolean, now: Instant): boolean {
    const away = followers.filter(
      ({ isActive, lagBytes }) => !isActive && (isSubscribed || (lagBytes ?? 0) > COPY_BYTES),
    )
    this.#awaySince = away.length === 0 ? null : (this.#awaySince ?? now)
    return this.#awaySince !== null && elapsedMs(this.#awaySince, now) >= AWAY_MS
  }
}
