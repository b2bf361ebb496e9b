import type { Role } from '../../cluster/instance.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { RecoveryDifference } from '../../ports/postgres-settings.ts'
import type { StandbyRole, Upstream } from '../../ports/upstream.ts'

/** A running standby, and whom it should follow. */
export interface FollowFacts {
  readonly isStandbyCluster: boolean
  /** `null`: nobody. */
  readonly upstream: Upstream | null
  /** Nobody has the lock, and the primary that sends its WAL to this standby is of no known member. */
  readonly isFedByStranger: boolean
  /** What it should be, and what it is. */
  readonly role: StandbyRole
  readonly currentRole: Role
  /** Between its recovery settings and those that it should have. */
  readonly difference: RecoveryDifference
  /** `null`: not known. */
  readonly timeline: Timeline | null
  readonly leaderTimeline: Timeline | null
  readonly isStreaming: boolean
}

export type FollowStep =
  | 'keep the old leader'
  | 'restart'
  | 'reload'
  | 'become standby leader'
  | 'compare histories'
  | 'nothing'

/** What makes a standby follow its upstream: the first that applies. */
export function planFollowing(facts: FollowFacts): FollowStep {
  const { isStandbyCluster, upstream, role, currentRole, difference, isFedByStranger } = facts
  if (isStandbyCluster && role === 'replica' && !hasAddress(upstream)) return 'keep the old leader'
  if (upstream === null && isFedByStranger) return 'nothing'
  if (difference !== 'none') return difference
  if (role === 'standby_leader' && currentRole !== 'standby_leader') return 'become standby leader'
  return isOnAnotherTimeline(facts) ? 'compare histories' : 'nothing'
}

/**
 * A standby on timeline 1 whose leader is on 2 has to follow. A standby on timeline 3 whose leader is on 2 gets WAL from nobody: 3
 * may be that of a leader who was soon given up. Where it streams, the leader's word in the store is older than its WAL.
 */
function isOnAnotherTimeline({ timeline, leaderTimeline, isStreaming }: FollowFacts): boolean {
  if (timeline === null || leaderTimeline === null || timeline === leaderTimeline) return false
  return timeline < leaderTimeline || !isStreaming
}

function hasAddress(upstream: Upstream | null): boolean {
  return upstream !== null && (upstream.kind === 'remote' || upstream.member.data.connUrl !== null)
}
