import type { JsonObject } from '../../../cluster/json.ts'

/** The passwords that pods read when they start. Empty: the cluster has no such user. */
export type SystemPasswords = Readonly<
  Record<'superuser' | 'replication' | 'pooler' | 'exporter' | 'agent' | 'router', string>
>

/** The data of the Secret `NAME.applied`: the system passwords as the server has them. */
export interface AppliedPasswords extends SystemPasswords {
  /** A failover may undo a change that was not replicated yet, and the operator must still get in. */
  readonly previousSuperuser: string
  /** Each change replaces the pods that hold the password. */
  readonly memberChanges: number
  readonly poolerChanges: number
}

/** The record once the server has the wanted passwords. */
export function appliedAfter(before: AppliedPasswords | null, wanted: SystemPasswords): AppliedPasswords {
  if (before === null) return { ...wanted, previousSuperuser: '', memberChanges: 0, poolerChanges: 0 }
  const isNew = (key: keyof SystemPasswords): boolean => ![wanted[key], ''].includes(before[key]) && wanted[key] !== ''
  return {
    ...wanted,
    previousSuperuser: isNew('superuser') ? before.superuser : before.previousSuperuser,
    memberChanges: before.memberChanges + Number(isNew('superuser') || isNew('replication') || isNew('exporter')),
    poolerChanges: before.poolerChanges + Number(isNew('pooler')),
  }
}

export function parseApplied(data: Readonly<Record<string, string>>): AppliedPasswords | null {
  const { superuser, replication, pooler = '', exporter = '', agent = '', router = '', previousSuperuser = '' } = data
  if (!superuser || !replication) return null
  const [memberChanges, poolerChanges] = [Number(data['memberChanges']) || 0, Number(data['poolerChanges']) || 0]
  return { superuser, replication, pooler, exporter, agent, router, previousSuperuser, memberChanges, poolerChanges }
}

/** For a pod template. A counter, since a digest would let readers of pods guess the password. */
export function passwordAnnotation(changes: number): JsonObject {
  return changes === 0 ? {} : { 'operator.matriarch/password-changes': String(changes) }
}
