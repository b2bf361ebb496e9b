/*
 * A system password is that of a role which the cluster itself needs, such as the superuser or the replication user. The password in PostgreSQL can
 * differ from the one in the role's Secret, and may still be the one with which the cluster works. So unless a Secret was edited, the operator
 * overwrites the password in PostgreSQL only in two cases:
 * - The Secret `NAME.applied`, in which the operator records the passwords in force for the cluster NAME, is marked `isUnchecked`. That means only
 *   that it was created while no member ran, and has not been compared with the server since. The volumes may hold older data with other passwords.
 * - The replicas are locked out.
 */
import type { MemberProblem } from '../../../cluster/reports/member-problem.ts'
import type { Member } from '../steps/rollout.ts'

const REPLICATION_PROBLEM_CODES: ReadonlySet<string> = new Set(['cannot_reach_leader', 'cannot_copy'])

/** Whether a replica's password is refused, and no replica works. One that works may depend on the password that the leader has. */
export function areReplicasRefused(
  members: readonly Pick<Member, 'isLeader' | 'isHealthy'>[],
  pods: readonly { readonly problems: readonly MemberProblem[] }[],
): boolean {
  const isRefusal = ({ code, text }: MemberProblem): boolean =>
    REPLICATION_PROBLEM_CODES.has(code) && text.includes('password authentication failed')
  return (
    members.every(({ isLeader, isHealthy }) => isLeader || !isHealthy) &&
    pods.some(({ problems }) => problems.some(isRefusal))
  )
}

/** Whether the agent prefers this environment variable to the password from a system user's Secret. */
export function overridesSecret(variable: string): boolean {
  return /^PATRONI_(SUPERUSER|REPLICATION)_PASSWORD(_FILE)?$/.test(variable)
}
