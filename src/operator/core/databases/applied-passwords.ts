/*
 * Users can edit the Secrets of the system users at any time, but the server and the running pods keep the old passwords for a while. So the operator
 * records in the Secret `NAME.applied` which passwords are in force, and which earlier ones some pods still use.
 */
import * as v from 'valibot'
import type { Json } from '../../../cluster/text/json.ts'
import { listOf, type Output, object, or, orAbsent, read } from '../../../cluster/text/schema.ts'
import { converted, mapValues, plainText } from '../kinds/field.ts'
import type { Texts } from '../kinds/parts.ts'
import { annotationOf, type Pod } from '../kubernetes.ts'

const required = v.pipe(v.string(), v.nonEmpty())
/** A password is empty if the cluster has no such user. */
const password = or(v.string(), '')
const counter = or(
  converted((text) => Number(text) || 0),
  0,
)

/** Pods read these passwords when they start. */
const PASSWORDS = {
  superuser: required,
  replication: required,
  pooler: password,
  exporter: password,
  /** The operator's password for the agents' REST API. */
  agent: password,
  /** The routers in the pooler pods call that API with this password. */
  router: password,
}
export type SystemPasswords = Readonly<Record<keyof typeof PASSWORDS, string>>

/** The data of the Secret `NAME.applied`: the system passwords as the server has them. */
const APPLIED = object({
  ...PASSWORDS,
  /** A failover may undo a change that was not replicated yet, and the operator must still log in. */
  previousSuperuser: password,
  /** Pods that have not been replaced since the last change still use it. It is empty once all are replaced. */
  previousAgent: password,
  /** The last router password that all members had. The old leader still demands it during the switchover. */
  routerOfPoolers: password,
  /** The router passwords that came after `routerOfPoolers`. A member may have any of them, so the poolers get them before the members do. */
  nextRouters: or(v.pipe(v.string(), v.parseJson(), listOf(v.string())), []),
  /** The counters go into the pod templates, so each password change replaces the pods that hold that password. */
  memberChanges: counter,
  poolerChanges: counter,
  /** The record was created before any member ran, and the operator has not yet seen whether the data have these passwords. */
  isUnchecked: orAbsent(
    v.pipe(
      v.literal('true'),
      v.transform(() => true as const),
    ),
  ),
})
export type AppliedPasswords = Output<typeof APPLIED>

/**
 * Returns the record to store once the server has the wanted passwords.
 * @param areMembersCurrent whether all member pods have the passwords of `before`
 */
export function appliedAfter(
  before: AppliedPasswords | null,
  wanted: SystemPasswords,
  areMembersCurrent = false,
): AppliedPasswords {
  const noChangeUnderWay = { previousSuperuser: '', previousAgent: '', routerOfPoolers: wanted.router, nextRouters: [] }
  if (before === null) return { ...wanted, ...noChangeUnderWay, memberChanges: 0, poolerChanges: 0 }
  // Adding or removing a user, whose password is empty before or after, is no change of a password.
  const hasChanged = (key: keyof SystemPasswords): boolean =>
    ![wanted[key], ''].includes(before[key]) && wanted[key] !== ''
  const usedByMembers = ['superuser', 'replication', 'exporter', 'agent', 'router'] as const
  // Once all members have the recorded passwords, an earlier change of the router password or the agent password is over.
  const pendingRouters = areMembersCurrent ? [] : before.nextRouters
  const nextRouters = hasChanged('router') ? [...before.nextRouters, wanted.router] : pendingRouters
  const agentPasswordInUse = areMembersCurrent ? '' : before.previousAgent
  return {
    ...wanted,
    previousSuperuser: hasChanged('superuser') ? before.superuser : before.previousSuperuser,
    // After two changes in a row the oldest password is kept, because pods that were not replaced still use it.
    previousAgent: agentPasswordInUse || (hasChanged('agent') ? before.agent : ''),
    routerOfPoolers: nextRouters.length > 0 ? before.routerOfPoolers : wanted.router,
    nextRouters,
    memberChanges: before.memberChanges + Number(usedByMembers.some(hasChanged)),
    poolerChanges:
      before.poolerChanges + Number(hasChanged('pooler') || nextRouters.length !== before.nextRouters.length),
  }
}

/** Reads the data of the Secret `NAME.applied`. Returns `null` if it lacks the password of the superuser or of the replication user. */
export function parseApplied(data: Texts): AppliedPasswords | null {
  return read(APPLIED, { routerOfPoolers: data['router'], ...data })
}

export const printApplied = (applied: AppliedPasswords): Texts => mapValues<Json, string>(applied, plainText)

const CHANGES = 'operator.matriarch/password-changes'

/**
 * This annotation of a pod template replaces the pods after a password change. It is a counter, since a digest would let readers of pods guess
 * the password.
 */
export function passwordAnnotation(changes: number): Texts {
  return changes === 0 ? {} : { [CHANGES]: String(changes) }
}

/** Tells whether this pooler pod started too early to know the newest of `nextRouters`. */
export function lacksNextRouter(pod: Pod, { poolerChanges }: AppliedPasswords): boolean {
  return annotationOf(pod, CHANGES) !== String(poolerChanges)
}
