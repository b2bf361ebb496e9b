// Words the status message for a cluster whose superuser password differs from its Secret, which locks the operator out, and the Event for the end of
// that state.

import { type ClusterEvent, normal } from '../events.ts'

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
