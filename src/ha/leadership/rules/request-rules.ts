/**
 * The rules of an election that follows a DBA's request: a switchover or a manual failover. A manual failover that names its candidate is also called
 * an order. The other members leave the lock to the request's candidate. If that candidate cannot take it, the request is withdrawn, so that the
 * cluster does not stay without a primary.
 *
 * In failsafe mode a primary goes on without the DCS if all members in the `failsafe` key consent. A consent binds the member not to take the lock
 * for `ttl`.
 */
import { actionName, type FailoverRequest } from '../../../cluster/keys/failover-request.ts'
import { isSyncMember, isVoter } from '../../../cluster/keys/sync-state.ts'
import { isNofailover } from '../../../cluster/keys/tags.ts'
import { failsafeMembers, memberNamed } from '../../../cluster/keys/view.ts'
import { isLeftOutOfFailsafe } from '../../../cluster/second-primary.ts'
import { syncMode } from '../../../cluster/settings/settings.ts'
import { later } from '../../../cluster/time.ts'
import {
  formerLeader,
  isQuorumActive,
  isQuorumMode,
  isSyncActive,
  primaryAmong,
  type RaceFacts,
} from '../facts/facts.ts'
import { mayBeFailsafePrimary } from '../facts/failsafe-members.ts'
import { knownMember } from '../facts/known-members.ts'
import { compareWithRivals, standbyToCatchUpFrom } from './best-copy.ts'
import { consideredAs, INABILITY_WORDS, isUnproven, tooFarBehind, whyCannotTakeOver } from './member-rules.ts'
import { awaitFailsafeConsentEnd, type RaceRule } from './race-rules.ts'
import { info, type LogLine, type Ruling, standBack, waitAtMost, waitWithoutEnd, warning, withPolling } from './rule.ts'

/** How often a candidate asks again for the old leader's vote. The poll is quick, because the cluster has no primary meanwhile. */
const VOTE_POLL_MS = 200

/** A candidate that stands back withdraws the request. Otherwise the others would go on leaving the lock to it, and no member would lead. */
function withdrawing(ruling: Ruling, text: string): Ruling {
  return { ...ruling, withdrawsRequest: true, notes: [...(ruling.notes ?? []), warning(`switchover: ${text}`)] }
}

/** Makes the candidate of a switchover withdraw the request if this rule objects, because until then the others leave the lock to it. */
export function orWithdrawsRequest(rule: RaceRule): RaceRule {
  return {
    ...rule,
    judge(facts) {
      const ruling = rule.judge(facts)
      if (ruling?.verdict !== 'stand-back') return ruling
      return withdrawing(ruling, `I do not take over, because ${ruling.because}; any other member may`)
    },
  }
}

/**
 * A restarted agent may have forgotten a failsafe consent that it gave, so even a manual failover waits until such a consent would have ended. But if
 * this agent has since seen a member hold the lock, and that member says that it is no primary any more, no primary relies on the consent. A DBA who
 * stops a running leader must not wait then. `mayFollowFullOutage` is true if this agent has seen no leader, or may have missed one. A leader whose
 * key fast failover has revoked was not asked, so its entry in `answers` proves nothing.
 */
export const awaitConsentEndOnFailover: RaceRule = {
  ...awaitFailsafeConsentEnd,
  judge(facts) {
    const leader = facts.mayFollowFullOutage ? null : facts.answers.find(({ name }) => name === formerLeader(facts))
    const formerPrimaryHasStopped = leader && leader.name !== facts.revokedLeader && !mayBeFailsafePrimary(leader)
    return formerPrimaryHasStopped ? null : awaitFailsafeConsentEnd.judge(facts)
  },
}

export const candidateHasLastWal: RaceRule = {
  name: 'the candidate of a switchover has what the old leader wrote last',
  // Example: the candidate had little lag when the old leader began to stop, and was cut off before it received the rest.
  prevents: 'WAL is lost that the stopped old leader has, more than maximum_lag_on_failover.',
  judge({ position, view, settings }) {
    const objection = position && tooFarBehind.objection({ view, settings, position, isRequested: true })
    if (position !== null && !objection) return null
    const because = objection
      ? `I am ${objection.lostBytes} bytes behind what the leader has left`
      : 'PostgreSQL does not say how far it is'
    return withdrawing(standBack('it lacks what the old leader wrote last'), `${because}, any member may take over now`)
  },
}

export const candidateHasVotes: RaceRule = {
  name: 'where votes count the candidate of a switchover needs them too',
  // Between the request and now the candidate may have been away, and other members may have confirmed commits.
  prevents: 'Synchronously acknowledged commits are lost: a quorum without the candidate has confirmed them.',
  judge(facts) {
    if (!isQuorumActive(facts)) return null
    const ruling = compareWithRivals(facts, facts.view.members.map(knownMember), facts.request?.leader ?? null)
    if (ruling.verdict !== 'stand-back') return ruling
    // The wait `acknowledged commits` includes the case that the candidate has too few votes.
    const waiting = ruling.wait?.name === 'acknowledged commits' ? awaitOldLeadersVote(facts) : null
    return waiting ?? withdrawing(ruling, `I do not take over, because ${ruling.because}; any other member may`)
  },
}

/**
 * The old leader of a switchover is a standby again within seconds. Its vote stands in for that of a voter whose agent is away. This returns the wait
 * for that vote, or `null` if the old leader is not about to return, or if the candidate first has to fetch WAL from a standby that is ahead.
 */
function awaitOldLeadersVote(facts: RaceFacts): Ruling | null {
  const { request, view, answers, revokedLeader, freeSince, now } = facts
  const leader = answers.find(({ name }) => name === request?.leader)
  if (leader?.kind !== 'unreachable' || leader.name === revokedLeader || standbyToCatchUpFrom(facts)) return null
  // A starting server is as unreachable as a lost host. But only a leader that has shut down cleanly has changed the role in its member key.
  const role = memberNamed(view, leader.name)?.data.role
  if (!leader.stopped && role !== 'demoted' && role !== 'replica') return null
  const because = `it needs the vote of ${leader.name}, which is starting as a standby`
  const waiting = waitAtMost('starting member', freeSince, facts, because, info(`switchover: ${because}`))
  return waiting && { ...waiting, lookAgainAt: later(now, VOTE_POLL_MS) }
}

/**
 * Leaves the lock to the members that the request prefers. If none of them takes it in time, the request is withdrawn, and the rules of an
 * ordinary failover decide.
 */
function giveWay(facts: RaceFacts, because: string, ...notes: readonly LogLine[]): Ruling {
  const { gaveWayAt, now, request } = facts
  const waiting = waitAtMost('better member', gaveWayAt ?? now, facts, because, ...notes)
  const text = `${actionName(request)}: the request is withdrawn, because no member has taken the lock for it in time`
  return waiting ?? { ...withPolling(now, standBack(because, warning(text))), withdrawsRequest: true }
}

export const leaveToCandidate: RaceRule = {
  name: 'the others leave the lock to the candidate of a request while it can take over',
  prevents: 'Another member than the one that the operator chose becomes the primary.',
  judge(facts) {
    const { view, settings, name, answers } = facts
    const request = facts.request as FailoverRequest
    const { candidate } = request
    if (candidate === null) return null
    const because = `it leaves the leader lock to ${candidate}`
    // In synchronous mode without a quorum, a member outside the `sync` key may not lead anyway, whatever becomes of the candidate.
    if (syncMode(settings) !== 'off' && !isQuorumMode(facts) && !isSyncMember(view.sync, name))
      return standBack(because)
    const member = memberNamed(view, candidate)
    if (!member) return null
    const answer = answers.find((one) => one.name === candidate) ?? { kind: 'unreachable', name: candidate }
    // A manual failover, which names no leader, accepts a candidate that has not established the end of its WAL.
    const skipsWalProof = request.leader === null && isUnproven(answer)
    const reportedInability = skipsWalProof ? null : whyCannotTakeOver(answer)
    const unable = isNofailover(member.data.tags) ? ({ rule: 'not-allowed' } as const) : reportedInability
    const action = actionName(request)
    if (unable === null)
      return giveWay(facts, because, info(`${action}: ${name} leaves the lock to the candidate ${candidate}`))
    const notes = [warning(`${action}: member ${candidate} is ${INABILITY_WORDS[unable.rule]}`)]
    return { verdict: 'undecided', notes, considered: [consideredAs(answer, unable)] }
  },
}

export const oldLeaderComesLast: RaceRule = {
  name: 'the old leader takes the lock back only where no other member can take it',
  prevents: 'A switchover ends where it began, because the old leader was the first to ask for the lock.',
  judge(facts) {
    if (!facts.succession) return null
    const { winners, notes, considered } = facts.succession
    if (winners.length === 0) return { verdict: 'undecided', notes, considered }
    return {
      ...giveWay(facts, 'it was asked to give up the leader lock, and another member can take it', ...notes),
      considered,
    }
  },
}

export const bestCopyForRequest: RaceRule = {
  name: 'without a candidate the member with the best copy follows a request',
  prevents: 'A switchover ends on a member that lacks what another one has.',
  judge(facts) {
    const { request, view, name } = facts
    if (request?.leader === name) return null
    const rivals = view.members
      .filter((member) => member.name !== request?.leader)
      .filter((member) => !isSyncActive(facts) || isVoter(view.sync, member.name))
    return compareWithRivals(facts, rivals.map(knownMember), request?.leader ?? null)
  },
}

export const noSecondPrimary: RaceRule = {
  name: 'not even an order makes a second primary',
  // Example: leader A has lost its lock, and may go on without the DCS on the consent of the others. If its agent has just been lost,
  // its server still runs for the rest of its last lease.
  prevents: 'An operator who does not know that the old primary still runs gets two primaries.',
  judge(facts) {
    const { answers, primarySeen } = facts
    const alive = primaryAmong(answers)
    if (alive) {
      const because = `${alive.name} still is a primary, without the leader lock; stop it, or wait until it has that lock again`
      return waitWithoutEnd('living primary', because, warning(`Primary (${alive.name}) is still alive`))
    }
    const consenting = answers.find((peer) => peer.kind === 'reachable' && peer.failsafeActive === true)
    if (consenting) {
      const text = `${consenting.name} has consented that a primary goes on without the DCS`
      return waitWithoutEnd('failsafe primary', `${text}; that ends within ttl`, warning(text))
    }
    // The lease of a primary that was seen earlier is awaited, unless it now says that it is none.
    const answer = answers.find(({ name }) => name === primarySeen?.name)
    const primaryHasStopped = answer !== undefined && !mayBeFailsafePrimary(answer)
    if (!primarySeen || primaryHasStopped) return warnOfSilentPrimaries(facts)
    const because = `${primarySeen.name} was a primary less than ttl ago, and may be one as long as its last lease runs`
    const note = warning(`Primary (${primarySeen.name}) was alive less than ttl ago`)
    return waitAtMost('old lease', primarySeen.at, facts, because, note) ?? warnOfSilentPrimaries(facts)
  },
}

/**
 * A candidate that the `failsafe` key does not name was never asked for its consent. So a member in that key that does
 * not answer may stay a primary however long the candidate waits. A manual failover is then the only way to a new
 * leader, so this only warns. The REST API and `matriarchctl failover` have made the caller state that the old primary is down.
 */
function warnOfSilentPrimaries(facts: RaceFacts): Ruling | null {
  if (!isLeftOutOfFailsafe(facts, facts.name)) return null
  const record = failsafeMembers(facts.view) ?? {}
  const possiblePrimaries = facts.answers.filter((peer) => peer.name in record && mayBeFailsafePrimary(peer))
  return {
    verdict: 'undecided',
    notes: possiblePrimaries.map(({ name }) =>
      warning(
        `manual failover: ${name} does not answer and may be a primary without a DCS; I take over because it was requested`,
      ),
    ),
    considered: possiblePrimaries.map(({ name }) => ({ member: name, verdict: 'unreachable' })),
  }
}
