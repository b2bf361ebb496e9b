/**
 * An election rule. The standby with the most WAL may not be allowed to lead, for example because of the tag `nofailover`. The commits that only it
 * has would then be lost, or in quorum mode no other member would get its vote. So a candidate first streams from that standby, for at most
 * `retry_timeout`.
 */
import { isSyncLeader, isSyncMember } from '../../../cluster/keys/sync-state.ts'
import { waitLimitMs } from '../../../cluster/reports/waits.ts'
import { elapsedMs, later } from '../../../cluster/time.ts'
import { printLsn } from '../../../cluster/wal/lsn.ts'
import { isSyncActive, type RaceFacts, type Reachable } from '../facts/facts.ts'
import { barredByFailsafe } from '../facts/failsafe-members.ts'
import { isAhead } from './comparison.ts'
import { whyCannotTakeOver } from './member-rules.ts'
import type { RaceRule } from './race-rules.ts'
import { waitAtMost, warning } from './rule.ts'

/** The poll is quick because the cluster has no primary meanwhile, and the missing WAL is usually a few records. */
const POLL_MS = 100

/** Of the standbys that have more WAL and that will not take the lock, the one with the most. */
export function standbyToCatchUpFrom(facts: GivingWayFacts & Pick<RaceFacts, 'position'>): Reachable | null {
  const { view, position, answers } = facts
  if (position === null) return null
  const unlikely = unlikelyWinners(facts)
  // In a synchronous mode, a standby that the `sync` key leaves out, or names as the former leader, is not expected to lead either.
  const willNotLead = (peer: Reachable): boolean =>
    whyCannotTakeOver(peer) !== null ||
    unlikely.includes(peer.name) ||
    (isSyncActive(facts) && (!isSyncMember(view.sync, peer.name) || isSyncLeader(view.sync, peer.name)))
  // `isAhead` compares the timelines too, so that WAL on an abandoned timeline does not count.
  const [best] = answers
    .filter((peer) => peer.kind === 'reachable')
    .filter((peer) => peer.inRecovery && peer.lsn > position.lsn && isAhead(peer, position) && willNotLead(peer))
    .sort((a, b) => b.lsn - a.lsn)
  return best ?? null
}

export const catchUpFirst: RaceRule = {
  name: 'a member first streams the WAL of a standby that is ahead and will not lead',
  // Example: member C has the tag nofailover and every commit, and B lacks the last ones.
  prevents: 'Commits are lost although a running member has them, or no member can ever collect its vote.',
  judge(facts) {
    const { aheadSeenAt, now } = facts
    const peer = standbyToCatchUpFrom(facts)
    if (peer === null) return null
    const ahead = `${peer.name} has more WAL (${printLsn(peer.lsn)})`
    const waiting = waitAtMost(
      'missing WAL',
      aheadSeenAt ?? now,
      facts,
      `${ahead}; it streams that first, for at most retry_timeout`,
    )
    if (waiting) return { ...waiting, catchUpFrom: peer.name, lookAgainAt: later(now, POLL_MS) }
    // The later rules decide whether this member has every acknowledged commit.
    const text = `${ahead}, which did not arrive within retry_timeout`
    return { verdict: 'undecided', notes: [warning(text)], catchUpFrom: peer.name }
  },
}

type GivingWayFacts = Pick<RaceFacts, 'name' | 'view' | 'settings' | 'answers' | 'now' | 'gaveWayAt'>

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
