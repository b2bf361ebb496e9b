/*
 * What `status` and the dashboard show for an agent that has started but still waits for its built-in Raft group. It cannot read the DCS yet, so it
 * knows nothing of the cluster, and can only say which agents have to be started.
 */

import { describe, found, unknownCircumstances } from '../../../cluster/problems/table.ts'
import { memberProblem } from '../../../cluster/reports/member-problem.ts'
import type { Problem } from '../../../cluster/reports/problem.ts'
import type { RaftGroup } from '../../../ports/insight.ts'
import { majority } from '../../../raft/core/membership.ts'
import type { ClusterState } from '../state.ts'

/** Why an agent that has just started is not in its Raft group yet, and which hosts it needs for that. */
export function waitingProblem(name: string, { self, members, configured = [], waiting }: RaftGroup): Problem {
  const voters = members.filter(({ isVoter }) => isVoter)
  const absent = voters.filter(({ isConnected }) => !isConnected).map(({ address }) => address)
  const [present, needed] = [voters.length - absent.length, majority(voters.length)]
  const around = unknownCircumstances('', name)
  // Starting other agents helps only if the Raft node waits for a leader. Any other reason for its wait has a remedy of its own.
  const lacksOnlyLeader = waiting === undefined || waiting.lacksOnlyLeader
  if (voters.length > 0 && present < needed && lacksOnlyLeader)
    return describe(
      found('raft_majority_lost', { teller: null, present, needed, absent, hosts: absent, survivor: null }),
      around,
    )
  const partners = voters.length === 0 ? configured.filter((address) => address !== self) : []
  const because = waiting?.because ?? 'the group has not answered its first read'
  return describe(memberProblem('raft_waits', { because, partners }), around)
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
