/** Finds out why there is no primary and no member can take over, and which members could lead with what loss. */

import { pendingRequest } from '../../../cluster/keys/failover-request.ts'
import { lastLeaderOf, provenMissingBytes, sharedEnd } from '../../../cluster/keys/last-leader.ts'
import { isNofailover } from '../../../cluster/keys/tags.ts'
import { isSystemIdentifier, lockOwner, memberNamed } from '../../../cluster/keys/view.ts'
import { type Fallback } from '../../../cluster/problems/concluded/leadership.ts'
import { type Found, found } from '../../../cluster/problems/table.ts'
import type { ProblemCode } from '../../../cluster/reports/member-problem.ts'
import { lockObstacle } from '../../../ha/leadership/succession/hindrances.ts'
import {
  type AnsweringMember,
  answeringMembers,
  type ClusterFacts,
  hasNoData,
  hasRecentDcsContact,
  isMisaddressed,
  renamedLastLeader,
} from '../facts.ts'
import { candidateWords } from '../forecast/takeover.ts'
import { verdictOf } from '../verdict.ts'
import { sharedProblem } from './shared-problems.ts'

const CANNOT_START: readonly ProblemCode[] = ['cannot_start', 'data_unusable']

export function noPrimaryProblem(facts: ClusterFacts): Found | null {
  if (!needsPerson(facts)) return null
  const last = lastLeaderOf(facts.view)
  const member = facts.members.find(({ name }) => name === last)
  const fallback = fallbackOf(facts, last)
  const renamed = renamedLastLeader(facts)
  if (last !== null && renamed !== null) return found('last_leader_renamed', { last, name: renamed })
  // If another member answers at the REST address of the last leader, that leader may well be running.
  if (last !== null && !member?.report)
    return member && isMisaddressed(facts, member) ? null : found('last_leader_absent', { last, ...fallback })
  if (facts.members.every(hasNoData)) return found('data_missing', null)
  if (member && hasNoData(member)) return found('data_missing', { last: member.name, ...fallback })
  if (member?.report?.problems.some(({ code }) => CANNOT_START.includes(code)))
    return found('last_leader_down', { last: member.name, ...fallback })
  // A member that is still starting may yet become eligible.
  const isSettled = (one: AnsweringMember): boolean =>
    hasNoData(one) || (one.report.state === 'running' && one.report.action === null)
  if (facts.candidates.length === 0 || !answeringMembers(facts).every(isSettled)) return null
  const objections = facts.candidates.map((one) => `${one.member} ${candidateWords(facts, one)}`)
  return found('no_eligible_member', { last, objections, ...fallback })
}

/**
 * Whether the cluster has no primary and gets one only if a person acts. It is false in a pause, in a standby cluster, with a failing or outdated
 * DCS, and in a site whose partner site has or may have been promoted. Those cases are reported as problems of their own, and a failover helps in
 * none of them.
 */
function needsPerson(facts: ClusterFacts): boolean {
  const { view, settings, candidates } = facts
  if (settings.paused || settings.standbyCluster || sharedProblem(facts, 'site_replaced')) return false
  if (sharedProblem(facts, 'site_held')) return false
  if (!hasRecentDcsContact(facts) || lockOwner(view) !== null || !isSystemIdentifier(view.initialize)) return false
  // A failover is about to happen anyway if a request is pending that is not scheduled for later, or if a member is fit to take over.
  if (pendingRequest(view.failover)?.scheduledAt === null || candidates.some(({ verdict }) => verdict === 'fit'))
    return false
  // A failover would not help while something keeps a member from taking the lock at all, such as failing writes to the DCS.
  if (facts.members.some(({ name }) => lockObstacle(facts.members, name) !== null)) return false
  return verdictOf(facts).code === 'no-primary'
}

/** The running standby with the most of the cluster's WAL, among those that may be promoted. */
function bestStandby(facts: ClusterFacts): AnsweringMember | undefined {
  const { view } = facts
  const endOf = ({ report }: AnsweringMember): number => sharedEnd(view, report) ?? 0
  return answeringMembers(facts)
    .filter(({ report }) => report.state === 'running' && report.inRecovery === true && !report.watchdogFailed)
    .filter(({ name }) => !isNofailover(memberNamed(view, name)?.data.tags ?? {}))
    .sort((a, b) => endOf(b) - endOf(a))[0]
}

/**
 * How many bytes of the last leader's WAL a standby is certain to lack. This is known only once the standby has found where its WAL ends, because
 * until it has replayed all of its WAL after a start, it has more than it reports.
 */
function missingWalBytes({ view }: ClusterFacts, { report }: AnsweringMember): number {
  return provenMissingBytes(view, { lsn: report.walEnd, timeline: report.timeline })
}

function fallbackOf(facts: ClusterFacts, last: string | null): Fallback {
  const best = bestStandby(facts)
  // The sync key also names members whose member keys expired before the reporting member's agent started.
  const unlisted = facts.view.sync.voters.filter(
    (voter) => !facts.members.some(({ name }) => name.toLowerCase() === voter.toLowerCase()),
  )
  const unmeasured = [...facts.members, ...unlisted.map((name) => ({ name, report: null }))]
    .filter((one) => one.name !== last && (one.report?.lsn ?? null) === null && !hasNoData(one))
    .map(({ name, report }) => ({ name, answers: report !== null }))
  return { unmeasured, best: best ? { name: best.name, lackBytes: missingWalBytes(facts, best) } : null }
}
