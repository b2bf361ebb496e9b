/** Gathers what the remedies in the table of problems need to know of the cluster. */
import { agentKind } from '../../../cluster/agent-kind.ts'
import { sharedEnd } from '../../../cluster/keys/last-leader.ts'
import { memberNamed } from '../../../cluster/keys/view.ts'
import type { Circumstances } from '../../../cluster/problems/kind.ts'
import { commitLoss } from '../../../cluster/problems/remedies.ts'
import { needsAction } from '../../../cluster/reports/member-problem.ts'
import type { Loss } from '../../../cluster/reports/problem.ts'
import { sectionOf } from '../../../cluster/text/json.ts'
import { parseBool } from '../../../cluster/text/values.ts'
import {
  type AnsweringMember,
  answeringMembers,
  type ClusterFacts,
  hasNoData,
  hasRecentDcsContact,
  isPrimary,
  leaderOf,
  reportOf,
} from '../facts.ts'

export function circumstancesOf(facts: ClusterFacts, member: string | null): Circumstances {
  const { scope, view, settings, members } = facts
  const parameters = sectionOf(sectionOf(view.config?.document ?? {}, 'postgresql'), 'parameters')
  return {
    scope,
    member,
    isOnKubernetes: facts.isOnKubernetes ?? false,
    hasFastFailover: settings.peerLeaseMs !== null,
    memberCount: members.length,
    isConfiguredReadOnly: parseBool(parameters['default_transaction_read_only'] ?? false) === true,
    awaitedStandbys: answeringMembers(facts).flatMap((one) => (isBecomingStandby(facts, one) ? [one.name] : [])),
    isNewSmallCluster: isNewSmallCluster(facts),
    hasSourceForCopy: hasSourceForCopy(facts, member),
    divergedLoss: divergedLoss(facts, member),
    disks: reportOf(facts, member)?.disks ?? [],
    systemdUnitOf: (name) => systemdUnitOf(facts, name),
    logFileOf: (name) => reportOf(facts, name)?.serverLog ?? null,
  }
}

/** A member whose key has expired is assumed to run Patroni only if all others do. */
function systemdUnitOf({ view }: ClusterFacts, member: string): string {
  const key = memberNamed(view, member)
  const keys = key ? [key] : view.members
  return keys.length > 0 && keys.every(({ data }) => agentKind(data) === 'patroni') ? 'patroni' : 'matriarch'
}

function isBecomingStandby(facts: ClusterFacts, member: AnsweringMember): boolean {
  const leader = leaderOf(facts)?.name
  const { state, problems, progress, isAgentStopping } = member.report
  if (leader === undefined || leader === member.name) return false
  if (isAgentStopping || progress.stalls.length > 0 || problems.some(needsAction)) return false
  if (state === 'creating replica' || state === 'starting') return true
  if (facts.settings.paused) return false
  // The leader makes a new standby synchronous a cycle or two after its start.
  const isNew = state === 'running' && isNewSmallCluster(facts) && facts.standbysOf(leader, null).includes(member.name)
  return isNew || hasNoData(member)
}

/** A cluster on its first timeline that has written less WAL than this is copied quickly. */
const NEW_CLUSTER_BYTES = 2 ** 28

function isNewSmallCluster(facts: ClusterFacts): boolean {
  const report = leaderOf(facts)?.report
  const isSmall = report?.timeline === 1 && (report.lsn ?? NEW_CLUSTER_BYTES) < NEW_CLUSTER_BYTES
  return isSmall && facts.view.sync.voters.length === 0
}

function hasSourceForCopy(facts: ClusterFacts, member: string | null): boolean {
  const leader = leaderOf(facts)
  if (!leader || leader.name === member || !hasRecentDcsContact(facts)) return false
  return facts.settings.standbyCluster ? leader.report.state === 'running' : isPrimary(leader)
}

/** A standby that has not replayed all of its WAL has more than it reports, so the size is an upper bound only if it has found where its WAL ends. */
function divergedLoss(facts: ClusterFacts, member: string | null): Loss {
  const report = reportOf(facts, member)
  const lsn = report?.walEnd ?? report?.lsn ?? null
  const bytes = (lsn ?? 0) - (sharedEnd(facts.view, { lsn, timeline: report?.timeline ?? null }) ?? 0)
  return commitLoss(`that only ${member} has`, bytes, report?.walEnd == null ? 'at_least' : 'at_most')
}
