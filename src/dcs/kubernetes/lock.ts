import { parseInteger } from '../../cluster/text/values.ts'
import { isNewer } from '../tree/revision.ts'
import type { AnnotationChanges, Annotations, KubeObject } from './objects.ts'

/** The lock as it lies on the leader object. Pure. Nothing ends it there: each observer judges by its own clock. */

/** Who a member is. Pods of a StatefulSet have the same name again and again, so the pod's `uid` belongs to it. */
export interface Holder {
  readonly name: string
  readonly uid: string
  /**
   * Between the creation of this pod and the start of this agent another program ran here, if any did: a lock that was taken
   * then without our annotation is that of the server beside us. Wall clock; left out: not known.
   */
  readonly before?: { readonly fromMs: number; readonly toMs: number }
}

/** Ours alone: the pod that took the lock, and when, so that it means nothing once another program has taken it. */
const HOLDER = 'holder'
/** A change of any of these is a sign of life. */
const RECORD = ['leader', 'acquireTime', 'ttl', 'renewTime', 'transitions'] as const

export function lockRecord(annotations: Annotations): string {
  return RECORD.map((name) => annotations[name] ?? '').join('\n')
}

/** @returns for how long the holder may rely on it after each sign of life */
export function lockTtlMs(annotations: Annotations, ownTtlMs: number): number {
  const seconds = parseInteger(annotations['ttl'])
  return seconds !== undefined && seconds > 0 ? seconds * 1000 : ownTtlMs
}

/** Whether the lock in our name is that of this very pod: another one of the same name may still run on a node that was cut off. */
export function isHeldBy({ annotations }: Pick<KubeObject, 'annotations'>, { name, uid, before }: Holder): boolean {
  const { leader, acquireTime = '', [HOLDER]: holder } = annotations
  if (leader !== name) return false
  if (holder?.endsWith(` ${acquireTime}`)) return holder === `${uid} ${acquireTime}`
  // Patroni took it, which says no more than a name.
  const takenMs = Date.parse(acquireTime)
  return before !== undefined && takenMs >= before.fromMs && takenMs <= before.toMs
}

/** @param now wall clock, for people: nobody compares it */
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

/** Ours alone, and only once fast failover was armed: the `resourceVersion` before the last write of the lock that was no renewal. */
export const REWRITTEN_AFTER = 'rewritten_after'

/** Whether the lock has only been renewed since the object had that version. */
export function isOnlyRenewedSince({ annotations, resourceVersion }: KubeObject, version: string): boolean {
  const rewrittenAfter = annotations[REWRITTEN_AFTER] ?? ''
  return /^\d+$/.test(rewrittenAfter) && isNewer(version, rewrittenAfter) && !isNewer(version, resourceVersion)
}
