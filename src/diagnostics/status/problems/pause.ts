/** Finds the member that a paused cluster needs before it is resumed. */

import { lastLeaderOf } from '../../../cluster/keys/last-leader.ts'
import { lockOwner } from '../../../cluster/keys/view.ts'
import { type Found, found } from '../../../cluster/problems/table.ts'
import { closesSite } from '../../../cluster/reports/member-problem.ts'
import { type ClusterFacts, hasProblem, reportOf } from '../facts.ts'
import { verdictOf } from '../verdict.ts'

export function pauseProblem(facts: ClusterFacts): Found | null {
  if (!facts.settings.paused) return null
  const [recovering, stopped, absent] = [inManualRecovery(facts), stoppedLastLeader(facts), absentLastLeader(facts)]
  if (recovering) return found('paused', { name: recovering, is: 'recovering' })
  if (stopped) return found('paused', { name: stopped, is: 'stopped' })
  return found('paused', absent === null ? null : { name: absent, is: 'absent' })
}

/** The last leader, if its agent does not answer and the cluster has no primary. */
function absentLastLeader(facts: ClusterFacts): string | null {
  const last = lastLeaderOf(facts.view)
  return !reportOf(facts, last) && verdictOf(facts).code === 'no-primary' ? last : null
}

function inManualRecovery({ members }: ClusterFacts): string | undefined {
  return members.find(({ report }) => hasProblem(report, 'manual_recovery'))?.name
}

/** The last leader of a paused cluster, if it is down and no other member has taken its place or is being restored. */
export function stoppedLastLeader(facts: ClusterFacts): string | undefined {
  const { settings, view, members } = facts
  const last = members.find(({ name }) => name === view.status.leader?.name)
  if (!settings.paused || !last?.report || (lockOwner(view) ?? last.name) !== last.name) return undefined
  const hasPrimary = members.some(({ report }) => report?.state === 'running' && report.inRecovery === false)
  // In a closed site no member may be started, because its partner site may have been promoted.
  const isClosed = members.some(({ report }) => report?.problems.some(closesSite))
  if (hasPrimary || isClosed || inManualRecovery(facts)) return undefined
  const { state, role } = last.report
  return role !== 'uninitialized' && ['stopped', 'crashed'].includes(state) ? last.name : undefined
}
