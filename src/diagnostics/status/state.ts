/**
 * Builds the state of the whole cluster that `matriarchctl status` and the dashboard show: whether it takes writes, its problems, what the loss of
 * each host would do, and a row for each member.
 */
import { pendingRequest } from '../../cluster/keys/failover-request.ts'
import { lastLeaderOf } from '../../cluster/keys/last-leader.ts'
import { lockOwner, memberNamed } from '../../cluster/keys/view.ts'
import { memberAddress, rowRole } from '../../cluster/reports/member-rows.ts'
import type { Problem } from '../../cluster/reports/problem.ts'
import type { RunningWork } from '../../cluster/reports/work-progress.ts'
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
import type { Forecast } from './forecast/forecast.ts'
import { forecastsOf, leaderLossText } from './forecast/leader-loss.ts'
import { type RehearsalState, rehearsalOf } from './forecast/rehearsal.ts'
import { type Takeover, takeoverOf } from './forecast/takeover.ts'
import { stoppedLastLeader } from './problems/pause.ts'
import { problemsOf, withVerdict } from './problems/problems.ts'
import { stallWords } from './problems/stalls.ts'
import type { DatabaseState } from './reading/database.ts'
import type { DiskReport, MemberReport, SlotReport } from './reading/report.ts'
import { otherSiteOf } from './sites/other-site.ts'
import type { OtherSiteState } from './sites/other-site-report.ts'
import { type Witness, witnessesOf } from './store/raft-group.ts'
import { verdictOf } from './verdict.ts'
import { type Verdict } from './verdict-codes.ts'

/** A member as the dashboard and `matriarchctl` show it. Positions and sizes are in bytes. */
export interface MemberState {
  readonly name: string
  readonly apiUrl: string | null
  /** `host:port` of its PostgreSQL. */
  readonly address: string | null
  readonly version: string | null
  /** The agent serves the dashboard. */
  readonly hasPage: boolean
  readonly isLeader: boolean
  readonly role: string
  /** No member leads, and this one, which is absent or stopped, was the last to. */
  readonly ledLast?: true
  readonly state: string
  /** For how long its agent has not answered. It is `null` if the agent answers, or the time is unknown. */
  readonly silentForMs: number | null
  readonly answers: boolean
  readonly timeline: number | null
  readonly lsn: number | null
  /** The lag behind the leader. It is `null` for the leader, for a diverged member, or if it is unknown. */
  readonly receivedBehind: number | null
  readonly replayedBehind: number | null
  /** It has WAL that is not in the leader's history. */
  readonly hasDiverged?: true
  readonly isStreaming: boolean
  /** The member or the address from which it gets WAL. */
  readonly upstream: string | null
  /** `sync`, `quorum`, `potential` or `async`, as its upstream reports it; `null`: it reports none. */
  readonly syncState: string | null
  /** A phrase for each stall, such as `disk stalled for 12 s`. */
  readonly stalls: readonly string[]
  /** Long operations in progress, such as a backup or a copy. */
  readonly work: readonly RunningWork[]
  /** The rest of its lease on the leader lock. */
  readonly leaseLeftMs: number | null
  /** Whether this member could take over. It is `null` for the leader. */
  readonly takeover: Takeover | null
  /** The share of the primary's hot blocks that this standby has read into its cache, or `null` if it is no warm standby or the share is unknown. */
  readonly warmRatio: number | null
  readonly slots: readonly SlotReport[]
  readonly disks: readonly DiskReport[]
  readonly pendingRestart: readonly string[]
  readonly scheduledRestart: string | null
}

/** The answer to `GET /dashboard/state`, with everything that the dashboard's first screen shows. */
export interface ClusterState {
  /** When the state was collected, in milliseconds since 1970. */
  readonly at: number
  /** The member that has collected this state. */
  readonly teller: string
  readonly scope: string
  /** Whether the cluster takes writes. */
  readonly verdict: Verdict
  readonly problems: readonly Problem[]
  readonly ifLeaderIsLost: string | null
  /** The timeout, the voters and the heartbeat statistics, while fast failover is armed. */
  readonly fastFailover?: string
  /** What would happen if a host were lost, for each member and witness that is up. */
  readonly forecasts: readonly Forecast[]
  /** The result of the members' test logins to each possible leader. It is absent if there is no leader or no other running member. */
  readonly rehearsal?: RehearsalState
  /** The loss of the leader would stop writes, and `expect_redundancy: false` has not accepted that. */
  readonly lacksFailover?: true
  readonly members: readonly MemberState[]
  /** The voters of the built-in Raft that are no members. */
  readonly witnesses: readonly Witness[]
  /** Only a cluster with `partner_site` has this. */
  readonly otherSite?: OtherSiteState
  readonly lockOwner: string | null
  /** The time since the collecting member last read the DCS. */
  readonly storeHeardMsAgo: number
  readonly settings: {
    readonly ttlMs: number
    readonly paused: boolean
    readonly sync: string
    readonly strict: boolean
    readonly failsafe: boolean
    readonly maximumLag: number
  }
  /** The `sync` key, which says which members have every acknowledged commit. */
  readonly sync: { readonly leader: string; readonly voters: readonly string[]; readonly quorum: number } | null
  /** A scheduled switchover. */
  readonly planned: { readonly at: string; readonly from: string | null; readonly to: string | null } | null
  /** A line for each interval and gap of the recovery window. It is empty without backups, or until a leader has checked them. */
  readonly recoveryWindow: readonly string[]
  /** `backups` and `routers` come from the leader. They are `null` if there is no leader or it does not report them. */
  readonly backups: MemberReport['backups']
  readonly routers: MemberReport['routers']
  /** It is absent if no leader reports its PostgreSQL version. */
  readonly database?: DatabaseState
}

/** Derives all that `status` and the dashboard show from the facts that one member has collected. */
export function clusterStateOf(facts: ClusterFacts): ClusterState {
  const { at, teller, scope, view, settings, storeHeardMsAgo } = facts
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
    teller,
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
  // `silentOwner` is `unknown` if neither the lock holder's agent nor its PostgreSQL answers. A WAL receiver calls itself streaming until
  // wal_receiver_timeout, even if the host of its sender has lost power.
  const isSenderLost = facts.silentOwner === 'unknown' && upstream === lockOwner(facts.view)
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
