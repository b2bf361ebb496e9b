import type { Role } from '../../cluster/instance.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { RecoveryDifference } from '../../ports/postgres-settings.ts'
import type { StandbyRole, Upstream } from '../../ports/upstream.ts'
import type { RunningStandby } from './comparison-plan.ts'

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
  /** Its files, or the remote primary, show another timeline than the one that it should be on. */
  readonly mayHaveForked: boolean
}

type FollowStep = 'keep the old leader' | 'restart' | 'reload' | 'become standby leader' | 'nothing'

export function planFollowing(facts: FollowFacts): { readonly step: FollowStep; readonly signs: RunningStandby } {
  const { timeline, leaderTimeline } = facts
  const step = nextStep(facts)
  const lead = timeline === null || leaderTimeline === null ? 0 : timeline - leaderTimeline
  const isAheadOfDcs = lead > 0 && facts.isStreaming
  // Another timeline than the leader's is normal until the standby has the right upstream.
  const isAstray = facts.mayHaveForked || (step === 'nothing' && lead !== 0 && !isAheadOfDcs)
  return { step, signs: { isTurning: step === 'reload' || step === 'restart', isAstray, isAheadOfDcs } }
}

/** What makes a standby follow its upstream: the first that applies. */
function nextStep(facts: FollowFacts): FollowStep {
  const { isStandbyCluster, upstream, role, currentRole, difference, isFedByStranger } = facts
  const hasAddress = upstream !== null && (upstream.kind === 'remote' || upstream.member.data.connUrl !== null)
  if (isStandbyCluster && role === 'replica' && !hasAddress) return 'keep the old leader'
  if (upstream === null && isFedByStranger) return 'nothing'
  if (difference !== 'none') return difference
  return role === 'standby_leader' && currentRole !== role ? 'become standby leader' : 'nothing'
}
