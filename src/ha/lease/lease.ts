/**
 * A primary that is cut off from the DCS never hears that its leader key has expired. So it keeps the end of its lease on its own monotonic clock
 * (lock/lock.ts sets it), and passes that moment to the fence, which stops the server even if the agent hangs.
 */
import { type Instant, LONG_AGO } from '../../cluster/time.ts'
import type { Memory, OwnLease } from '../memory.ts'
import type { Cycle, Ha } from '../world.ts'

export const NO_LEASE: OwnLease = { until: LONG_AGO, termMs: 0, isSelfAcquired: false }

type Known = Pick<Memory, 'lease'>

/** This member is the leader, as far as it knows by its own clock. */
export function isLeader({ memory, clock }: Pick<Ha, 'memory' | 'clock'>): boolean {
  return memory.lease.until > clock.now()
}

export function extendLease(memory: Known, until: Instant, termMs: number): void {
  memory.lease = { ...memory.lease, until, termMs }
}

/** Tells the fence until when this server may write. */
export function guardLease({ memory, fence }: Pick<Ha, 'memory' | 'fence'>): Promise<void> {
  return fence.keepAlive(memory.lease.until, memory.lease.termMs)
}

/** @returns whether the server may take writes: the fence runs, or the cluster is paused and the DBA is in charge */
export async function armFence({
  memory,
  settings,
  fence,
}: Pick<Cycle, 'memory' | 'settings' | 'fence'>): Promise<boolean> {
  return settings.paused || fence.isRunning || fence.activate(memory.lease.until, memory.lease.termMs)
}

export function recordLockTaken(memory: Known): void {
  memory.lease = { ...memory.lease, isSelfAcquired: true }
}

/** Records that the lease has run out. Another member may have led since, and a restored DCS would not show it. */
export function recordLeaseLapsed(memory: Known): void {
  memory.lease = { ...memory.lease, isSelfAcquired: false }
}

export function forgetLease(memory: Known): void {
  memory.lease = NO_LEASE
}

/** Whether this agent has taken the lock as the candidate of a manual failover, which accepts the loss of commits. */
export function hasWonByOrder({ lease, freeLock }: Pick<Memory, 'lease' | 'freeLock'>): boolean {
  return lease.isSelfAcquired && freeLock.win === 'order'
}
