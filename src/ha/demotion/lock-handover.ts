/**
 * A demotion can release the lock at the shutdown checkpoint or after the stop, while cycles run beside it and may cancel it. The lock must be
 * given away at most once. In a switchover that must lose no commit, it moves only when a successor has every acknowledged commit, and the last
 * position is in the DCS.
 */
import type { ShutdownPositions } from '../../ports/postgres-data.ts'
import type { SuccessorSearch } from '../leadership/succession/successors.ts'
import { releaseLock } from '../lock/lock.ts'
import type { OwnMember } from '../member-key.ts'
import { writeLastLsn } from '../status.ts'
import type { Cycle } from '../world.ts'
import type { DemotionPlan } from './demotion-plan.ts'
import { objectionAfterStop, successorHasCheckpoint } from './handover.ts'

export type LockHandoverScope = SuccessorSearch & OwnMember & Pick<Cycle, 'dcs' | 'mutex'>

/** One demotion while it runs. */
export interface Demotion {
  readonly plan: DemotionPlan
  readonly signal: AbortSignal
  /** If true, the lock is released only after the primary's last WAL position was written to the DCS. */
  readonly isLossless: boolean
  /** A demotion gives the leader key away at most once. Only `publishLsnAndReleaseLock` sets this. */
  isReleased: boolean
}

/**
 * Releases the lock as soon as the shutdown checkpoint is written, if a successor has received it. The postmaster may go on archiving for long after
 * that, and the failover need not wait for it. Returns whether the lock is released.
 */
export async function releaseAtCheckpoint(
  c: LockHandoverScope,
  demotion: Demotion,
  end: ShutdownPositions,
): Promise<boolean> {
  if (!demotion.isReleased && (await successorHasCheckpoint(c, end.checkpoint)))
    await publishLsnAndReleaseLock(c, demotion, end)
  return demotion.isReleased
}

/**
 * After the stop of a switchover the lock moves only if a successor has every acknowledged commit.
 * @returns why the lock stays
 */
export async function releaseWithoutLoss(
  c: LockHandoverScope,
  demotion: Demotion,
  end: ShutdownPositions | null,
): Promise<string | null> {
  const objection = await objectionAfterStop({ ...c, signal: demotion.signal }, end)
  if (objection !== null) return objection
  await publishLsnAndReleaseLock(c, demotion, end)
  return demotion.isReleased ? null : 'the position of the shutdown checkpoint could not be written to the DCS'
}

/**
 * Writes the last WAL position to the DCS if the plan asks for one, and gives up the lock. A lossless demotion keeps the lock if that write fails.
 */
export async function publishLsnAndReleaseLock(
  c: LockHandoverScope,
  demotion: Demotion,
  end: ShutdownPositions | null,
): Promise<void> {
  const { plan, signal } = demotion
  const lastLsn = end && plan.lastPosition ? end[plan.lastPosition] : null
  const publishAndRelease = async (): Promise<void> => {
    // The primary's last WAL position in the DCS keeps lagging members out of the race if the successor dies.
    const isPublished = lastLsn === null || (await writeLastLsn({ ...c, signal }, lastLsn))
    if (!isPublished && demotion.isLossless) return
    demotion.isReleased = true
    c.postgres.setRole('demoted')
    await releaseLock(c, signal)
  }
  // A long action runs beside the cycles, so it takes their mutex before it writes to the DCS. A caller that cancels the demotion holds that mutex,
  // so a cancellation must end the wait for it. That caller decides what becomes of the lock.
  await (plan.isLongAction ? c.mutex.runUnlessAborted(publishAndRelease, signal) : publishAndRelease())
}
