/**
 * Keeps the agent's record of a start of PostgreSQL, and guards against two dangers of the time that a start takes.
 *
 * - An election may pass over a member that is not up yet although it has more WAL. So a starting member reports where its WAL ends on disk
 * (`walOnDisk`).
 * - A primary may come up after its lease has ended. So `permissionToLaunch` ties its launch to the lease and to the fence (lease guard or watchdog).
 */
import { isDemotedBySwap } from '../../cluster/keys/cluster-swap.ts'
import { isLocked } from '../../cluster/keys/view.ts'
import { type Instant, LONG_AGO } from '../../cluster/time.ts'
import type { WalOnDisk } from '../../ports/control.ts'
import type { LaunchRequest } from '../../ports/postgres.ts'
import type { ControlData } from '../../ports/postgres-data.ts'
import { recordStartAfterRepair } from '../data/divergence.ts'
import { guardLease, isLeader } from '../lease/lease.ts'
import type { Memory, ServerStart } from '../memory.ts'
import { setAwaitingStandbysSince } from '../sync/memory.ts'
import { type Cycle, type Ha, holdsLock } from '../world.ts'

export const NO_START: ServerStart = {
  order: null,
  failed: false,
  againAt: LONG_AGO,
  crashRecovery: 'untried',
  walOnDisk: 'unread',
  timelineCheckedAt: LONG_AGO,
  restartedFor: null,
}

type StartMemory = Pick<Memory, 'start'>

export function updateStart(memory: StartMemory, changes: Partial<ServerStart>): void {
  memory.start = { ...memory.start, ...changes }
}

/** @param grantedMs the time limit of a requested restart */
export function recordStartRequested(memory: StartMemory, grantedMs: number | null = null): void {
  updateStart(memory, { order: { grantedMs } })
}

/**
 * Forgets that the agent has asked for a start. If the server has come up, its last rewind counts as complete, and a later crash may get a
 * single-user recovery again.
 */
export function clearStartRequest({ memory, postgres }: Pick<Ha, 'memory' | 'postgres'>): void {
  if (memory.start.order === null) return
  updateStart(memory, { order: null })
  if (!postgres.isAlive()) return
  updateStart(memory, { crashRecovery: 'untried' })
  recordStartAfterRepair(memory)
}

/**
 * Records how the start of a standby went. After a failure, a single-user recovery that the agent had decided against is considered again.
 * @param againAt the earliest time for the next attempt
 */
export function recordStandbyStart(memory: StartMemory, failed: boolean, againAt: Instant): void {
  updateStart(memory, { failed, againAt })
  if (failed && memory.start.crashRecovery === 'declined') updateStart(memory, { crashRecovery: 'untried' })
}

/**
 * Reads the control file before the server starts. Other members may ask for this member's WAL position before the server is up, and
 * without an answer they would take over with less WAL.
 */
export async function readWalEndBeforeStart(
  c: Pick<Cycle, 'memory' | 'settings' | 'postgres' | 'dataDirectory' | 'view' | 'name' | 'signal'>,
): Promise<void> {
  const { memory, settings, postgres, dataDirectory } = c
  // No position is announced in a pause or after a failed start, when the server may stay down. The lock's holder has no election to take part in.
  const isAboutToStart = !postgres.isAlive() && !settings.paused && !holdsLock(c) && !memory.start.failed
  const control = isAboutToStart ? await dataDirectory.controlData(c.signal) : null
  updateStart(memory, { walOnDisk: control && endOfWal(control) })
  // Only while the lock is free does this member announce that it is about to read its WAL to the end. If there is a leader, a long rewind may
  // come first, and no election should wait for that.
  if (!isLocked(c.view)) setMeasuringWalEnd(memory, true)
}

/** Tells the candidates of an election whether the position from the control file is about to be replaced by the real end of the WAL. */
export function setMeasuringWalEnd(memory: StartMemory, isMeasuring: boolean): void {
  const { walOnDisk } = memory.start
  if (walOnDisk !== null && walOnDisk !== 'unread') updateStart(memory, { walOnDisk: { ...walOnDisk, isMeasuring } })
}

/** Replaces the WAL position from the control file with the end that was found by reading the WAL. */
export function recordWalEndOnDisk(memory: StartMemory, { lsn, timeline }: WalOnDisk): void {
  if (memory.start.walOnDisk !== null) updateStart(memory, { walOnDisk: { lsn, timeline } })
}

/** A cycle has ended without a start. Whatever keeps this server down, the other members must not wait for it. */
export function clearUnreadWalEnd(memory: StartMemory): void {
  if (memory.start.walOnDisk === 'unread') updateStart(memory, { walOnDisk: null })
}

/**
 * Where the WAL ends according to the control file. After a crash the WAL may go on beyond this position. Its real end is known only when the
 * server has read it.
 */
export function endOfWal(control: ControlData): WalOnDisk | null {
  const { checkpointLsn, checkpointTimeline, minRecoveryLsn, minRecoveryTimeline } = control
  // On a standby, the minimum recovery point may lie beyond the last checkpoint.
  if (minRecoveryLsn !== null && minRecoveryLsn > (checkpointLsn ?? 0))
    return { lsn: minRecoveryLsn, timeline: minRecoveryTimeline }
  return checkpointLsn === null ? null : { lsn: checkpointLsn, timeline: checkpointTimeline }
}

/**
 * Whether the server would take writes as soon as it is up. Only the files show that: a former primary that was found stopped has the role
 * `demoted`, but would still come up as a primary.
 */
export async function comesUpAsPrimary({ memory, dataDirectory }: Pick<Ha, 'memory' | 'dataDirectory'>) {
  return !memory.bootstrap.active && !(await dataDirectory.hasRecoverySignal())
}

/**
 * Arms the fence before a primary is launched. `mayLaunch` permits the launch while the lease runs and the fence, if it was running at first, still
 * runs. `launched` tells the lease guard about the new process at once, because the agent may hang before its next cycle.
 * @returns `null`: the server must not be launched at all
 */
export async function permissionToLaunch(
  c: Pick<Ha, 'memory' | 'dataDirectory' | 'fence' | 'clock' | 'fastFailover'>,
): Promise<Pick<LaunchRequest, 'mayLaunch' | 'launched'> | null> {
  const { memory, fence } = c
  // No primary may start until fast failover is disarmed, because the voters may still revoke the lock.
  if ((await c.fastFailover?.allowsLaunch()) === false && (await comesUpAsPrimary(c))) return null
  // This cluster has been demoted to a standby cluster by `swap-clusters`, so no member may take writes.
  if (isDemotedBySwap(memory.settings) && (await comesUpAsPrimary(c))) return null
  // The fence is not armed for a standby, during a bootstrap or in a pause. `{}` permits the launch without conditions.
  if (!(await comesUpAsPrimary(c))) return {}
  const { paused } = memory.settings
  if (!paused && !(isLeader(c) && (await fence.activate(memory.lease.until, memory.lease.termMs)))) return null
  // This begins the time in which the primary makes commits wait for synchronous standbys that have not connected yet.
  setAwaitingStandbysSince(memory, c.clock.now())
  if (paused) return {}
  const wasFenceRunning = fence.isRunning
  return {
    mayLaunch: () => isLeader(c) && (!wasFenceRunning || fence.isRunning),
    launched: () => void (fence.isRunning ? guardLease(c) : fence.activate(memory.lease.until, memory.lease.termMs)),
  }
}
