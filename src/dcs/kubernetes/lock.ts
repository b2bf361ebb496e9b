import { parseInteger } from '../../cluster/text/values.ts'
import { isNewer } from '../tree/revision.ts'
import type { AnnotationChanges, Annotations, KubeObject } from './objects.ts'

/**
 * The leader lock on Kubernetes, as annotations of the leader object (an Endpoints or a ConfigMap). This file does no I/O. Kubernetes does not expire
 * the lock, so each agent judges that by its own clock.
 */

/** The identity of a member. A StatefulSet reuses the names of its pods, so the pod's `uid` is part of it. */
export interface Holder {
  readonly name: string
  readonly uid: string
  /**
   * The time between the creation of this pod and the start of this agent, in which Patroni may have run here. A lock that was taken then,
   * without Matriarch's annotation, belongs to the server in this pod. It is wall-clock time, and absent if it is not known.
   */
  readonly patroniPeriod?: { readonly fromMs: number; readonly toMs: number }
}

/**
 * Only Matriarch writes this annotation. It holds the `uid` of the pod that took the lock, and the lock's `acquireTime`. When Patroni takes the lock,
 * it sets a new `acquireTime` but leaves this annotation. So the annotation is ignored if its time differs from the lock's.
 */
const HOLDER = 'holder'
/** A change of any of these annotations counts as a renewal. */
const RECORD = ['leader', 'acquireTime', 'ttl', 'renewTime', 'transitions'] as const

export function lockRecord(annotations: Annotations): string {
  return RECORD.map((name) => annotations[name] ?? '').join('\n')
}

/** @returns for how long the holder may rely on the lock after each renewal */
export function lockTtlMs(annotations: Annotations, ownTtlMs: number): number {
  const seconds = parseInteger(annotations['ttl'])
  return seconds !== undefined && seconds > 0 ? seconds * 1000 : ownTtlMs
}

/** Whether the lock in this member's name belongs to this very pod. Another pod of the same name may still run on a node that was cut off. */
export function isHeldBy(
  { annotations }: Pick<KubeObject, 'annotations'>,
  { name, uid, patroniPeriod }: Holder,
): boolean {
  const { leader, acquireTime = '', [HOLDER]: holder } = annotations
  if (leader !== name) return false
  if (holder?.endsWith(` ${acquireTime}`)) return holder === `${uid} ${acquireTime}`
  // Patroni took the lock, and it records no pod `uid`. So the lock is this pod's only if it was taken while Patroni may have run here.
  const takenMs = Date.parse(acquireTime)
  return patroniPeriod !== undefined && takenMs >= patroniPeriod.fromMs && takenMs <= patroniPeriod.toMs
}

/** @param nowMs the wall clock, which is written for operators to read; no expiry depends on it */
export function lockChanges(before: Annotations, holder: Holder, ttlMs: number, nowMs: number): AnnotationChanges {
  const now = new Date(nowMs).toISOString().replace('Z', '000+00:00')
  const kept = isHeldBy({ annotations: before }, holder)
  const acquired = (kept ? before['acquireTime'] : undefined) ?? now
  const transitions = parseInteger(before['transitions']) ?? -1
  return {
    leader: holder.name,
    ttl: String(Math.ceil(ttlMs / 1000)),
    renewTime: now,
    acquireTime: acquired,
    transitions: String(before['leader'] === holder.name ? Math.max(0, transitions) : transitions + 1),
    [HOLDER]: `${holder.uid} ${acquired}`,
  }
}

/**
 * Only Matriarch writes this annotation, once fast failover was armed. It holds the `resourceVersion` that the leader object had just before the
 * lock was last taken or rewritten. Renewals leave it unchanged.
 */
export const REWRITTEN_AFTER = 'rewritten_after'

/** Whether the lock has only been renewed since the object had that version. */
export function isOnlyRenewedSince({ annotations, resourceVersion }: KubeObject, version: string): boolean {
  const rewrittenAfter = annotations[REWRITTEN_AFTER] ?? ''
  return /^\d+$/.test(rewrittenAfter) && isNewer(version, rewrittenAfter) && !isNewer(version, resourceVersion)
}
