/**
 * Standbys stop at different positions when their primary is lost, and the one that is promoted decides which commits survive. So a candidate
 * compares itself with the members that answer. Without synchronous replication it also waits a bounded time for a member that is about to start and
 * may have more WAL. A "copy" here is one member's data, and the best copy has the most WAL.
 */
import { isSyncLeader, isSyncMember } from '../../../cluster/keys/sync-state.ts'
import { failoverPriority } from '../../../cluster/keys/tags.ts'
import { waitLimitMs } from '../../../cluster/reports/waits.ts'
import { isLeftOutOfFailsafe } from '../../../cluster/second-primary.ts'
import { elapsedMs, later } from '../../../cluster/time.ts'
import { printLsn } from '../../../cluster/wal/lsn.ts'
import { formerLeader, isQuorumActive, isSyncActive, type RaceFacts, type Reachable } from '../facts/facts.ts'
import { barredByFailsafe } from '../facts/failsafe-members.ts'
import { type KnownMember, otherMembers, withEveryCommit } from '../facts/known-members.ts'
import { type CandidateFacts, type Comparison, compareCandidate, isAhead, peerVerdict } from './comparison.ts'
import { whyCannotTakeOver } from './member-rules.ts'
import type { RaceRule } from './race-rules.ts'
import { type Considered, info, type Ruling, waitAtMost, waitWithoutEnd, warning, withPolling } from './rule.ts'
import { sitePreferenceBegin, siteRanks } from './site-preference.ts'

export const bestCopy: RaceRule = {
  name: 'the member with the best copy leads',
  prevents: 'A member is promoted while another one has more acknowledged commits.',
  judge: (facts) => compareWithRivals(facts, withEveryCommit(facts, otherMembers(facts)), formerLeader(facts)),
}

export const betterCopyStarts: RaceRule = {
  name: 'a better copy that is about to start is waited for',
  // Example: the last primary was shut down cleanly at 0/5000. Its agent has restarted, and reports that the server is still down.
  // Member B, whose WAL ends at 0/4F60, is up already.
  prevents: 'A member takes over with less WAL, a second before the member that has all of it is up.',
  judge(facts) {
    const { answers, position, startSeenAt, now } = facts
    // With synchronous replication a member that may race has every commit, so it does not wait.
    if (position === null || startSeenAt === null || isSyncActive(facts)) return null
    // A leader that has just given up the lock is being replaced, and the failover does not wait while it reads its WAL. After an outage of the whole
    // cluster, the last leader is waited for like any member.
    const replaced = facts.mayFollowFullOutage ? null : formerLeader(facts)
    // A member that the `failsafe` key leaves out cannot lead, so it is not waited for.
    const better = answers.find(
      (peer) =>
        peer.kind === 'unreachable' &&
        peer.aboutToStartFrom !== undefined &&
        (peer.aboutToStartFrom === null ||
          isAhead(peer.aboutToStartFrom, position) ||
          (peer.isMeasuring && peer.name !== replaced)) &&
        !isLeftOutOfFailsafe(facts, peer.name),
    )
    if (!better) return null
    const because = `${better.name} is about to start and may have more WAL`
    return withPolling(
      now,
      waitAtMost('starting member', startSeenAt, facts, because, info(`${because}: waiting for it, at most ttl`)),
    )
  },
}

/** @returns the result of comparing this member with `rivals`; `undecided`: none of them speaks against it */
export function compareWithRivals(facts: RaceFacts, rivals: readonly KnownMember[], former: string | null): Ruling {
  const compared = comparisonWithRivals(facts, rivals, former)
  if (!compared) return waitWithoutEnd('own position', 'PostgreSQL does not say how far it is')
  const { result, considered } = compared
  if (result.won) return { verdict: 'undecided', notes: result.notes, considered }
  const waiting = waitAfterLosing(result, facts)
  // A running standby may still be finding the end of its WAL. Nothing in the DCS changes when it has done so, so this member has to poll.
  const isPeerMeasuringWal = facts.answers.some((peer) => peer.kind === 'unreachable' && peer.aboutToStartFrom === null)
  return { ...(isPeerMeasuringWal ? withPolling(facts.now, waiting) : waiting), notes: result.notes, considered }
}

/**
 * Chooses how long this member waits after it has lost the comparison. A wait for a member that should take the lock (`lostTo`) has a limit. A wait
 * for a running primary, or for WAL or votes that this member lacks, has none. `gaveWayAt` is when this member first left the lock to a better one.
 */
function waitAfterLosing({ because, lostTo }: Comparison & { readonly won: false }, facts: RaceFacts): Ruling {
  if (lostTo === 'primary') return waitWithoutEnd('living primary', because)
  const bounded =
    lostTo === 'equal-in-preferred-site'
      ? waitAtMost('preferred site', sitePreferenceBegin(facts), facts, because)
      : lostTo && waitAtMost('better member', facts.gaveWayAt ?? facts.now, facts, because)
  return bounded ?? waitWithoutEnd('acknowledged commits', because)
}

/**
 * Compares this member with the answers of `rivals`, and says for the journal how each member fared.
 * @param former the last leader
 * @returns `null` if this member does not know its own WAL position
 */
export function comparisonWithRivals(
  facts: RaceFacts,
  rivals: readonly KnownMember[],
  former: string | null,
): { readonly result: Comparison; readonly considered: readonly Considered[] } | null {
  const { position, view, name, tags } = facts
  if (position === null) return null
  const answers = facts.answers.filter((answer) => rivals.some((rival) => rival.name === answer.name))
  const syncLeader = isSyncActive(facts) ? view.sync.leader : null
  const candidate: CandidateFacts = {
    name,
    lsn: position.lsn,
    timeline: position.timeline,
    priority: failoverPriority(tags),
    quorum: isQuorumActive(facts) ? view.sync : null,
    reservedTimeline: view.status.timeline ?? null,
    syncLeader,
    formerLeader: syncLeader ?? former,
    // A `barred` member wins no tie by its priority or its site. If a request names this member, that holds for all others. Otherwise it holds for
    // those that are unlikely to take the lock.
    barred: facts.request?.candidate === name ? answers.map((peer) => peer.name) : unlikelyWinners(facts),
    siteRanks: siteRanks(facts),
  }
  const considered = answers.map((peer): Considered => {
    const detail = peer.kind === 'unreachable' ? {} : { lsn: peer.lsn, timeline: peer.timeline, ownLsn: position.lsn }
    return { member: peer.name, verdict: peerVerdict(peer, candidate), detail }
  })
  return {
    result: compareCandidate(candidate, answers),
    considered: [...considered, ...leftOutOfTheRace(facts, rivals)],
  }
}

/** The journal's entries for the members that were not asked, because they have the tag `nofailover` or are not synchronous. */
function leftOutOfTheRace(facts: RaceFacts, rivals: readonly KnownMember[]): readonly Considered[] {
  const { view, name: self, answers } = facts
  const accountedFor = new Set([self, ...answers.map(({ name }) => name)])
  const notAllowed = rivals
    .filter(({ name, address, isNofailover }) => address && isNofailover && !accountedFor.has(name))
    .map(({ name }): Considered => ({ member: name, verdict: 'not-allowed' }))
  if (!isSyncActive(facts)) return notAllowed
  const asynchronous = view.members
    .filter(({ name }) => !accountedFor.has(name) && !isSyncMember(view.sync, name))
    .map(({ name }): Considered => ({ member: name, verdict: 'not-synchronous' }))
  return [...notAllowed, ...asynchronous]
}

/*
 * The standby with the most WAL may not be allowed to lead, for example because of the tag `nofailover`. The commits
 * that only it has would then be lost, or in quorum mode no other member would get its vote. So a candidate first
 * streams from that standby, for at most `retry_timeout`.
 */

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
function unlikelyWinners(facts: GivingWayFacts): readonly string[] {
  const { name, settings, answers, now, gaveWayAt } = facts
  const isOverdue = elapsedMs(gaveWayAt ?? now, now) >= waitLimitMs('better member', settings)
  const failing = answers.filter((peer) => isOverdue || (peer.kind === 'reachable' && peer.promotionFailed))
  return [...barredByFailsafe(facts, name, answers), ...failing.map((peer) => peer.name)]
}
