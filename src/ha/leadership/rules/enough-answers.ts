/**
 * The cluster has no primary while a candidate waits for the other members, and one that hangs would cost each election the whole time limit. But a
 * missing answer may be that of a primary, or of the member with the most WAL. These pure rules say when the answers so far are enough.
 */
import { isSyncMember, votesNeeded } from '../../../cluster/keys/sync-state.ts'
import { failoverPriority } from '../../../cluster/keys/tags.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import { formerLeader, isQuorumActive, lostBytesIfPromoted, type RaceFacts } from '../facts/facts.ts'
import { mayBeFailsafePrimary, mustAskFailsafeMembers } from '../facts/failsafe-members.ts'
import { knownMember } from '../facts/known-members.ts'
import { comparisonWithRivals } from './best-copy.ts'
import { leaveToCandidate } from './request-rules.ts'
import { siteAdvantage, siteRanks } from './site-preference.ts'

/**
 * Whether the answers so far decide a switchover, whatever the other members would say. The cluster has no primary meanwhile, and one member
 * that accepts connections but never answers would make each planned switchover two seconds longer.
 *
 * The old leader had the lock, so its own answer that it has stopped proves that there is no primary. And no member can be ahead of a member
 * that has all the WAL that the old leader wrote.
 */
export function areAnswersEnough(facts: RaceFacts): boolean {
  const { request, name, answers, position } = facts
  // A request that names no leader is a manual failover, and no switchover.
  if (!request || request.leader === null) return false
  const { candidate } = request
  const answerOf = (member: string) => answers.find((answer) => answer.name === member)
  if (candidate !== null && candidate !== name) {
    // Another member is the candidate. Its answer is enough only if this member then stands back for it. A member that may still take the lock has to
    // hear from the old leader, because the DCS may have ended that leader's lock early.
    return answerOf(candidate) !== undefined && leaveToCandidate.judge(facts)?.verdict === 'stand-back'
  }
  const oldLeader = answerOf(request.leader)
  // The old leader must have answered that it is no primary and relies on no failsafe consent, and it must be the last holder of the lock that this
  // member has seen.
  if (!oldLeader || mayBeFailsafePrimary(oldLeader) || formerLeader(facts) !== request.leader) return false
  // This member needs a proven WAL position. In failsafe mode it has to hear everyone if the `failsafe` key omits it or its agent has just started.
  if (position === null || mustAskFailsafeMembers(facts) || !hasVotes(facts)) return false
  // The named candidate may go ahead. Without one, this member must have all of the old leader's WAL, and no better member may be unheard.
  return candidate === name || (lostBytesIfPromoted(facts, position) <= 0 && !mayBeOutranked(facts))
}

/** In quorum mode, whether the votes so far prove that this member has every acknowledged commit. */
function hasVotes(facts: RaceFacts): boolean {
  if (!isQuorumActive(facts)) return true
  const { view } = facts
  const found = comparisonWithRivals(facts, view.members.map(knownMember), null)
  return found?.result.hasElectingSet ?? false
}

/** Whether a member that has not answered yet is in a better site than this one, or in an equally good site with a higher `failover_priority`. */
function mayBeOutranked(facts: RaceFacts): boolean {
  const { view, tags, answers } = facts
  const ranks = siteRanks(facts)
  const heard = new Set(answers.map(({ name }) => name))
  return view.members.some(
    ({ name, data }) =>
      !heard.has(name) &&
      (siteAdvantage(ranks, name, facts.name) || failoverPriority(data.tags) - failoverPriority(tags)) > 0,
  )
}

/**
 * Whether an election need not wait for every member. That is so in quorum mode after a fast failover, which has revoked the old leader's lock, if
 * this member needs the votes of fewer than all `others`.
 */
export function maySkipSilentVoters(facts: RaceFacts, others: number): boolean {
  const { revokedLeader, trust, view, name } = facts
  // The `sync` key must be known to be current.
  if (!revokedLeader || !isQuorumActive(facts) || !trust.isConfirmed || mustAskFailsafeMembers(facts)) return false
  return others > votesNeeded(view.sync, name)
}

/** Whether so many voters have answered that one of them, or this member, must have every acknowledged commit. */
export function haveEnoughVotersAnswered({ view, name }: RaceFacts, answers: readonly PeerStatus[]): boolean {
  const voters = answers.filter((peer) => peer.kind === 'reachable' && isSyncMember(view.sync, peer.name))
  return voters.length >= votesNeeded(view.sync, name)
}
