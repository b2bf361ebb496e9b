/** Pending restarts, and the risk that a pending change of PostgreSQL's minor version puts on a standby. */

import { isNostream } from '../../../cluster/keys/tags.ts'
import { memberNamed } from '../../../cluster/keys/view.ts'
import { needsRestart } from '../../../cluster/problems/known-errors.ts'
import { type Found, found } from '../../../cluster/problems/table.ts'
import { type AnsweringMember, answeringMembers, type ClusterFacts, hasProblem, successors } from '../facts.ts'

function awaitsMinorUpgrade({ report }: AnsweringMember): boolean {
  return report.pendingNames.includes('server_version')
}

/** Whether the restart is due to an update of libraries alone. */
function awaitsOnlyLibraries({ report }: AnsweringMember): boolean {
  return report.pendingNames.every((name) => name === 'libraries')
}

/** Whether this standby may be unable to stream again: a new WAL receiver loads the installed library, which may not fit the running server. */
function mayNotReconnect(member: AnsweringMember, { view }: ClusterFacts): boolean {
  const tags = memberNamed(view, member.name)?.data.tags ?? {}
  return awaitsMinorUpgrade(member) && member.report.inRecovery === true && !isNostream(tags)
}

export function pendingRestart(member: AnsweringMember, facts: ClusterFacts): Found | null {
  const { name, report } = member
  const { members, settings } = facts
  if (report.pendingRestart.length === 0) return null
  const isAtRisk = mayNotReconnect(member, facts)
  // A rolling restart refuses in a pause, and waits for a member that does not stream.
  const isRolling = awaitsOnlyLibraries(member)
    ? !settings.paused && members.length > 1
    : awaitsMinorUpgrade(member) && !(isAtRisk && (settings.paused || !report.isStreaming))
  const isOneOfSeveral =
    !awaitsMinorUpgrade(member) && members.filter((one) => one.report?.pendingRestart.length).length > 1
  return found('restart_pending', {
    name,
    changes: report.pendingRestart,
    mayNotReconnect: isAtRisk,
    hasFailed: report.problems.some(({ code, text }) => code === 'cannot_reach_leader' && needsRestart(text)),
    revertedOn: members.find((one) => hasProblem(one.report, 'parameters_reverted'))?.name ?? null,
    how: isRolling ? 'rolling' : isOneOfSeveral ? 'all pending' : 'alone',
  })
}

/** Why the commits of a new primary may wait for a restart of its standby; `null`: no such standby runs another version than the installed one. */
export function outdatedStandbyRisk(facts: ClusterFacts, leader: string): string | null {
  const wanted = successors(facts).flatMap((name) => facts.standbysOf(name, leader))
  const outdated = answeringMembers(facts).find((one) => wanted.includes(one.name) && mayNotReconnect(one, facts))
  return outdated
    ? `${outdated.name} runs another PostgreSQL version than the installed one, and may follow a new leader only after a restart`
    : null
}
