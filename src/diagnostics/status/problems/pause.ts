/** The advice for a paused cluster. Resuming starts an election, so the user is told to start the last leader first. */

import { lastLeaderOf } from '../../../cluster/keys/last-leader.ts'
import { lockOwner } from '../../../cluster/keys/view.ts'
import { closesSite } from '../../../cluster/reports/member-problem.ts'
import { startMemberRemedy } from '../advice/advice.ts'
import { commandLine } from '../advice/command-line.ts'
import { type Advice, type FoundProblem, type FoundWay, proposeRemedy, unknownLoss } from '../advice/ways.ts'
import type { AnsweringMember, ClusterFacts } from '../facts.ts'
import { verdictOf } from '../verdict.ts'

export function pauseProblem(facts: ClusterFacts): FoundProblem | null {
  if (!facts.settings.paused) return null
  const found = {
    reason: 'paused',
    severity: 'warning',
    text: 'automatic failover is off: the cluster is paused',
  } as const
  const [recovering, stopped, absent] = [inManualRecovery(facts), stoppedLastLeader(facts), absentLastLeader(facts)]
  if (recovering)
    return {
      ...found,
      ways: [proposeRemedy('wait', `Resume when ${recovering} has finished its recovery.`, { member: recovering })],
    }
  if (stopped) {
    const text = `Start ${stopped} before you resume, or a failover may lose its last commits.`
    return { ...found, ways: [proposeRemedy('start_postgres', text, { member: stopped })] }
  }
  const command = commandLine`matriarchctl resume ${facts.scope}`
  if (absent === null)
    return {
      ...found,
      ways: [proposeRemedy('resume', 'Resume the cluster when the maintenance is over.', { command })],
    }
  const loses = unknownLoss(`any commits that only ${absent} has, if another member takes over`)
  return {
    ...found,
    ways: [
      startMemberRemedy(facts, absent, 'That loses no commit.'),
      proposeRemedy(
        'resume',
        `${absent} led last. Only if it is lost for good, make sure that it is off (split-brain), and resume the cluster.`,
        { command, loses },
      ),
    ],
  }
}

export function startLastLeaderRemedy({ scope }: ClusterFacts, name: string): FoundWay {
  const text =
    'It was the last leader, and may have commits that the others lack. Unless you are working on its data or have promoted another server (split-brain), start it before you resume.'
  return proposeRemedy('start_postgres', text, { command: commandLine`matriarchctl restart ${scope} ${name}` })
}

/**
 * Advice for a server that is stopped in a pause. A start is advised only for a standby that is neither being restored nor the last leader: in a
 * pause a server starts in the role that its files give it, so any other could become a second primary.
 */
export function stoppedInPauseAdvice({ scope, view }: ClusterFacts, { name, report }: AnsweringMember): Advice {
  const text = 'The agent does not start it while the cluster is paused.'
  const isRestored = report.problems.some(({ code }) => code === 'manual_recovery')
  if (report.role !== 'replica' || isRestored || name === lastLeaderOf(view))
    return { ways: [proposeRemedy('wait', text)] }
  const command = commandLine`matriarchctl restart ${scope} ${name}`
  // The remedy shows the command, but the problem's own field `command` is `null`, because a script that runs that field must not start a server that
  // a DBA has stopped.
  return {
    ways: [proposeRemedy('start_postgres', `${text} Start it unless you are working on its data.`, { command })],
    command: null,
  }
}

/** The last leader, if its agent does not answer and the cluster has no primary. */
function absentLastLeader(facts: ClusterFacts): string | null {
  const last = lastLeaderOf(facts.view)
  const isHeard = facts.members.some(({ name, report }) => name === last && report !== null)
  return !isHeard && verdictOf(facts).code === 'no-primary' ? last : null
}

function inManualRecovery({ members }: ClusterFacts): string | undefined {
  return members.find(({ report }) => report?.problems.some(({ code }) => code === 'manual_recovery'))?.name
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
