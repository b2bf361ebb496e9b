import { unknownLoss } from '../../../cluster/problems/remedies.ts'
import { type Found, found } from '../../../cluster/problems/table.ts'
import type { Loss } from '../../../cluster/reports/problem.ts'
import { type StallCause, type StallFailover, writeStall } from '../../../cluster/reports/progress.ts'
import { syncMode } from '../../../cluster/settings/settings.ts'
import { spanText } from '../../../cluster/text/quantities.ts'
import { blockerWords } from '../../stall-words.ts'
import { type AnsweringMember, type ClusterFacts, reportOf, successors } from '../facts.ts'
import { synchronousLossRisk } from '../forecast/commit-safety.ts'
import { ownNamesText } from '../forecast/own-standby-names.ts'
import type { MemberReport } from '../reading/report.ts'

/**
 * What a manual failover to `candidate` may lose; `null`: nothing. In a synchronous mode the candidate has every commit that has waited for a
 * standby. Only the leader's settings can show that all commits have waited.
 */
function failoverLoss(facts: ClusterFacts, leader: AnsweringMember, candidate: string): Loss | null {
  if (syncMode(facts.settings) === 'off') return unknownLoss(`the commits that ${candidate} lacks`)
  const isSafe = synchronousLossRisk(facts, leader, [candidate]) === null
  return isSafe ? null : unknownLoss('any commits that have not waited for a standby')
}

export function hasStall({ progress }: MemberReport, ...causes: readonly StallCause[]): boolean {
  return progress.stalls.some(({ cause }) => causes.includes(cause))
}

/** What the agent of a stalled primary is going to do, as a sentence to append. */
export function failoverWords(failover: StallFailover | null): string {
  if (failover?.blockedBy) return ` No automatic failover: ${blockerWords(failover.blockedBy)}.`
  if (failover?.inMs == null) return ''
  return failover.inMs < 1000
    ? ' Automatic failover is due now.'
    : ` Automatic failover in ${spanText(failover.inMs)} unless it recovers.`
}

/** One problem for each stall of a member, with its evidence. */
export function stallProblems(member: AnsweringMember, facts: ClusterFacts): readonly Found[] {
  const { progress } = member.report
  const candidate = successors(facts).find((name) => reportOf(facts, name)?.progress.stalls.length === 0)
  return progress.stalls.map((stall) => {
    // A manual failover is offered only for the stall that keeps the primary from writing, and only to a candidate without stalls.
    const needsFailover = progress.failover && candidate !== undefined && stall === writeStall(progress)
    const failover = needsFailover ? { candidate, loses: failoverLoss(facts, member, candidate) } : null
    return found(stall.cause, { ...stall, ownNames: ownNamesText(facts, member.name), failover })
  })
}
