/**
 * Builds the state of the whole cluster that `matriarchctl status` and the dashboard show: whether it takes writes, its problems, what the loss of
 * each host would do, and a row for each member.
 */

import { pendingRequest } from '../../cluster/keys/failover-request.ts'
import { lastLeaderOf } from '../../cluster/keys/last-leader.ts'
import { lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { stallWords } from '../../cluster/problems/concluded/stalls.ts'
import { memberAddress, rowRole } from '../../cluster/reports/member-rows.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { windowLines } from '../../cluster/wal/recovery-window.ts'
import {
  type AnsweringMember,
  type ClusterFacts,
  followsHistory,
  hasDiverged,
  leaderOf,
  leads,
  type SeenMember,
} from './facts.ts'
import { fastFailoverStatistics } from './forecast/fast-failover.ts'
import { forecastsOf, leaderLossText } from './forecast/leader-loss.ts'
import { rehearsalOf } from './forecast/rehearsal.ts'
import { takeoverOf } from './forecast/takeover.ts'
import { stoppedLastLeader } from './problems/pause.ts'
import { problemsOf, withVerdict } from './problems/problems.ts'
import type { ClusterState, MemberState } from './reading/read-state.ts'
import { otherSiteOf } from './sites/other-site.ts'
import { witnessesOf } from './store/raft-group.ts'
import { verdictOf } from './verdict.ts'

export type { ClusterState, MemberState }

/** Derives all that `status` and the dashboard show from the facts that one member has collected. */
export function clusterStateOf(facts: ClusterFacts): ClusterState {
  const { at, reporter, scope, view, settings, storeHeardMsAgo } = facts
  const request = pendingRequest(view.failover)
  const { leader, voters, quorum } = view.sync
  const verdict = verdictOf(facts)
  const window = leaderOf(facts)?.report.recoveryWindow
  const database = leaderOf(facts)?.report.database
  const forecasts = forecastsOf(facts)
  const fastFailover = fastFailoverStatistics(facts)
  const otherSite = otherSiteOf(facts)
  const rehearsal = rehearsalOf(facts)
  const leaderLossStopsWrites = forecasts.some(
    ({ host, writes }) => host === leaderOf(facts)?.name && writes === 'stop',
  )
  return {
    at,
    teller: reporter,
    scope,
    verdict,
    // If clients are not served and no problem explains that, the verdict itself is listed as one.
    problems: withVerdict(problemsOf(facts), verdict),
    ifLeaderIsLost: leaderLossText(facts),
    ...(fastFailover && { fastFailover }),
    forecasts,
    ...(rehearsal && { rehearsal }),
    ...(leaderLossStopsWrites &&
      !settings.standbyCluster &&
      settings.expectsRedundancy !== false && { lacksFailover: true }),
    members: facts.members.map((member) => memberState(facts, member)),
    witnesses: witnessesOf(facts),
    ...(otherSite && { otherSite }),
    lockOwner: leaderOf(facts)?.name ?? lockOwner(view),
    storeHeardMsAgo: Math.round(storeHeardMsAgo),
    settings: {
      ttlMs: settings.ttlMs,
      paused: settings.paused,
      sync: syncMode(settings),
      strict: settings.synchronousModeStrict,
      failsafe: settings.failsafeMode,
      maximumLag: settings.maximumLagOnFailover,
    },
    sync: syncMode(settings) === 'off' || leader === null ? null : { leader, voters, quorum },
    planned:
      request?.scheduledAt == null ? null : { at: request.scheduledAt, from: request.leader, to: request.candidate },
    recoveryWindow: window ? windowLines(window) : [],
    backups: leaderOf(facts)?.report.backups ?? null,
    routers: leaderOf(facts)?.report.routers ?? null,
    ...(database?.version && { database }),
  }
}

function memberState(facts: ClusterFacts, seen: SeenMember): MemberState {
  const { name, report, silentForMs } = seen
  const member = memberNamed(facts.view, name)
  const { host, port } = member ? memberAddress(member) : { host: null, port: null }
  const isLeader = report !== null && leads(facts, seen as AnsweringMember)
  const leader = leaderOf(facts)
  // LSNs can be compared only if the member's WAL is part of the leader's history.
  const hasKnownLag = !isLeader && report && leader && followsHistory(facts, report, leader.report)
  const behind = (lsn: number | null | undefined): number | null =>
    !hasKnownLag || leader.report.lsn == null || lsn == null ? null : Math.max(0, leader.report.lsn - lsn)
  const candidate = facts.candidates.find((one) => one.member === name)
  const upstream = report?.upstream == null ? null : memberAt(facts, report.upstream)
  // The sync state comes from `pg_stat_replication` of the member's upstream, which is taken to be the leader if no other member is.
  const sender = facts.members.find((one) => one.name === upstream) ?? leader
  // A WAL receiver calls itself streaming until wal_receiver_timeout, even if the host of its sender has lost power.
  const isSenderLost = facts.silentLeaderRole === 'unknown' && upstream === lockOwner(facts.view)
  return {
    name,
    apiUrl: seen.apiUrl,
    address: host === null ? null : `${host}:${port}`,
    version: report?.version ?? member?.data.agentVersion ?? null,
    hasPage: report?.hasPage ?? false,
    isLeader,
    role: displayedRole(facts, seen, isLeader),
    ...(hasLedLast(facts, seen) && { ledLast: true }),
    state:
      report === null
        ? 'silent'
        : (report.action ?? (report.isStreaming && !isSenderLost ? 'streaming' : report.state)),
    answers: report !== null,
    silentForMs: report === null ? silentForMs : null,
    timeline: report?.timeline ?? null,
    lsn: report?.lsn ?? null,
    receivedBehind: behind(report?.lsn),
    replayedBehind: behind(report?.replayedLsn),
    ...(!isLeader && report && hasDiverged(facts, report) && { hasDiverged: true }),
    isStreaming: report?.isStreaming ?? false,
    upstream,
    syncState: sender?.report?.standbys.find((one) => one.name === name)?.syncState ?? null,
    stalls: report?.progress.stalls.filter(({ cause }) => cause !== 'probe_unavailable').map(stallWords) ?? [],
    work: report?.work ?? [],
    leaseLeftMs: report?.leaseLeftMs ?? null,
    takeover: isLeader || !candidate ? null : takeoverOf(facts, candidate),
    warmRatio: report?.warmth?.ratio ?? null,
    slots: report?.slots ?? [],
    disks: report?.disks ?? [],
    pendingRestart: report?.pendingRestart ?? [],
    scheduledRestart: report?.scheduledRestart ?? null,
  }
}

/** Whether no member leads, and this one was the last leader and is now silent or stopped. */
function hasLedLast(facts: ClusterFacts, { name, report }: SeenMember): boolean {
  const hasNoLeader = leaderOf(facts) === null && lockOwner(facts.view) === null
  return hasNoLeader && name === (report === null ? lastLeaderOf(facts.view) : stoppedLastLeader(facts))
}

/** A member's own report takes precedence over the last view of the DCS. */
function displayedRole(facts: ClusterFacts, { name, report }: SeenMember, isLeader: boolean): string {
  if (isLeader) return facts.settings.standbyCluster ? 'standby leader' : 'leader'
  const role = rowRole(name, facts.view, facts.settings)
  const isDemoted = report?.holdsLock === false && report.inRecovery === true
  // The view still shows this member as the leader, but it has been demoted or another member leads.
  const isFormerLeader = (role === 'leader' || role === 'standby_leader') && (isDemoted || leaderOf(facts) !== null)
  return isFormerLeader ? 'replica' : role.replace('_', ' ')
}

/** Returns the name of the member whose PostgreSQL has this address, or the address itself if no member has it. */
function memberAt({ view }: ClusterFacts, address: string): string {
  const found = view.members.find((member) => {
    const { host, port } = memberAddress(member)
    return `${host}:${port}` === address
  })
  return found?.name ?? address
}
