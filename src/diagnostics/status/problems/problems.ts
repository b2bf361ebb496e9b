/* Runs the checks behind the list of problems in `matriarchctl status`. A check only finds a code and its facts; the table of problems words them. */

import { lastLeaderOf } from '../../../cluster/keys/last-leader.ts'
import { lockOwner } from '../../../cluster/keys/view.ts'
import { describe, type Found, found, unknownCircumstances } from '../../../cluster/problems/table.ts'
import { cancelRisk } from '../../../cluster/reports/commit-wait.ts'
import type { Problem } from '../../../cluster/reports/problem.ts'
import { syncMode } from '../../../cluster/settings/settings.ts'
import {
  answeringMembers,
  type ClusterFacts,
  followsItself,
  hasRecentDcsContact,
  isPrimary,
  leaderOf,
} from '../facts.ts'
import { fastFailoverNotArmed } from '../forecast/fast-failover.ts'
import { missingRedundancy, noSuccessorProblem, singleCopyProblem } from '../forecast/redundancy.ts'
import { missingSiteBackups, otherSiteProblem, unguardedSite } from '../sites/other-site.ts'
import { absentVoters, lostMajority, unjoinedHosts } from '../store/raft-group.ts'
import { primariesOf } from '../verdict.ts'
import { servesClients, type Verdict } from '../verdict-codes.ts'
import { groupByCause } from './causes.ts'
import { circumstancesOf } from './circumstances.ts'
import { defaultReplicationProblem } from './default-replication.ts'
import { hasReporterDiskFault, problemsOfMember } from './member-checks.ts'
import { noPrimaryProblem } from './no-primary.ts'
import { pauseProblem } from './pause.ts'
import { listedCommonProblems } from './shared-problems.ts'

/** Lists the cluster's problems, worst first, each cause with its consequences. */
export function problemsOf(facts: ClusterFacts): readonly Problem[] {
  const described = (member: string | null, all: readonly Found[]): readonly Problem[] =>
    all.map((one) => describe(one, circumstancesOf(facts, member)))
  const ofCluster = described(
    null,
    CLUSTER_CHECKS.flatMap((check) => check(facts) ?? []),
  )
  const ofMembers = facts.members.flatMap((member) => described(member.name, problemsOfMember(member, facts)))
  const listed = groupByCause(
    [...ofCluster, ...ofMembers, ...described(null, missingRedundancy(facts, ofMembers))],
    leaderOf(facts)?.name ?? lockOwner(facts.view),
  )
  const outage = splitBrain(facts) ?? noPrimaryProblem(facts)
  if (!outage) return listed
  // The error that keeps the last leader down stays first in the list, because repairing it restores a primary without losing commits.
  return listed.toSpliced(outage.code === 'last_leader_down' ? 1 : 0, 0, ...described(null, [outage]))
}

/** Adds the verdict as a problem if clients are not served and no check has found a cause, so that such a cluster never seems free of problems. */
export function withVerdict(problems: readonly Problem[], verdict: Verdict): readonly Problem[] {
  if (servesClients(verdict) || problems.some(({ severity }) => severity !== 'note')) return problems
  const facts = { sentence: verdict.sentence, isSplitBrain: verdict.code === 'two-primaries' }
  return [describe(found('bad_verdict', facts), unknownCircumstances('', null)), ...problems]
}

const CLUSTER_CHECKS: readonly ((facts: ClusterFacts) => Found | readonly Found[] | null)[] = [
  (facts) =>
    followsItself(facts) ? found('follows_itself', { source: facts.settings.standbyCluster?.host ?? '' }) : null,
  listedCommonProblems,
  fastFailoverNotArmed,
  otherSiteProblem,
  unguardedSite,
  missingSiteBackups,
  dcsSilentForReporter,
  absentVoters,
  unjoinedHosts,
  noSuccessorProblem,
  singleCopyProblem,
  defaultReplicationProblem,
  localCommits,
  cancelledCommits,
  pauseProblem,
]

/** A stray primary is a former one that still takes writes. It is a namesake if another server now runs under its name, as after a host was cloned. */
function splitBrain(facts: ClusterFacts): Found | null {
  const { primaries, leader } = primariesOf(facts)
  if (primaries.length < 2) return null
  const strays = facts.strayPrimaries ?? []
  if (strays.some(({ isNamesake }) => isNamesake)) return found('split_brain', { primaries, others: 'cloned host' })
  if (leader === null) return found('split_brain', { primaries, others: 'no holder' })
  const answering = answeringMembers(facts)
  const others = [...new Set([...answering.filter(isPrimary), ...strays].map(({ name }) => name))]
    .filter((name) => name !== leader)
    .map((name) => ({ name, stopsWithAgent: !facts.settings.paused && answering.some((one) => one.name === name) }))
  return found('split_brain', { primaries, others })
}

/** If the reporting member's own disk may be the cause, the problem is that member's. */
function dcsSilentForReporter(facts: ClusterFacts): Found | null {
  if (hasRecentDcsContact(facts) || hasReporterDiskFault(facts)) return null
  const { view, settings, members, reporter, storeHeardMsAgo: forMs } = facts
  // Any silent member may have led since the DCS was last read.
  const names = new Set([lockOwner(view) ?? lastLeaderOf(view) ?? [], members.map(({ name }) => name)].flat())
  const unheard = [...names].filter((name) => !members.some((one) => one.name === name && one.report !== null))
  const startFirst = syncMode(settings) === 'off' ? unheard : []
  const [isRaft, hasFailsafe] = [Boolean(facts.raftGroup), settings.failsafeMode]
  return lostMajority(facts) ?? found('dcs_silent', { teller: reporter, forMs, isRaft, hasFailsafe, startFirst })
}

function localCommits(facts: ClusterFacts): Found | null {
  const sources = leaderOf(facts)?.report.commitSettings?.localCommitSources ?? []
  return sources.length === 0 ? null : found('local_commits', { sources })
}

function cancelledCommits(facts: ClusterFacts): Found | null {
  const leader = leaderOf(facts)
  // A cluster of one member has no failover.
  if (!leader || !isPrimary(leader) || syncMode(facts.settings) === 'off' || facts.members.length < 2) return null
  const library = leader.report.commitSettings?.commitWait
  const risk = library ? cancelRisk(leader.name, library) : null
  return risk && found('cancelled_commits', risk)
}
