/**
 * After an outage of all members their keys have expired, so the first one to return sees no other member to compare its WAL with. If it may lack
 * commits, it waits a bounded time for the others to appear.
 */
import { memberNamed } from '../../../cluster/keys/view.ts'
import { waitLimitMs } from '../../../cluster/reports/waits.ts'
import type { Instant } from '../../../cluster/time.ts'
import { formerLeader, isSyncActive, lostBytesIfPromoted, type OwnFacts, type RaceFacts } from '../facts/facts.ts'
import type { RaceRule } from './race-rules.ts'
import { info, waitAtMost, withPolling } from './rule.ts'

/**
 * How long a member that may lack commits waits for other members to publish their keys, or 0 if this election needs no such wait. The time is long
 * enough for another agent to give up a DCS request that hangs (`retry_timeout`), and to publish its key in its next cycle (`loop_wait`).
 */
export function returnWaitMs(facts: Pick<OwnFacts, 'view' | 'settings' | 'mayFollowFullOutage'>): number {
  const { mayFollowFullOutage, view, settings } = facts
  // After a clean shutdown the end of the WAL is known, and `hasShutdownWal` compares each member with it.
  if (!mayFollowFullOutage || isSyncActive(facts) || view.status.shutdownLsn !== undefined) return 0
  return waitLimitMs('returning members', settings)
}

/** Whether a standby that this member knew before it was cut off from the DCS is silent. It may have received more WAL, and be about to return too. */
export function isKnownStandbySilent(facts: Pick<RaceFacts, 'answers' | 'lastLeaderView'>): boolean {
  return facts.answers.some((peer) => peer.kind === 'unreachable' && !peer.stopped && peer.name !== formerLeader(facts))
}

export const othersMayReturn: RaceRule = {
  name: 'after an outage of all members one that may lack commits gives the others time to appear',
  // Example: B is lost first, and later leader C and standby A. All keys expire. A and B return, and B reaches the DCS a moment before A.
  prevents: 'The first member to return takes over with less WAL, because it cannot ask a member that has no key yet.',
  judge(facts) {
    const { position, view, name, trust, freeSince, now } = facts
    if (position === null || returnWaitMs(facts) === 0) return null
    const { leader } = view.status
    // The leader publishes its position only once per cycle, so a member that has reached that position may still lack commits.
    const isLeaderMissing = leader !== undefined && leader.name !== name && !memberNamed(view, leader.name)
    if (!isLeaderMissing && lostBytesIfPromoted(facts, position) <= 0) return null
    const because = 'a member with more WAL may be starting, and have no key in the DCS yet'
    const logLine = info(`Not taking the lock yet: ${because}. Waiting, at most loop_wait + retry_timeout`)
    // The wait counts from when the lock was seen free, or from when this member's own key was back in the DCS, whichever is earlier.
    const since = Math.min(freeSince, trust.listedSince ?? now) as Instant
    return withPolling(now, waitAtMost('returning members', since, facts, because, logLine))
  },
}
