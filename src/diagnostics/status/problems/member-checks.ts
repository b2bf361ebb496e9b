import { isOutdated } from '../../../cluster/agent-kind.ts'
import { lastLeaderOf } from '../../../cluster/keys/last-leader.ts'
import { mayBePromoted } from '../../../cluster/keys/member.ts'
import { isVoter } from '../../../cluster/keys/sync-state.ts'
import { isNofailover } from '../../../cluster/keys/tags.ts'
import { isSystemIdentifier, lockOwner, memberNamed } from '../../../cluster/keys/view.ts'
import { type Found, found } from '../../../cluster/problems/table.ts'
import { closesSite, type MemberProblem, needsAction } from '../../../cluster/reports/member-problem.ts'
import { parseReplicaUpgrades } from '../../../cluster/reports/replica-upgrade.ts'
import { syncMode } from '../../../cluster/settings/settings.ts'
import { sectionOf } from '../../../cluster/text/json.ts'
import { own } from '../../../cluster/text/schema.ts'
import {
  type AnsweringMember,
  answeringMembers,
  type ClusterFacts,
  hasNoData,
  hasProblem,
  hasRecentDcsContact,
  isMisaddressed,
  leaderOf,
  reportOf,
  type SeenMember,
} from '../facts.ts'
import { explainsMissingWal } from '../sites/other-site.ts'
import { toleratedInterruptionMs } from '../sites/other-site-watch.ts'
import { lostHostOf } from '../store/raft-group.ts'
import { verdictOf } from '../verdict.ts'
import { diskProblems } from './disks.ts'
import { divergedCommits } from './diverged-commits.ts'
import { hasGap, logicalSlotProblems } from './logical-slots.ts'
import { stoppedLastLeader } from './pause.ts'
import { pendingRestart } from './pending-restart.ts'
import { commonProblems, foreignDataProblem, SHARED_PROBLEMS } from './shared-problems.ts'
import { hasStall, stallProblems } from './stalls.ts'

/** A member with another cluster's data, or one that does not answer, gets only that problem. "Not ready" is reported only if no check finds more. */
export function problemsOfMember(member: SeenMember, facts: ClusterFacts): readonly Found[] {
  const foreign = foreignDataProblem(facts, member)
  if (foreign) return [foreign]
  const { name, report } = member
  if (report === null) return [silence(member, facts)]
  const faults = CHECKS.flatMap((check) => check({ ...member, report }, facts) || [])
  const data = memberNamed(facts.view, name)?.data
  const isNote = (one: MemberProblem): boolean =>
    !needsAction(one) && !(one.code === 'backend_crashed' && hasStall(report, 'crash_loop'))
  return [
    ...(faults.length > 0 ? faults : notReady({ ...member, report }, facts)),
    ...(data && isOutdated(data) ? [found('release_outdated', null)] : []),
    ...report.problems.filter(isNote),
    ...recentUpgrade({ ...member, report }, facts),
  ]
}

const UPGRADE_SHOWN_MS = 86_400_000

function recentUpgrade({ name, report }: AnsweringMember, { view }: ClusterFacts): readonly Found[] {
  const { phase, replicas } = sectionOf(view.config?.document ?? {}, 'upgrade_in_place')
  if (phase !== 'upgraded' && phase !== 'finished') return []
  const upgrade = own(parseReplicaUpgrades(replicas), name)
  const isRecent = upgrade && report.wallMs !== null && report.wallMs - upgrade.at < UPGRADE_SHOWN_MS
  return isRecent ? [found('replica_upgraded', upgrade)] : []
}

type Check = (member: AnsweringMember, facts: ClusterFacts) => Found | readonly Found[] | null | false

const CHECKS: readonly Check[] = [
  stallProblems,
  reportedProblems,
  notRunning,
  strictModeWithoutStandby,
  ({ report }) => report.isAgentStopping && found('agent_stopping', null),
  ({ report }) => report.state === 'unknown' && found('no_answer', null),
  ({ report }) => report.isSuspended && found('suspended', null),
  withoutDcs,
  notStreaming,
  standbyClusterWithoutWal,
  tooFarBehind,
  divergedCommits,
  ({ report }) => report.replayPaused && found('replay_paused', null),
  slotProblems,
  logicalSlotProblems,
  notWarmed,
  ({ report }) => diskProblems(report),
  ({ report }) => report.watchdogFailed && found('watchdog_failed', null),
  pendingRestart,
  clockSkew,
]

function silence(member: SeenMember, facts: ClusterFacts): Found {
  const { name, silentForMs, silentBecause: error, maySilenceBeLonger: mayBeLonger = false } = member
  const silent = { name, forMs: facts.at === 0 ? null : silentForMs, mayBeLonger, error }
  if (isMisaddressed(facts, member)) return found('wrong_address', silent)
  const lastReport =
    memberNamed(facts.view, name)?.data.problems.find(({ code }) => code === 'cannot_start')?.text ?? null
  const isHostAlive = showsLife(facts, name)
  // For up to twice `ttl`, a member key does not prove that its agent runs, because a new leader of the DCS restarts the leases. In Kubernetes it
  // never does, because the key has no lease there.
  const renewsKey = !facts.isOnKubernetes && (silentForMs ?? 0) > 2 * facts.settings.ttlMs
  if (lastReport === null && isHostAlive && renewsKey) return found('rest_unreachable', silent)
  return found('member_silent', { ...silent, lastReport, isHostAlive, lost: lostHostOf(facts, member) })
}

/** Whether the member has a key, and its PostgreSQL answers or is connected to another member. */
function showsLife(facts: ClusterFacts, name: string): boolean {
  if (!hasRecentDcsContact(facts) || !memberNamed(facts.view, name)) return false
  if (name === lockOwner(facts.view) && facts.silentLeaderRole === 'primary') return true
  return answeringMembers(facts).some(({ report }) => report.standbys.some((one) => one.name === name))
}

/** The problems that the member's agent reports itself, except those that are listed once for the whole cluster or by another check. */
function reportedProblems({ report }: AnsweringMember, facts: ClusterFacts): readonly Found[] {
  const common = new Set([...SHARED_PROBLEMS, ...commonProblems(facts).map(({ code }) => code)])
  // WAL that a slot or the archiver retains is reported with the disk that it fills.
  const isShownWithDisk = report.disks.some(({ retained }) => retained)
  return report.problems
    .filter((one) => !common.has(one.code) && needsAction(one))
    .filter(({ code }) => code !== 'wal_retained' || !isShownWithDisk)
    .filter(({ code }) => code !== 'cannot_reach_leader' || !isLeaderOutOfReach(facts))
}

/** A member that waits for the bootstrap, or whose site is closed, reports that as a problem of its own. */
function isKeptDown({ report }: AnsweringMember): boolean {
  return report.problems.some(({ code }) => code === 'bootstrap_waits' || closesSite({ code }))
}

/** A member that starts, stops or is being copied is not broken, and not healthy yet. */
function notReady(member: AnsweringMember, { view }: ClusterFacts): readonly Found[] {
  const { state, action } = member.report
  if (state === 'running' || isKeptDown(member)) return []
  const doing = action ?? (hasNoData(member) ? 'it has no data yet' : state)
  const lacksSource = hasNoData(member) && lockOwner(view) === null && isSystemIdentifier(view.initialize)
  return [found('not_ready', { doing, lacksSource })]
}

const FAILED_STATES = ['start failed', 'restart failed', 'stop failed', 'initdb failed']

function notRunning(member: AnsweringMember, facts: ClusterFacts): Found | null {
  const { name, report } = member
  const { state, action, role, problems } = report
  const { paused } = facts.settings
  // The agent is not working on the server: no long action runs, and no copy is about to begin for a member without data.
  const isIdle = action === null && (role !== 'uninitialized' || paused)
  const isDown = FAILED_STATES.includes(state) || (['stopped', 'crashed'].includes(state) && isIdle)
  if (!isDown || isKeptDown(member)) return null
  if (name === stoppedLastLeader(facts)) return found('last_leader_stopped', { name, state })
  const isRestored = problems.some(({ code }) => code === 'manual_recovery')
  const isPlainStandby = role === 'replica' && !isRestored && name !== lastLeaderOf(facts.view)
  return found('not_running', {
    name,
    state,
    pause: paused ? (isPlainStandby ? 'safe to start' : 'unsafe to start') : null,
  })
}

function strictModeWithoutStandby({ name, report }: AnsweringMember, facts: ClusterFacts): Found | null {
  if (leaderOf(facts)?.name !== name || report.hasSyncStandby || !facts.settings.synchronousModeStrict) return null
  return verdictOf(facts).code === 'commits-wait' ? found('no_standby', null) : null
}

/** A reporting member that cannot write its own Raft log finds the DCS down, even if the rest of the cluster is fine. */
export function hasReporterDiskFault(facts: ClusterFacts): boolean {
  const report = reportOf(facts, facts.reporter)
  if (!report) return false
  return hasStall(report, 'disk_stalled') || hasProblem(report, 'raft_storage')
}

/** If the reporting member does not reach the DCS either, one problem says so for the whole cluster instead. */
function withoutDcs({ name, report }: AnsweringMember, facts: ClusterFacts): Found | null {
  const forMs = report.storeHeardMsAgo
  if (forMs === null || hasRecentDcsContact(facts, name)) return null
  if (!hasRecentDcsContact(facts) && !hasReporterDiskFault(facts)) return null
  return found('no_dcs', { forMs, isDiskStalled: hasStall(report, 'disk_stalled'), isRaft: Boolean(facts.raftGroup) })
}

/** That explains why replicas do not stream. Their own reports then mislead: they advise reinitializing, which would destroy good data. */
function isLeaderOutOfReach({ members, view }: ClusterFacts): boolean {
  const owner = members.find(({ name }) => name === lockOwner(view))
  if (!owner) return false
  return owner.report === null || hasStall(owner.report, 'unreachable', 'not_responding', 'disk_stalled')
}

function notStreaming({ name, report }: AnsweringMember, facts: ClusterFacts): Found | null {
  const leader = leaderOf(facts)
  const isStandbyWithoutStream = report.inRecovery === true && report.state === 'running' && !report.isStreaming
  if (!isStandbyWithoutStream || leader === null || leader.name === name) return null
  if (report.replayDelayed) return found('replay_delayed', null)
  // If the leader is down, unreachable or stalled badly enough for a failover, the problem is reported for the leader and not for this replica.
  if (leader.report.state !== 'running' || leader.report.progress.failover || isLeaderOutOfReach(facts)) return null
  return found('no_stream', { log: report.streamError })
}

/** Reports a standby leader that gets no WAL from the primary cluster, whether by streaming or from the archive. */
function standbyClusterWithoutWal({ name, report }: AnsweringMember, facts: ClusterFacts): Found | null {
  const { standbyCluster: remote, clusterSwap } = facts.settings
  if (!remote || lockOwner(facts.view) !== name || report.state !== 'running' || report.inRecovery !== true) return null
  if (report.isStreaming || report.replayDelayed || explainsMissingWal(facts)) return null
  const forMs = report.withoutWalMs
  const source = remote.host ?? (remote.port === null ? null : `port ${remote.port}`)
  // If the agent does not say for how long it has had no WAL, a missing stream is reported at once, except during a swap of sites.
  const isLasting =
    forMs === null ? clusterSwap === null && source !== null : forMs >= toleratedInterruptionMs(clusterSwap !== null)
  return isLasting ? found('source_silent', { source, forMs, log: report.streamError }) : null
}

function tooFarBehind({ name, report }: AnsweringMember, facts: ClusterFacts): Found | null {
  const leader = leaderOf(facts)
  // A member whose position is unknown does not count as behind.
  const bytes = (leader?.report.lsn ?? 0) - (report.lsn ?? Number.POSITIVE_INFINITY)
  const { settings, view } = facts
  if (leader === null || leader.name === name || bytes <= settings.maximumLagOnFailover) return null
  if (isNofailover(memberNamed(view, name)?.data.tags ?? {}) || settings.standbyCluster) return null
  const isFit = facts.candidates.some(({ member, verdict }) => member === name && verdict === 'fit')
  // Commits wait for a synchronous standby (a voter), so by default the election does not count the WAL that it has not confirmed.
  if (isFit && syncMode(settings) !== 'off' && isVoter(view.sync, name) && !settings.checkUnconfirmedLag) return null
  return found('lagging', { bytes })
}

const INACTIVE_SLOT_WARNING_BYTES = 10 ** 10

function slotProblems({ report }: AnsweringMember, facts: ClusterFacts): readonly Found[] {
  return report.slots.flatMap(({ name: slot, isActive, heldBytes, walStatus }) => {
    if (hasGap(facts, slot)) return []
    if (walStatus === 'lost') return found('slot_lost', { slot })
    const bytes = heldBytes ?? 0
    return isActive || bytes < INACTIVE_SLOT_WARNING_BYTES ? [] : found('slot_inactive', { slot, bytes })
  })
}

function notWarmed({ name, report }: AnsweringMember, { settings, view }: ClusterFacts): Found | null {
  const member = memberNamed(view, name)
  if (!settings.warmsStandbys || !member || !mayBePromoted(member) || !report.isStreaming) return null
  const obstacle = report.warmth
    ? report.warmth.obstacle
    : 'it runs Patroni or an older Matriarch, or has not read warm_standbys yet'
  return obstacle === null ? null : found('cache_cold', { obstacle })
}

/** A smaller difference between clocks is not reported, because an answer may have taken up to two seconds to arrive. */
const APART_MS = 4_000

/** A clock is called wrong only if most clocks agree on another time. The clock of the reporting member counts no more than any other. */
function clockSkew({ report: { wallMs } }: AnsweringMember, facts: ClusterFacts): Found | null {
  const clocks = answeringMembers(facts).flatMap(({ name, report }) =>
    report.wallMs === null ? [] : [{ name, ms: report.wallMs }],
  )
  const common = clocks.find(
    ({ ms }) => 2 * clocks.filter((one) => Math.abs(one.ms - ms) < APART_MS).length > clocks.length,
  )
  const other = common ?? clocks[0]
  if (wallMs === null || !other || Math.abs(wallMs - other.ms) < APART_MS) return null
  return found('clock_skew', { aheadMs: wallMs - other.ms, other: common ? null : other.name })
}
