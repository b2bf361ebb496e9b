import { waitLimitMs } from '../../../cluster/reports/waits.ts'
import { elapsedMs } from '../../../cluster/time.ts'
import type { RaceFacts } from './facts.ts'
import { barredByFailsafe } from './failsafe-members.ts'

export type GivingWayFacts = Pick<RaceFacts, 'name' | 'view' | 'settings' | 'answers' | 'now' | 'gaveWayAt'>

/**
 * In an election a member gives way to a better one. If that one never takes the lock, the cluster stays without a
 * primary. This lists the members that are not expected to take it: those that the `failsafe` key bars, those whose
 * promotion has failed, and all of them once this member has given way for too long (a member may answer, and yet be
 * unable to write to the DCS). This member does not give way to them in a tie, and fetches their WAL if they are ahead.
 */
export function unlikelyWinners(facts: GivingWayFacts): readonly string[] {
  const { name, settings, answers, now, gaveWayAt } = facts
  const isOverdue = elapsedMs(gaveWayAt ?? now, now) >= waitLimitMs('better member', settings)
  const failing = answers.filter((peer) => isOverdue || (peer.kind === 'reachable' && peer.promotionFailed))
  return [...barredByFailsafe(facts, name, answers), ...failing.map((peer) => peer.name)]
}
