/*
 * A member drops the replication slots that the DCS gives no reason to keep, and a dropped slot cannot be brought back. But a DCS gives no warning
 * when it was restored or emptied, or is still applying its log. So a read that lacks keys of an earlier one begins a period of distrust, the
 * `Distrust`.
 *
 * Invariant: a member drops no usable slot until `ttl` after such a read. By then the other members have written their keys again, and the leader has
 * published the slots that it retains. The distrust must end, because the WAL kept for a lost member would fill the disk.
 */
import type { Version } from '../../cluster/keys/stored.ts'
import { type ClusterView, isLocked, memberNamed } from '../../cluster/keys/view.ts'
import { type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import { isOlder } from '../leadership/facts/dcs-trust.ts'
import type { Distrust, LastRead } from '../memory.ts'

export const NO_DISTRUST: Distrust = { until: LONG_AGO, retainSlots: [] }

/** Whether `read` has lost `status`, `config` or this member's own key since the earlier view, or has an older version of `status` or `config`. */
export function hasLostKeys(read: ClusterView, earlier: ClusterView, self: string): boolean {
  return (
    isLostOrOlder(read.status.version, earlier.status.version) ||
    isLostOrOlder(read.config?.version ?? null, earlier.config?.version ?? null) ||
    (memberNamed(earlier, self) !== null && memberNamed(read, self) === null)
  )
}

/**
 * Whether a key has vanished or gone back. Only numeric versions are compared, because on Kubernetes that of `config` is a hash, which has no order.
 */
function isLostOrOlder(now: Version | null, earlier: Version | null): boolean {
  if (earlier === null || now === null) return earlier !== null
  return /^\d+$/.test(now + earlier) && isOlder(now, earlier)
}

/**
 * Begins `ttl` of distrust, and remembers the slots that the leader retained before it: those of a distrust that still lasts, and those in the last
 * view that had a leader (`lastLeaderView`).
 */
export function beginDcsDistrust(before: LastRead, now: Instant, ttlMs: number): Distrust {
  const retainSlots = new Set([...retainedBeforeDistrust(before), ...(before.lastLeaderView?.status.retainSlots ?? [])])
  return { until: later(now, ttlMs), retainSlots: [...retainSlots] }
}

/**
 * Whether the DCS is still distrusted after it lost keys. Only a later successful read ends that, not time alone, because slots are also
 * managed while the DCS does not answer. The distrust lasts for at least `ttl`.
 */
function isDistrusted({ distrust, trust }: LastRead): boolean {
  return trust.readAt < distrust.until
}

/** The slots that the leader retained before the DCS lost keys. The list is empty once the DCS is trusted again. */
export function retainedBeforeDistrust(store: LastRead): readonly string[] {
  return isDistrusted(store) ? store.distrust.retainSlots : []
}

/**
 * Whether no slot may be dropped, because the view is not trusted. Only a leader keeps the keys correct, so a view without one is not trusted
 * either.
 */
export function keepsEverySlot(store: LastRead, view: ClusterView): boolean {
  return isDistrusted(store) || !isLocked(view)
}
