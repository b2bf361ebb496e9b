import type { JsonObject } from '../../../cluster/json.ts'

/** The passwords that pods read when they start. Empty: the cluster has no such user. */
export type SystemPasswords = Readonly<
  Record<'superuser' | 'replication' | 'pooler' | 'exporter' | 'agent' | 'router', string>
>

/** The data of the Secret `NAME.applied`: the system passwords as the server has them. */
export interface AppliedPasswords extends SystemPasswords {
  /** A failover may undo a change that was not replicated yet, and the operator must still get in. */
  readonly previousSuperuser: string
  /** Of pods that a change of `agent` has not replaced yet; empty: there are none. */
  readonly previousAgent: string
  /** Poolers get a new `router` last: they need the old one for the switchover away from the old leader. */
  readonly routerOfPoolers: string
  /** Each change replaces the pods that hold the password. */
  readonly memberChanges: number
  readonly poolerChanges: number
}

/**
 * The record once the server has the wanted passwords.
 * @param areMembersCurrent all their pods have the passwords of `before`
 */
export function appliedAfter(
  before: AppliedPasswords | null,
  wanted: SystemPasswords,
  areMembersCurrent = false,
): AppliedPasswords {
  const nothingEarlier = { previousSuperuser: '', previousAgent: '', routerOfPoolers: wanted.router }
  if (before === null) return { ...wanted, ...nothingEarlier, memberChanges: 0, poolerChanges: 0 }
  const isNew = (key: keyof SystemPasswords): boolean => ![wanted[key], ''].includes(before[key]) && wanted[key] !== ''
  const ofMembers = ['superuser', 'replication', 'exporter', 'agent', 'router'] as const
  const isRouterDue = areMembersCurrent && !isNew('router') && ![wanted.router, ''].includes(before.routerOfPoolers)
  const stillInUse = areMembersCurrent ? '' : before.previousAgent
  return {
    ...wanted,
    previousSuperuser: isNew('superuser') ? before.superuser : before.previousSuperuser,
    previousAgent: stillInUse || (isNew('agent') ? before.agent : ''),
    routerOfPoolers: isRouterDue ? wanted.router : before.routerOfPoolers || wanted.router,
    memberChanges: before.memberChanges + Number(ofMembers.some(isNew)),
    poolerChanges: before.poolerChanges + Number(isNew('pooler') || isRouterDue),
  }
}

export function parseApplied(data: Readonly<Record<string, string>>): AppliedPasswords | null {
  const { superuser, replication, pooler = '', exporter = '', agent = '', router = '', previousSuperuser = '' } = data
  if (!superuser || !replication) return null
  const [memberChanges, poolerChanges] = [Number(data['memberChanges']) || 0, Number(data['poolerChanges']) || 0]
  const { previousAgent = '', routerOfPoolers = router } = data
  const earlier = { previousSuperuser, previousAgent, routerOfPoolers }
  return { superuser, replication, pooler, exporter, agent, router, ...earlier, memberChanges, poolerChanges }
}

/** For a pod template. A counter, since a digest would let readers of pods guess the password. */
export function passwordAnnotation(changes: number): JsonObject {
  return changes === 0 ? {} : { 'operator.matriarch/password-changes': String(changes) }
}
