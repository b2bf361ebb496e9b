/*
 * Users can edit the Secrets of the system users at any time, but the server and the running pods keep the old passwords for a while. So the operator
 * records in the Secret `NAME.applied` which passwords are in force, and which earlier ones some pods still use.
 */
import { type JsonObject, parseJson } from '../../../cluster/text/json.ts'
import { listAt, textAt } from '../fields.ts'

/**
 * Pods read these passwords when they start. A password is empty if the cluster has no such user. `agent` is the operator's password for the agents'
 * REST API, and `router` is the one with which the routers in the pooler pods call that API.
 */
export type SystemPasswords = Readonly<
  Record<'superuser' | 'replication' | 'pooler' | 'exporter' | 'agent' | 'router', string>
>

/** The data of the Secret `NAME.applied`: the system passwords as the server has them. */
export interface AppliedPasswords extends SystemPasswords {
  /**
   * The superuser's previous password is kept, because a failover may undo a change that was not replicated yet, and the operator must still log
   * in.
   */
  readonly previousSuperuser: string
  /**
   * The operator's password for the agents' REST API (`agent`) before its last change. Pods that have not been replaced since then still use it. It
   * is empty once all are replaced.
   */
  readonly previousAgent: string
  /**
   * The last router password that all members had. Poolers keep it while the pods are replaced, because the old leader still demands it during the
   * switchover.
   */
  readonly routerOfPoolers: string
  /**
   * The router passwords that came after `routerOfPoolers`. A member may have any of them, so the poolers get them before the members do. The list
   * is empty while no change is under way.
   */
  readonly nextRouters: readonly string[]
  /** This counter and `poolerChanges` go into the pod templates, so each password change replaces the pods that hold that password. */
  readonly memberChanges: number
  readonly poolerChanges: number
  /** The record was created before any member ran, and the operator has not yet seen whether the data have these passwords. */
  readonly isUnchecked?: true
}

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
export function parseApplied(data: Readonly<Record<string, string>>): AppliedPasswords | null {
  const { superuser, replication, pooler = '', exporter = '', agent = '', router = '', previousSuperuser = '' } = data
  if (!superuser || !replication) return null
  const [memberChanges, poolerChanges] = [Number(data['memberChanges']) || 0, Number(data['poolerChanges']) || 0]
  const { previousAgent = '', routerOfPoolers = router } = data
  const nextRouters = listAt(parseJson(data['nextRouters'] ?? '')).map((one) => textAt(one))
  const earlier = { previousSuperuser, previousAgent, routerOfPoolers, nextRouters }
  const mark = data['isUnchecked'] === 'true' ? { isUnchecked: true as const } : {}
  return { superuser, replication, pooler, exporter, agent, router, ...earlier, memberChanges, poolerChanges, ...mark }
}

export function printApplied(applied: AppliedPasswords): Readonly<Record<string, string>> {
  const print = (value: unknown): string => (typeof value === 'string' ? value : JSON.stringify(value))
  return Object.fromEntries(Object.entries(applied).map(([key, value]) => [key, print(value)]))
}

const CHANGES = 'operator.matriarch/password-changes'

/**
 * This annotation of a pod template replaces the pods after a password change. It is a counter, since a digest would let readers of pods guess
 * the password.
 */
export function passwordAnnotation(changes: number): JsonObject {
  return changes === 0 ? {} : { [CHANGES]: String(changes) }
}

/** Tells whether this pooler pod started too early to know the newest of `nextRouters`. */
export function lacksNextRouter(pod: JsonObject, { poolerChanges }: AppliedPasswords): boolean {
  return textAt(pod, 'metadata', 'annotations', CHANGES) !== String(poolerChanges)
}
