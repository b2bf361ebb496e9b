import { memberNamed } from '../../../cluster/keys/view.ts'
import { REPORTED } from '../../../cluster/problems/reported/index.ts'
import { type MemberProblem, PROBLEM_CODES, type ProblemCode } from '../../../cluster/reports/member-problem.ts'
import { answeringMembers, type ClusterFacts, type SeenMember } from '../facts.ts'

/*
 * The problems that `status` lists once for the whole cluster. One of them is an outsider: a host that runs outside the cluster's Raft group,
 * and may hold the real data.
 */

export const SHARED_PROBLEMS = PROBLEM_CODES.filter((code) => REPORTED[code].isShared === 'always')

/** Returns the problems that are listed once for the cluster, and not for each member. */
export function commonProblems(facts: ClusterFacts): readonly MemberProblem[] {
  const [first, ...others] = answeringMembers(facts).map(({ report }) => report.problems)
  const isReportedByAll = ({ code, text }: MemberProblem): boolean =>
    REPORTED[code].isShared === 'if alike' &&
    others.length > 0 &&
    others.every((list) => list.some((one) => one.text === text))
  return [
    ...SHARED_PROBLEMS.flatMap((code) => sharedProblem(facts, code) ?? []),
    ...(first?.filter(isReportedByAll) ?? []),
  ]
}

/**
 * The cluster-wide problems that `status` lists. `bootstrap_waits` is left out while `raft_outsider` is reported. The bootstrap then waits for a host
 * that runs outside the Raft group, and until the agents' next cycle `bootstrap_waits` wrongly calls that host absent.
 */
export function listedCommonProblems(facts: ClusterFacts): readonly MemberProblem[] {
  const hasOutsider = sharedProblem(facts, 'raft_outsider') !== null
  return commonProblems(facts).filter(({ code }) => !(hasOutsider && code === 'bootstrap_waits'))
}

export function sharedProblem(facts: ClusterFacts, code: ProblemCode): MemberProblem | null {
  const all = answeringMembers(facts).flatMap(({ report }) => report.problems)
  return all.find((one) => one.code === code && !hasJoined(facts, one)) ?? null
}

/**
 * Whether the hosts that a `raft_outsider` problem names have joined the Raft group since, as they have if they answer as members. A Raft follower
 * goes on reporting them for a while.
 */
function hasJoined(facts: ClusterFacts, { code, subjects }: MemberProblem): boolean {
  const joined = answeringMembers(facts).map(({ raftAddress }) => raftAddress)
  return code === 'raft_outsider' && subjects?.every((address) => joined.includes(address)) === true
}

/** An agent exits on a system ID mismatch, so only its last member key says why it does not answer. */
export function foreignDataProblem(
  { view }: ClusterFacts,
  { name, report, lastProblems }: SeenMember,
): MemberProblem | null {
  const problems = report?.problems ?? memberNamed(view, name)?.data.problems ?? lastProblems ?? []
  return problems.find(({ code }) => code === 'foreign_data') ?? null
}

/** If a host outside the cluster may hold the real data, the running cluster may be empty, and a forecast about its commits would mislead. */
export function mayRealDataBeOutside(facts: ClusterFacts): boolean {
  return (
    sharedProblem(facts, 'raft_outsider') !== null ||
    facts.members.some((member) => foreignDataProblem(facts, member) !== null)
  )
}
