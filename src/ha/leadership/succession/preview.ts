/**
 * A leader that is about to give up its lock, and the forecast of `status`, need to know who would win the election. This file runs that election,
 * and the choice of synchronous standbys, without acting on them. It builds the facts that each member would have, and asks the rules that the HA
 * cycle asks.
 */

import type { FailoverRequest } from '../../../cluster/keys/failover-request.ts'
import { isNostream, replicatefrom, type Tags } from '../../../cluster/keys/tags.ts'
import { memberNamed } from '../../../cluster/keys/view.ts'
import type { Verdict as MemberVerdict } from '../../../cluster/reports/journal-event.ts'
import { type Instant, LONG_AGO } from '../../../cluster/time.ts'
import type { Timeline } from '../../../cluster/wal/timeline.ts'
import { type WalEnd, walEnd } from '../../../cluster/wal/wal-end.ts'
import type { ElectionProspect } from '../../../ports/insight.ts'
import type { PeerStatus } from '../../../ports/peers.ts'
import { orderBySite } from '../../sync/by-site.ts'
import { mayBeStandbyOf } from '../../sync/observe.ts'
import { NO_TRUST } from '../facts/dcs-trust.ts'
import { type ClusterFacts, isQuorumActive, type RaceFacts } from '../facts/facts.ts'
import { bestCopy } from '../rules/best-copy.ts'
import { contestOf, elect } from '../rules/contests.ts'
import { consideredAs, dataObjection, positionOf, whyCannotTakeOver } from '../rules/member-rules.ts'
import { OWN_RULES } from '../rules/own-rules.ts'
import { judgePromises } from '../rules/promise-rule.ts'
import { knownPosition, synchronousStandby } from '../rules/race-rules.ts'
import { bestCopyForRequest, candidateHasVotes } from '../rules/request-rules.ts'
import { decide, type Verdict } from '../rules/rule.ts'

/** The simulated election begins at this time, when the lock becomes free. */
const FREE_SINCE = 0 as Instant

/** The election follows `request`. Without one, a pause and the `failover` key are ignored. */
type ElectionInput = ClusterFacts & { readonly request?: FailoverRequest | null }

/**
 * How each member but the leader would fare if the leader were lost now. Any standby may happen to have the most WAL when the leader is lost, so
 * `fit` means that the member would win if it had the most WAL.
 * @param leader `null`: no member leads, and `fit` means that the candidate wins
 * @param leaderAnswer what the leader answers during the election; by default nothing
 */
export function previewSuccession(
  cluster: ElectionInput,
  leader: string | null,
  peerAnswers: readonly PeerStatus[],
  leaderAnswer?: PeerStatus,
): readonly ElectionProspect[] {
  const currentAnswers = cluster.view.members.map(
    ({ name }): PeerStatus =>
      (name === leader ? leaderAnswer : peerAnswers.find((one) => one.name === name)) ?? { kind: 'unreachable', name },
  )
  const answers = currentAnswers.map((peer) => answerAfterCatchUp(cluster, peer, currentAnswers))
  const rivals = answers.filter(({ name }) => name !== leader)
  // The winners are the members that could take the lock at once. If there are none, they are those that could once their waits have run out.
  const immediateWinners = rivals.filter(
    (peer) => simulateCandidacy(cluster, peer, answers, FREE_SINCE).objection === null,
  )
  const winners =
    immediateWinners.length > 0
      ? immediateWinners
      : rivals.filter((peer) => verdictAfterWaits(cluster, peer, answers).objection === null)
  return rivals.map((peer): ElectionProspect => {
    // Patroni does not report `follows`, the leader that a standby follows.
    const isPatroni = peer.kind === 'reachable' && peer.inRecovery && peer.follows === undefined
    const uncertainty = isPatroni ? { unknown: 'runs Patroni' } : {}
    if (winners.includes(peer)) return { ...consideredAs(peer, null), ...uncertainty }
    const verdict = verdictAfterWaits(cluster, peer, leader === null ? answers : withOthersBehind(peer, answers))
    if (verdict.objection === null) return { ...consideredAs(peer, null), yields: true, ...uncertainty }
    const prospect = prospectOfLoser(cluster, peer, verdict)
    // A member that is not allowed to lead is certain to lose, whichever agent it runs.
    return prospect.verdict === 'not-allowed' ? prospect : { ...prospect, ...uncertainty }
  })
}

/** The answer of a healthy standby at this position. */
export function standbyAt(
  { name, data: { tags } }: { readonly name: string; readonly data: { readonly tags: Tags } },
  lsn: WalEnd,
  timeline: Timeline | null,
): PeerStatus {
  return {
    kind: 'reachable',
    name,
    inRecovery: true,
    lsn,
    follows: null,
    role: 'replica',
    timeline,
    tags,
    watchdogFailed: false,
  }
}

/** The members that would stream directly from `primary`, and may be its synchronous standbys, once the key of `lost`, if any, has expired. */
export function previewStandbys(
  { view, settings }: ClusterFacts,
  primary: string,
  lost: string | null,
): readonly string[] {
  const replicas = view.members.filter(({ name, data }) => name !== primary && name !== lost && !isNostream(data.tags))
  const direct = replicas.filter(
    (member) => !replicas.some((other) => other !== member && other.name === replicatefrom(member.data.tags)),
  )
  const standbys = direct
    .filter((member) => mayBeStandbyOf(primary, member, settings))
    .map(({ name, data }) => ({ name, site: data.site, isDoubtful: false }))
  const policy = { mode: settings.synchronousCrossSite, primarySite: memberNamed(view, primary)?.data.site ?? null }
  return orderBySite(policy, standbys).map(({ name }) => name)
}

/**
 * A member's verdict once each of its time-limited waits has run out. A wait for a better member is not run out, because that member is expected to
 * win.
 */
function verdictAfterWaits(
  cluster: ElectionInput,
  own: PeerStatus,
  all: readonly PeerStatus[],
  now = FREE_SINCE,
): Verdict {
  const verdict = simulateCandidacy(cluster, own, all, now)
  const { wait } = verdict
  return wait?.until == null || wait.name === 'better member'
    ? verdict
    : verdictAfterWaits(cluster, own, all, wait.until)
}

/** Decides for one member as `judgeCandidacy` and `collectPromises` do. It assumes that the agent has run and read the DCS for a long time. */
function simulateCandidacy(
  { view, settings, request = null }: ElectionInput,
  own: PeerStatus,
  all: readonly PeerStatus[],
  now: Instant,
): Verdict {
  const { name } = own
  const peer = own.kind === 'reachable' ? own : null
  const facts: RaceFacts = {
    view: { ...view, leader: null },
    settings: { ...settings, paused: settings.paused && request !== null },
    name,
    tags: peer?.tags ?? memberNamed(view, name)?.data.tags ?? {},
    now,
    server:
      peer?.inRecovery === false
        ? { kind: 'primary', timeline: peer.timeline, systemIdentifier: null }
        : { kind: 'standby' },
    request,
    lastLeaderView: view,
    trust: { ...NO_TRUST, isConfirmed: true, listedSince: LONG_AGO },
    freeSince: FREE_SINCE,
    agentStartedAt: LONG_AGO,
    promotionFailedAt: null,
    fenceFailedAt: null,
    watchdogWorks: !peer?.watchdogFailed,
    position: peer && positionOf(peer),
    aheadSeenAt: FREE_SINCE,
    answers: all.filter((other) => other.name !== name),
    startSeenAt: null,
    unattended: null,
    primarySeen: null,
  }
  const early = decide(OWN_RULES, facts)
  if (early.verdict !== 'undecided') return early
  const verdict = elect(facts)
  const { position, answers } = facts
  if (verdict.objection !== null || position === null || !isQuorumActive(facts) || contestOf(facts) === 'ordered-to-me')
    return verdict
  // In quorum mode the winner also needs promises. The old primary is assumed to have stopped before they are given.
  const reservedTimeline = view.status.timeline ?? null
  const promised = judgePromises({
    name,
    sync: view.sync,
    position,
    answers,
    reservedTimeline,
    isOldPrimaryStopped: true,
  })
  if (promised.kind === 'promote') return verdict
  return { ...verdict, verdict: 'stand-back', objection: { rule: bestCopy.name, because: promised.because } }
}

/** A member's answer as it would be after it has streamed the WAL of a standby that is ahead and will not lead. */
function answerAfterCatchUp(cluster: ElectionInput, peer: PeerStatus, all: readonly PeerStatus[]): PeerStatus {
  const { catchUpFrom } = simulateCandidacy(cluster, peer, all, FREE_SINCE)
  const source = all.find(({ name }) => name === catchUpFrom)
  if (peer.kind !== 'reachable' || source?.kind !== 'reachable' || isNostream(peer.tags)) return peer
  return source.timeline === peer.timeline ? { ...peer, lsn: source.lsn } : peer
}

/** The answers as they would be if `best` had more WAL than the others on its timeline. */
function withOthersBehind(best: PeerStatus, all: readonly PeerStatus[]): readonly PeerStatus[] {
  if (best.kind !== 'reachable') return all
  return all.map((peer) =>
    peer.kind === 'reachable' && peer.timeline === best.timeline && peer.lsn >= best.lsn
      ? { ...peer, lsn: walEnd(Math.max(1, best.lsn - 1)) }
      : peer,
  )
}

const WAL_COMPARISON_RULES = [bestCopy, bestCopyForRequest, candidateHasVotes].map(({ name }) => name)

/** Names the objection in the terms of the journal. If a rule has no such term, its own reason is passed on. */
function prospectOfLoser(
  cluster: ClusterFacts,
  peer: PeerStatus,
  { objection, considered }: Verdict,
): ElectionProspect {
  const withVerdict = (verdict: MemberVerdict): ElectionProspect => ({ member: peer.name, verdict })
  const rule = objection?.rule
  if (rule === synchronousStandby.name)
    return { ...withVerdict('not-synchronous'), ...(peer.name.includes(',') && { because: objection?.because ?? '' }) }
  if (rule === knownPosition.name) return withVerdict('unreachable')
  if (peer.kind === 'unreachable')
    return withVerdict(OWN_RULES.some(({ name }) => name === rule) ? 'not-allowed' : 'unreachable')
  const ownObjection = whyCannotTakeOver(peer) ?? dataObjection({ ...cluster, position: positionOf(peer) })
  const onOldTimeline = { ...withVerdict('old-timeline'), detail: { timeline: peer.timeline } }
  // The member lacks more than the positions show, because its WAL past the fork does not count.
  if (ownObjection?.rule === 'too-far-behind' && ownObjection.lostBytes > ownObjection.neededLsn - peer.lsn)
    return onOldTimeline
  if (ownObjection) return consideredAs(peer, ownObjection)
  const rival = considered.find(({ verdict }) => verdict === 'primary' || verdict === 'ahead')
  // Here `passed-over` stands for any loss that the comparison of WAL does not explain, and comes with the rule's own reason.
  if (!WAL_COMPARISON_RULES.includes(rule ?? '') || rival?.verdict === 'primary')
    return { ...withVerdict('passed-over'), because: objection?.because ?? '' }
  if (rival?.detail && rival.detail.timeline !== peer.timeline) return onOldTimeline
  if (rival?.detail) return { ...withVerdict('behind'), detail: rival.detail }
  // No rival has more WAL. So the member has lost a tie by its site or priority (`equal-…`), or lacks votes.
  return withVerdict(considered.some(({ verdict }) => verdict.startsWith('equal-')) ? 'equal' : 'too-few-votes')
}
