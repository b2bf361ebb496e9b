/*
 * What `status` and the dashboard show for an agent that has started but still waits for its built-in Raft group. It cannot read the DCS yet, so it
 * knows nothing of the cluster, and can only say which agents have to be started.
 */
import type { Problem } from '../../../cluster/reports/problem.ts'
import { namesText } from '../../../cluster/text/quantities.ts'
import type { RaftGroup } from '../../../ports/insight.ts'
import { isWaitForLeader } from '../../../raft/core/leaderless.ts'
import { majority } from '../../../raft/core/membership.ts'
import { problemOf, proposeRemedy } from '../advice/ways.ts'
import type { ClusterState } from '../state.ts'
import { recoverWay } from './raft-group.ts'

/** Why an agent that has just started is not in its Raft group yet, and which hosts it needs for that. */
export function waitingProblem(name: string, { self, members, configured = [], waiting }: RaftGroup): Problem {
  const voters = members.filter(({ isVoter }) => isVoter)
  const absent = voters.filter(({ isConnected }) => !isConnected).map(({ address }) => address)
  const [present, needed] = [voters.length - absent.length, majority(voters.length)]
  const problem = { code: 'raft_waits', severity: 'error' } as const
  // Starting other agents helps only if the Raft node waits for a leader. Any other reason for its wait has a remedy of its own.
  const lacksOnlyLeader = waiting === undefined || isWaitForLeader(waiting)
  if (voters.length > 0 && present < needed && lacksOnlyLeader) {
    const hosts =
      needed - present === 1
        ? `the agent at ${namesText(absent, 'or')}`
        : `${needed - present} of the agents at ${namesText(absent)}`
    // This agent has not read the DCS, so it does not know which host led last.
    const all = absent.length > needed - present ? ' Start all that you can, or a failover may lose commits.' : ''
    const start = `Start ${hosts}, or repair the network to them.${all}`
    return problemOf(name, {
      ...problem,
      reason: 'raft_majority_lost',
      text: `its agent waits for a Raft majority: it reaches ${present} of ${voters.length} voters, and ${needed} are needed`,
      ways: [...absent.map((member) => proposeRemedy('start_host', start, { member })), recoverWay(null)],
    })
  }
  const partners = voters.length === 0 ? configured.filter((address) => address !== self) : []
  const check = `Check that the agents at ${namesText(partners)} run, and can be reached.`
  return problemOf(name, {
    ...problem,
    text: `its agent waits for the Raft group: ${waiting?.replace(/^raft: /, '') ?? 'the group has not answered its first read'}`,
    ways: partners.map((member) => proposeRemedy('start_host', check, { member })),
  })
}

interface Wait {
  readonly name: string
  readonly scope: string
  readonly group: RaftGroup
  readonly at: number
  readonly waitedMs: number
}

/** The verdict is "not known" and not "no primary", because the voters that this agent cannot reach may have a primary. */
export function waitingState({ name, scope, group, at, waitedMs }: Wait): ClusterState {
  const sentence = `The agent of ${name} runs, and waits for its Raft group. It starts no PostgreSQL until then, and cannot tell whether another host has a primary.`
  return {
    at,
    teller: name,
    scope,
    verdict: { code: 'not-known', sentence },
    problems: [waitingProblem(name, group)],
    ifLeaderIsLost: null,
    forecasts: [],
    members: [],
    witnesses: [],
    lockOwner: null,
    storeHeardMsAgo: Math.round(waitedMs),
    settings: { ttlMs: 0, paused: false, sync: 'unknown', strict: false, failsafe: false, maximumLag: 0 },
    sync: null,
    planned: null,
    recoveryWindow: [],
    backups: null,
    routers: null,
  }
}
