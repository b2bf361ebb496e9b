/*
 * A system password is that of a role which the cluster itself needs, such as the superuser or the replication user. The password in PostgreSQL can
 * differ from the one in the role's Secret, and may still be the one with which the cluster works. So unless a Secret was edited, the operator
 * overwrites the password in PostgreSQL only in two cases:
 * - The Secret `NAME.applied`, in which the operator records the passwords in force for the cluster NAME, is marked `isUnchecked`. That means only
 *   that it was created while no member ran, and has not been compared with the server since. The volumes may hold older data with other passwords.
 * - The replicas are locked out.
 */

import type { MemberProblem } from '../../../cluster/reports/member-problem.ts'
import { type ClusterEvent, normal } from '../events.ts'
import type { Member } from '../steps/rollout.ts'

/** The leader refuses every password that the operator knows for the superuser. */
export interface Lockout {
  readonly namespace: string
  readonly pod: string
  readonly superuser: string
  readonly secret: string
  /** PostgreSQL's own words. */
  readonly refusal: string
  /** Why the leader's agent has not reset the password to the configured one. */
  readonly obstacle: string
}

/**
 * Names the cause, and the two commands that end the lockout. The password comes from the Secret, because the pod's variable may be older. The
 * commit waits for no standby, since the standbys may be locked out too.
 */
export function lockoutText({ namespace, pod, superuser, secret, refusal, obstacle }: Lockout): string {
  const print = `kubectl get secret -n ${namespace} ${secret} -o go-template='{{.data.password | base64decode}}'`
  const psql = `psql -U ${shellWord(superuser)} -d postgres -c '\\password'`
  const enter = `kubectl exec -it -n ${namespace} ${pod} -c postgres -- env PGOPTIONS=-csynchronous_commit=local ${psql}`
  return (
    `the data have another password than the Secret of ${superuser}, as after a restore of volumes without their Secrets (${refusal}). ` +
    `Print the Secret's password with \`${print}\`, and enter it at \`${enter}\`. The operator then sets the other passwords. ` +
    `The agent of ${pod} has not set it: ${obstacle}`
  )
}

function shellWord(text: string): string {
  return /^[\w.-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}

export function passwordsRestoredEvent(users: readonly string[]): ClusterEvent {
  return normal(
    'PasswordsRestored',
    `the data had other passwords than the Secrets. These users now have the passwords in their Secrets: ${users.join(', ')}`,
  )
}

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
