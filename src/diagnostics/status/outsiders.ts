import type { MemberProblem, ProblemCode } from '../../cluster/member-problem.ts'
import { memberNamed } from '../../cluster/view.ts'
import { type ClusterFacts, heardMembers, type SeenMember } from './facts.ts'

/** Every member reports these alike, and they concern the cluster. */
export const SHARED_PROBLEMS: readonly ProblemCode[] = ['raft_outsider', 'bootstrap_waits']

export function sharedProblem(facts: ClusterFacts, code: ProblemCode): MemberProblem | null {
  const all = heardMembers(facts).flatMap(({ report }) => report.problems)
  return all.find((one) => one.code === code) ?? null
}

/** An agent exits on a system ID mismatch, so only its last member key says why it does not answer. */
export function foreignDataText({ view }: ClusterFacts, { name, report, lastProblems }: SeenMember): string | null {
  const problems = report?.problems ?? memberNamed(view, name)?.data.problems ?? lastProblems ?? []
  return problems.find(({ code }) => code === 'foreign_data')?.text ?? null
}

/** Then the running cluster may be an empty one, and no statement about its commits reassures anybody. */
export function mayRealDataBeOutside(facts: ClusterFacts): boolean {
  return (
    sharedProblem(facts, 'raft_outsider') !== null ||
    facts.members.some((member) => foreignDataText(facts, member) !== null)
  )
}
