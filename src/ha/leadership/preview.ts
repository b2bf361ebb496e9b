/**
 * Runs the election and the choice of synchronous standbys without acting on them, for the forecast of `status`. It builds
 * the facts that each member would have, and asks the rules that the HA cycle asks.
 */

import { isNostream, replicatefrom } from '../../cluster/keys/tags.ts'
import { EMPTY_VIEW, memberNamed } from '../../cluster/keys/view.ts'
import type { Verdict as MemberVerdict } from '../../cluster/reports/journal-event.ts'
import { type Instant, LONG_AGO } from '../../cluster/time.ts'
import { walEnd } from '../../cluster/wal/wal-end.ts'
import type { Prospect } from '../../ports/insight.ts'
import type { PeerStatus } from '../../ports/peers.ts'
import { isQuorumActive } from '../sync/active.ts'
import { orderBySite } from '../sync/by-site.ts'
import { mayBeStandbyOf } from '../sync/observe.ts'
import { bestCopy } from './best-copy.ts'
import { elect } from './contests.ts'
import { NO_TRUST } from './dcs-trust.ts'
import type { ClusterFacts, RaceFacts } from './facts.ts'
import { dataObjection, inability, positionOf } from './member-rules.ts'
import { OWN_RULES } from './own-rules.ts'
import { judgePromises } from './promise-rule.ts'
import { knownPosition, synchronousStandby } from './race-rules.ts'
import { decide, type Verdict } from './rule.ts'
import { consideredAs } from './succession.ts'

const FREE_SINCE = 0 as Instant

/**
 * How each member but the leader would fare if the leader were lost now. A pause and an operator's request are ignored. Any standby may happen
 * to have the most WAL when the leader is lost, so `fit` means that the member would win if it had the most WAL.
 * @param leader `null`: no member leads, and `fit` means that the candidate wins
 */
export function previewSuccession(
  cluster: ClusterFacts,
  leader: string | null,
  heard: readonly PeerStatus[],
): readonly Prospect[] {
  const said = cluster.view.members.map(
    ({ name }): PeerStatus =>
      heard.find((one) => one.name === name && name !== leader) ?? { kind: 'unreachable', name },
  )
  const answers = said.map((peer) => caughtUp(cluster, peer, said))
  const rivals = answers.filter(({ name }) => name !== leader)
  const first = rivals.filter((peer) => race(cluster, peer, answers, FREE_SINCE).objection === null)
  const winners =
    first.length > 0 ? first : rivals.filter((peer) => afterWaits(cluster, peer, answers).objection === null)
  return rivals.map((peer): Prospect => {
    const isForeign = peer.kind === 'reachable' && peer.inRecovery && peer.follows === undefined
    const doubt = isForeign ? { unknown: 'runs Patroni or a release before 5.1' } : {}
    if (winners.includes(peer)) return { ...consideredAs(peer, null), ...doubt }
    const verdict = afterWaits(cluster, peer, leader === null ? answers : behind(peer, answers))
    if (verdict.objection === null) return { ...consideredAs(peer, null), yields: true, ...doubt }
    const prospect = refusal(cluster, peer, verdict)
    return prospect.verdict === 'not-allowed' ? prospect : { ...prospect, ...doubt }
  })
}

/** The forecast for a planned cluster, in which all members run, have the same WAL, and are synchronous if they may be. */
export function previewAtBest({ view, settings }: ClusterFacts, leader: string): readonly Prospect[] {
  const sync = { ...EMPTY_VIEW.sync, leader, voters: previewStandbys({ view, settings }, leader, leader) }
  const level = { inRecovery: true, lsn: walEnd(1), follows: null, role: 'replica', timeline: null } as const
  const heard = view.members.map(
    ({ name, data }): PeerStatus => ({ kind: 'reachable', name, ...level, tags: data.tags, watchdogFailed: false }),
  )
  return previewSuccession({ view: { ...EMPTY_VIEW, members: view.members, sync }, settings }, leader, heard)
}

/** The members that would stream directly from `primary`, and may be its synchronous standbys, once the key of `lost` has expired. */
export function previewStandbys({ view, settings }: ClusterFacts, primary: string, lost: string): readonly string[] {
  const replicas = view.members.filter(({ name, data }) => name !== primary && name !== lost && !isNostream(data.tags))
  const direct = replicas.filter(
    (member) => !replicas.some((other) => other !== member && other.name === replicatefrom(member.data.tags)),
  )
  const standbys = direct
    .filter((member) => mayBeStandbyOf(primary, member))
    .map(({ name, data }) => ({ name, site: data.site, isDoubtful: false }))
  const policy = { mode: settings.synchronousCrossSite, primarySite: memberNamed(view, primary)?.data.site ?? null }
  return orderBySite(policy, standbys).map(({ name }) => name)
}

/** The verdict once each bounded wait is over. The wait for a better member ends the election, because that member is expected to win. */
function afterWaits(cluster: ClusterFacts, own: PeerStatus, all: readonly PeerStatus[], now = FREE_SINCE): Verdict {
  const verdict = race(cluster, own, all, now)
  const { wait } = verdict
  return wait?.until == null || wait.name === 'better member' ? verdict : afterWaits(cluster, own, all, wait.until)
}

/** Decides for one member as `judgeCandidacy` and `collectPromises` do. It assumes that the agent has run and read the DCS for a long time. */
function race({ view, settings }: ClusterFacts, own: PeerStatus, all: readonly PeerStatus[], now: Instant): Verdict {
  const { name } = own
  const peer = own.kind === 'reachable' ? own : null
  const facts: RaceFacts = {
    view: { ...view, leader: null },
    settings: { ...settings, paused: false },
    name,
    tags: peer?.tags ?? memberNamed(view, name)?.data.tags ?? {},
    now,
    server:
      peer?.inRecovery === false
        ? { kind: 'primary', timeline: peer.timeline, systemIdentifier: null }
        : { kind: 'standby' },
    request: null,
    lockedView: view,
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
  if (verdict.objection !== null || position === null || !isQuorumActive(facts)) return verdict
  const reserved = view.status.timeline ?? null
  const promised = judgePromises({ name, sync: view.sync, position, answers, reserved, hasEnded: true })
  if (promised.kind === 'promote') return verdict
  return { ...verdict, verdict: 'stand-back', objection: { rule: bestCopy.name, because: promised.because } }
}

/** A member's answer as it would be after it has streamed the WAL of a standby that is ahead and will not lead. */
function caughtUp(cluster: ClusterFacts, peer: PeerStatus, all: readonly PeerStatus[]): PeerStatus {
  const { catchUpFrom } = race(cluster, peer, all, FREE_SINCE)
  const source = all.find(({ name }) => name === catchUpFrom)
  if (peer.kind !== 'reachable' || source?.kind !== 'reachable' || isNostream(peer.tags)) return peer
  return source.timeline === peer.timeline ? { ...peer, lsn: source.lsn } : peer
}

/** The answers as they would be if `best` had more WAL than the others on its timeline. */
function behind(best: PeerStatus, all: readonly PeerStatus[]): readonly PeerStatus[] {
  if (best.kind !== 'reachable') return all
  return all.map((peer) =>
    peer.kind === 'reachable' && peer.timeline === best.timeline && peer.lsn >= best.lsn
      ? { ...peer, lsn: walEnd(Math.max(1, best.lsn - 1)) }
      : peer,
  )
}

/** Names the objection in the terms of the journal. If a rule has no such term, its own reason is passed on. */
function refusal(cluster: ClusterFacts, peer: PeerStatus, { objection, considered }: Verdict): Prospect {
  const as = (verdict: MemberVerdict): Prospect => ({ member: peer.name, verdict })
  const rule = objection?.rule
  if (rule === synchronousStandby.name) return as('not-synchronous')
  if (rule === knownPosition.name) return as('unreachable')
  if (peer.kind === 'unreachable')
    return as(OWN_RULES.some(({ name }) => name === rule) ? 'not-allowed' : 'unreachable')
  const own = inability(peer) ?? dataObjection({ ...cluster, position: positionOf(peer) })
  const onOldTimeline = { ...as('old-timeline'), detail: { timeline: peer.timeline } }
  // The member lacks more than the positions show, because its WAL past the fork does not count.
  if (own?.rule === 'too-far-behind' && own.lostBytes > own.neededLsn - peer.lsn) return onOldTimeline
  if (own) return consideredAs(peer, own)
  const rival = considered.find(({ verdict }) => verdict === 'primary' || verdict === 'ahead')
  if (rule !== bestCopy.name || rival?.verdict === 'primary')
    return { ...as('passed-over'), because: objection?.because ?? '' }
  if (rival?.detail && rival.detail.timeline !== peer.timeline) return onOldTimeline
  if (rival?.detail) return { ...as('behind'), detail: rival.detail }
  return as(considered.some(({ verdict }) => verdict.startsWith('equal-')) ? 'equal' : 'too-few-votes')
}
