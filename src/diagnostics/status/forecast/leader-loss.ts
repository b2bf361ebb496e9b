/**
 * Tells for `status` what would happen if one host of the running cluster were lost now: who would lead, whether writes would go on, and which
 * commits would be lost. Where the facts do not settle that, the outcome is "unknown".
 */

import { memberNamed } from '../../../cluster/keys/view.ts'
import { syncMode } from '../../../cluster/settings/settings.ts'
import { storeVoters } from '../../../cluster/store-servers.ts'
import { bytesText, namesText } from '../../../cluster/text/quantities.ts'
import {
  type Layout,
  obstacleText,
  outcomeOfHostLoss,
  standbysNeeded,
} from '../../../ha/leadership/succession/outcome.ts'
import {
  type AnsweringMember,
  answeringMembers,
  type ClusterFacts,
  followsHistory,
  hasDiverged,
  hasProblem,
  hasRecentDcsContact,
  leaderOf,
  reportOf,
  type SeenMember,
  successors,
} from '../facts.ts'
import { outdatedStandbyRisk } from '../problems/pending-restart.ts'
import { mayRealDataBeOutside } from '../problems/shared-problems.ts'
import { type Forecast } from '../reading/read-state.ts'
import { hostAt, raftVotersOf } from '../store/raft-group.ts'
import { dcsQuorumCaveat } from '../store/store-servers.ts'
import { verdictOf } from '../verdict.ts'
import { servesClients } from '../verdict-codes.ts'
import { synchronousLossRisk } from './commit-safety.ts'
import { failoverDelay } from './fast-failover.ts'
import { hostsOf } from './forecast.ts'
import { networkDelay } from './network-delay.ts'
import { lacksNamedStandby, ownNamesText } from './own-standby-names.ts'
import { cannotFollow, lockedOutText, whyCommitsMayNotResume } from './rehearsal.ts'
import { backlogText, brokenLinks, followsLate, lateStandbysText } from './slow-failover.ts'
import {
  isLeaderChanging,
  OLD_TIMELINE,
  reportsOldTimeline,
  whyKeysAreUnsettled,
  whyMemberIsUnsettled,
} from './unsettled.ts'

const PAUSED = 'the cluster is paused'

/**
 * Reduces the facts to what the outcome depends on: the servers, DCS voters, successors and standbys that are up. Returns `null` if no member
 * leads.
 */
export function layoutOf(facts: ClusterFacts): Layout | null {
  const leader = leaderOf(facts)
  if (leader === null) return null
  const answering = answeringMembers(facts)
  const streams = (name: string): boolean => reportOf(facts, name)?.isStreaming === true
  const isLate = (name: string): boolean => answering.some((one) => one.name === name && followsLate(one))
  const raftVoters = raftVotersOf(facts)
  const likelyWinners = winners(facts)
  return {
    settings: facts.settings,
    leader: leader.name,
    servers: answering.map(({ name }) => name),
    voters: raftVoters
      ? {
          present: raftVoters.present.map((one) => hostAt(facts, one)),
          total: raftVoters.present.length + raftVoters.absent.length,
        }
      : storeVoters(facts.storeServers, facts.view.members),
    // A successor that would lose the election now counts only if it streams, and so can catch up.
    successors: successors(facts).filter((name) => likelyWinners.includes(name) || streams(name)),
    // A standby counts only if it streams now. For a new primary it must also be able to follow that one without delay.
    standbysOf: (primary, lost) =>
      facts
        .standbysOf(primary, lost)
        .filter(
          (name) => streams(name) && (primary === leader.name || !(isLate(name) || cannotFollow(facts, name, primary))),
        ),
    lacksNamedStandby: (primary, lost) => lacksNamedStandby(facts, primary, lost),
  }
}

/** Returns the members that would win the election with the present WAL positions, because they yield to no other. The fastest takes the lock. */
function winners(facts: ClusterFacts): readonly string[] {
  return successors(facts).filter((name) => !facts.candidates.some(({ member, yields }) => member === name && yields))
}

/** Returns one forecast for each host. */
export function forecastsOf(facts: ClusterFacts): readonly Forecast[] {
  const [leader, layout] = [leaderOf(facts), layoutOf(facts)]
  if (leader && layout)
    return hostsOf(layout).map((host) => {
      const forecast = forecastOf(facts, layout, leader, host)
      return { ...forecast, provided: forecast.writes === 'continue' ? dcsQuorumCaveat(facts, layout) : null }
    })
  const because = 'no member is known to lead'
  return answeringMembers(facts).map(({ name }) => ({
    host: name,
    leaders: [],
    writes: 'unknown',
    because,
    lostBytes: null,
    provided: null,
  }))
}

function forecastOf(
  facts: ClusterFacts,
  layout: Layout,
  leader: AnsweringMember,
  host: string,
): Omit<Forecast, 'provided'> {
  const isLeader = host === leader.name
  if (isLeader && facts.settings.paused) return { host, leaders: [], writes: 'stop', because: PAUSED, lostBytes: null }
  const { leaders: possibleLeaders, writers, obstacle } = outcomeOfHostLoss(layout, host)
  // If the leader is lost, the forecast names only those possible leaders that would win with the present WAL positions.
  const leaders = isLeader ? winners(facts).filter((name) => possibleLeaders.includes(name)) : possibleLeaders
  const blocked = possibleLeaders.filter((name) => !writers.includes(name))
  const whyUnknown =
    whyForecastIsUnknown(facts, layout, leader, host) ??
    (obstacle !== null && writers.length > 0
      ? `writes stop if ${namesText(blocked, 'or')} wins the election: ${obstacleText(layout, obstacle)}`
      : null) ??
    (possibleLeaders.length > 0 && leaders.length === 0
      ? 'no member wins the election with the present WAL positions'
      : null)
  if (whyUnknown !== null) {
    const because =
      obstacle === 'no quorum' ? `${whyUnknown}; as it stands, ${obstacleText(layout, obstacle)}` : whyUnknown
    return { host, leaders, writes: 'unknown', because, lostBytes: null }
  }
  const lostBytes = isLeader ? (leaders.length === 0 ? null : lossOf(facts, leader, leaders).bytes) : 0
  return obstacle === null
    ? { host, leaders, writes: 'continue', because: null, lostBytes }
    : { host, leaders, writes: 'stop', because: obstacleText(layout, obstacle), lostBytes }
}

/** Returns why the forecast for the loss of this host may be wrong, or `null` if nothing casts doubt on it. */
function whyForecastIsUnknown(
  facts: ClusterFacts,
  layout: Layout,
  leader: AnsweringMember,
  lost: string,
): string | null {
  const { members, settings } = facts
  const raftVoters = raftVotersOf(facts)
  // A member that publishes no Raft address may be a voter or not.
  const isVoteUnknown = answeringMembers(facts).some(
    ({ name, raftAddress }) => name === lost && raftAddress === undefined,
  )
  if (mayRealDataBeOutside(facts)) return 'a host outside the cluster may hold the real data'
  if (raftVoters && raftVoters.present.length === raftVoters.needed && isVoteUnknown)
    return `the Raft group has no spare voter and ${lost} does not report whether it votes`
  const leaderStays = lost !== leader.name
  if (leaderStays && leader.report.holdsLock === null) return `${leader.name} runs Patroni or an older release`
  if (leaderStays && settings.paused) return `${PAUSED}, so no agent adapts to a loss`
  if (isQuorumSurelyLost(facts, layout, lost)) return null
  // A leader that needs neither a Raft majority nor a synchronous standby depends on no other member.
  const isSelfSufficient =
    leaderStays && !raftVoters && standbysNeeded(settings) === 0 && ownNamesText(facts, leader.name) === null
  const survivors = isSelfSufficient ? [leader] : members.filter(({ name }) => name !== lost)
  const doubts = survivors.flatMap((member) => {
    const doubt = whyMemberIsUnsettled(facts, member) ?? (leaderStays ? null : whyVerdictMayChange(facts, member.name))
    return doubt === null ? [] : [`${member.name} ${doubt}`]
  })
  return (
    // The doubts about single members count only if the reporting member has heard from the DCS lately.
    (hasRecentDcsContact(facts) ? doubts[0] : null) ??
    whyKeysAreUnsettled(facts, leader) ??
    // Broken connections between standbys matter only in a synchronous mode, because otherwise the new leader needs no other member.
    (leaderStays || syncMode(settings) === 'off'
      ? null
      : (brokenLinks(facts)[0] ??
        whyCommitsMayNotResume(facts, leader.name) ??
        outdatedStandbyRisk(facts, leader.name))) ??
    (!leaderStays || servesClients(verdictOf(facts)) ? null : `${leader.name} is not known to take writes now`)
  )
}

/**
 * Whether the loss of the host `lost` is certain to leave too few voters of the DCS, so that writes stop whatever else is unknown. It is not certain
 * while a silent agent still has a member key, because that agent may be cut off only from the reporting member. Nor is it certain in failsafe mode,
 * where the primary can keep running without their majority.
 */
function isQuorumSurelyLost(facts: ClusterFacts, layout: Layout, lost: string): boolean {
  const mayRun = ({ name, report }: SeenMember): boolean =>
    report === null && (memberNamed(facts.view, name)?.data ?? { state: 'stopped' }).state !== 'stopped'
  if (facts.settings.failsafeMode || !hasRecentDcsContact(facts) || facts.members.some(mayRun)) return false
  return outcomeOfHostLoss(layout, lost).obstacle === 'no quorum'
}

/** Returns why the election's verdict on a member that answers may not hold, as a phrase to follow its name. */
export function whyVerdictMayChange(facts: ClusterFacts, name: string): string | null {
  const candidate = facts.candidates.find(({ member }) => member === name)
  const report = reportOf(facts, name)
  // Two reasons for rejecting a candidate normally last only one cycle. After a start of its server, a standby has not yet found where its WAL ends.
  // After a change of leader, it still reports the old timeline.
  const isWalEndUnknown = candidate?.verdict === 'unreachable' && report?.state === 'running' && report.inRecovery
  if (isWalEndUnknown && !hasProblem(report, 'wal_incomplete')) return 'has not proven the end of its WAL yet'
  if (hasProblem(report, 'sync_not_enforced')) return 'would be promoted only when its checkpointer is free'
  if (candidate?.verdict === 'old-timeline' && report?.isStreaming) return OLD_TIMELINE
  if (candidate?.verdict === 'too-few-votes' && reportsOldTimeline(facts, name)) return OLD_TIMELINE
  return candidate?.unknown ?? null
}

/** Describes the loss of the leader. Returns `null` if no member leads or no replica could take over, because those are separate problems. */
export function leaderLossText(facts: ClusterFacts): string | null {
  const [leader, layout] = [leaderOf(facts), layoutOf(facts)]
  if (!leader || !layout || mayRealDataBeOutside(facts)) return null
  const { leaders, writes, because } = forecastOf(facts, layout, leader, leader.name)
  if (writes !== 'unknown' && layout.successors.length === 0) return null
  const start = `If ${leader.name} were lost now:`
  if (facts.settings.paused) return `${start} no automatic failover, because ${because}.`
  const names = namesText(leaders, 'or')
  // If the new leader would lack a synchronous standby, the text adds why: standbys cannot log in to it, or would follow it late.
  const lacksStandby = outcomeOfHostLoss(layout, leader.name).obstacle === 'no standby'
  const causes = lacksStandby ? [lockedOutText(facts, leader.name), lateStandbysText(facts, leader.name)] : []
  const causesText = causes.map((cause) => cause && ` ${cause}`).join('')
  if (writes === 'stop')
    return `${start} ${leaders.length === 0 ? 'no failover' : `${names} would be promoted, but commits would block`}, because ${because}.${causesText}`
  const condition = dcsQuorumCaveat(facts, layout)
  const takeover = (): string =>
    `${condition ? `provided that ${condition}, ` : ''}${names} takes over, ${failoverDelay(facts, networkDelay(facts, leader.name, leaders))}${backlogText(facts, leader.name, leaders)}; ${lossOf(facts, leader, leaders).text}`
  if (writes === 'continue') return `${start} ${takeover()}.`
  // During a change of leader no likely outcome is given, because the former leader may have commits beyond all reported WAL positions.
  const isCurrent = hasRecentDcsContact(facts) && !isLeaderChanging(facts, leader)
  const isLikely = isCurrent && leaders.length > 0 && outcomeOfHostLoss(layout, leader.name).obstacle === null
  return `${start} unknown, because ${because}.${isLikely ? ` Otherwise ${takeover()}.` : causesText}`
}

/** Estimates which commits a failover to one of `leaders` would lose. `bytes` is `null` if the amount is unknown. */
function lossOf(
  facts: ClusterFacts,
  leader: AnsweringMember,
  leaders: readonly string[],
): { readonly bytes: number | null; readonly text: string } {
  if (syncMode(facts.settings) !== 'off') {
    const risk = synchronousLossRisk(facts, leader, leaders)
    return risk === null ? { bytes: 0, text: 'no commit is lost' } : { bytes: null, text: risk }
  }
  const offHistory = answeringMembers(facts).find(
    ({ name, report }) => leaders.includes(name) && !followsHistory(facts, report, leader.report),
  )
  if (offHistory) {
    const text = hasDiverged(facts, offHistory.report)
      ? `all commits since ${offHistory.name} diverged from the leader are lost`
      : `it is unknown which commits ${offHistory.name} lacks`
    return { bytes: null, text }
  }
  const successorLsns = facts.candidates
    .filter(({ member }) => leaders.includes(member))
    .map(({ detail }) => detail?.lsn ?? 0)
  const least = Math.min(...successorLsns)
  if (leader.report.lsn === null || least === 0) return { bytes: null, text: 'commits of the last moments may be lost' }
  const bytes = Math.max(0, leader.report.lsn - least)
  if (bytes > 0) return { bytes, text: `up to ${bytesText(bytes)} of commits are lost` }
  return {
    bytes,
    text: 'it has all that is written now, but without synchronous_mode a failover can lose later commits',
  }
}
