/**
 * A primary that gives up its role must take no more writes when its successor begins, and the successor should have its last WAL. So the steps
 * have a fixed order: stop the server, settle the lock, and return as a standby. demotion-plan.ts decides how each is done.
 *
 * Invariant: a demotion releases the lock only after the server has stopped, or has written its shutdown checkpoint.
 */
import { longAction } from '../../cluster/reports/long-action.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { StopRequest } from '../../ports/postgres.ts'
import type { ShutdownPositions } from '../../ports/postgres-data.ts'
import { awaitsRepair } from '../data/comparison-plan.ts'
import { watchForReuse } from '../data/reused-timeline.ts'
import { forgetLease, isLeader } from '../lease/lease.ts'
import { releaseLock, renewLock } from '../lock/lock.ts'
import { staysDownForRepair } from '../recovery/past-fork.ts'
import { repairDivergence } from '../recovery/repair.ts'
import { writeLastLsn } from '../status.ts'
import { resetNames } from '../sync/names.ts'
import { chooseUpstream } from '../upstream.ts'
import { freshCycle } from '../view-loading.ts'
import { awaitNextLeader } from '../waiting.ts'
import { type Cycle, type Ha, holdsLock, journalAction } from '../world.ts'
import { publishShutdownForSwap } from './cluster-swap.ts'
import { type DemotionPlan, demotionPlan } from './demotion-plan.ts'
import { endOfShutdown, objectionAfterStop, successorHasCheckpoint } from './handover.ts'
import { whileClientsWait } from './waiting-clients.ts'

/** How long the other members get to take a released lock, before this member reads the DCS again. */
const SUCCESSION_MS = 2000

/** What an operator's request adds to a graceful demotion. */
export interface DemotionTerms {
  readonly limits?: Pick<StopRequest, 'stallLimitMs' | 'checkpointLimitMs' | 'seemsHung'>
  /**
   * If this function is given, the demotion must lose no commit. If that is not certain after the stop, this member keeps the lock and calls the
   * function with the reason.
   */
  readonly resume?: (because: string) => Promise<void>
}

/**
 * Stops the primary, lets another member take over, and starts the server again as a standby. With `demote-cluster` it becomes the standby
 * leader. The agent's own reasons for a demotion go through step-down.ts.
 * @returns false if the server could not be stopped, and so keeps its role. It is true even if `resume` has taken the demotion back.
 */
export async function demote(
  c: Cycle,
  mode: DemotionPlan['mode'],
  signal: AbortSignal,
  { limits, resume }: DemotionTerms = {},
): Promise<boolean> {
  c.log.info(`Demoting self (${mode})`)
  journalAction(c, 'demote', { mode })
  const isArchiving = mode === 'demote-cluster' && (await c.recovery.isArchiving(signal))
  const plan = demotionPlan({ mode, settings: c.settings, isArchiving })
  const demotion = { plan, signal, isLossless: resume !== undefined, isReleased: false }
  if (!(await stopPrimary(c, demotion, limits))) return false
  // The end of the WAL is not read if the lock is already released, or if killed processes still hang on the disk.
  const needsPositions = plan.lastPosition !== null && !demotion.isReleased && !c.postgres.hasKilledProcesses
  const positions = needsPositions ? await endOfShutdown(c, signal) : null
  // The lock may have been released during the stop, at the shutdown checkpoint.
  const objection = resume && !demotion.isReleased ? await releaseWithoutLoss(c, demotion, positions) : null
  if (resume && objection !== null) {
    if (isLeader(c) && !signal.aborted) await resume(objection)
    else c.postgres.setRole('demoted')
    return true
  }
  c.postgres.setRole('demoted')
  // In a swap the other site is promoted only once it has the shutdown checkpoint, so that position is published.
  if (plan.atCheckpoint === 'publish for swap' && positions)
    await publishShutdownForSwap({ ...c, signal }, positions.checkpoint)
  await settleLock(c, demotion, positions)
  // The restart needs the disk on which killed processes still hang. A later cycle recovers the server when they are gone.
  if (c.postgres.hasKilledProcesses) return true
  if (demotion.isReleased) await awaitNextLeader(c, SUCCESSION_MS, signal)
  if (isArchiving)
    journalAction(c, 'archive the shutdown checkpoint', { archived: await c.recovery.archiveLatestCheckpoint(signal) })
  else if (mode === 'demote-cluster')
    c.log.info('WAL archiving is off, so the segment with the shutdown checkpoint stays in pg_wal only.')
  await restartAsStandby(c, demotion)
  return true
}

/** @returns whether the server has stopped. Killed processes that hang in I/O count as stopped (`untilFenced`), because they can serve no client. */
async function stopPrimary(c: Cycle, demotion: Demotion, limits?: DemotionTerms['limits']): Promise<boolean> {
  const { lifecycle, clock, fence } = c
  const { plan, signal } = demotion
  const onShutdownCheckpoint = (end: ShutdownPositions): Promise<boolean> =>
    plan.atCheckpoint === 'release lock'
      ? releaseAtCheckpoint(c, demotion, end)
      : publishShutdownForSwap({ ...c, signal }, end.checkpoint)
  const request: StopRequest = {
    ...plan.stop,
    untilFenced: true,
    // The archiver gets little time only in a switchover that has not released the lock. In a swap the other site takes writes as soon as it has the
    // shutdown checkpoint, so the archiver may take its time.
    blocksWrites: () => plan.mode === 'graceful' && !demotion.isReleased,
    ...limits,
    onSafePoint: () => fence.disable(),
    ...(plan.atCheckpoint === 'nothing' ? {} : { onShutdownCheckpoint }),
  }
  const stop = (hook: Pick<StopRequest, 'beforeSignal'>): ReturnType<typeof lifecycle.stop> =>
    lifecycle.stop({ ...request, ...hook }, signal)
  const begun = clock.now()
  const outcome = await (plan.holdsClients ? whileClientsWait(c, 'switchover', stop) : stop({}))
  journalAction(c, 'stop PostgreSQL', {
    mode: plan.stop.mode,
    outcome,
    tookMs: Math.round(elapsedMs(begun, clock.now())),
  })
  // The server may still take writes, so the lock and the fence stay, and commits go on waiting for their standbys.
  if (outcome !== 'stopped') c.log.error('PostgreSQL could not be stopped for the demotion')
  return outcome === 'stopped'
}

/**
 * Does with the lock what the plan says: `keep` renews it, `release` gives it away, and `leave` is for a lock that is already gone or out of reach.
 */
async function settleLock(c: Cycle, demotion: Demotion, positions: ShutdownPositions | null): Promise<void> {
  const lock = demotion.isReleased ? 'leave' : demotion.plan.lock
  if (lock !== 'keep') forgetLease(c.memory)
  else if ((await renewLock(c)) === 'done' && positions) await writeLastLsn(c, positions.checkpoint)
  if (lock === 'release') await publishLsnAndReleaseLock(c, demotion, positions)
}

/** With the plan `after divergence check`, the server is compared with the new leader and started here. Otherwise a long action starts it. */
async function restartAsStandby(c: Cycle, { plan, signal }: Demotion): Promise<void> {
  // This clears `synchronous_standby_names`, because the `sync` key no longer applies to this server.
  if (syncMode(c.settings) !== 'off') await resetNames(c, 'release commits')
  if (plan.restart !== 'after divergence check') return startAsLongAction(c, plan)
  // If the DCS does not answer, the server starts without an upstream.
  const fresh = await freshCycle(c, signal)
  if (fresh) await repairDivergence(fresh, 'stopped')
  // Only one long action runs at a time, so no rewind can begin during this demotion. The next cycle recovers the server.
  if (fresh && awaitsRepair(c.memory.divergence)) return
  const upstream = fresh ? chooseUpstream(fresh) : null
  // Only the demotion of a whole cluster keeps the lock.
  const role = plan.lock === 'keep' && fresh && holdsLock(fresh) ? 'standby_leader' : 'replica'
  await c.lifecycle.follow({ upstream, role, timeoutMs: null, reload: false }, signal)
}

function startAsLongAction(c: Cycle, { restart }: DemotionPlan): void {
  const started = c.actions.begin(longAction('start-after-demotion'), async (begun) => {
    const fresh = restart === 'without upstream' ? null : await freshCycle(c, begun)
    // A server with WAL beyond the new leader's fork stays down. The end of this action wakes the loop, whose next cycle repairs it.
    if (fresh && (await staysDownForRepair(fresh))) return true
    // This looks in the server's files for a sign that another history uses the number of its timeline too.
    if (fresh) await watchForReuse(fresh, null)
    const upstream = fresh ? chooseUpstream(fresh) : null
    const outcome = await c.lifecycle.follow({ upstream, role: 'replica', timeoutMs: null, reload: false }, begun)
    return outcome !== 'failed'
  })
  if (started.kind === 'busy') c.log.info(`Starting after demotion is left to the next cycle: ${started.running.text}`)
}

/** Ends the long action, and also a start of PostgreSQL that has outlived its action, as is needed before a demotion or a stop. */
export async function endLongAction(ha: Pick<Ha, 'actions' | 'lifecycle'>): Promise<void> {
  await ha.lifecycle.cancelStart()
  await ha.actions.cancel()
}

/*
 * A demotion can release the lock at the shutdown checkpoint or after the stop, while cycles run beside it and may cancel it. The lock must be
 * given away at most once. In a switchover that must lose no commit, it moves only when a successor has every acknowledged commit, and the last
 * position is in the DCS.
 */

/** One demotion while it runs. */
interface Demotion {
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
async function releaseAtCheckpoint(c: Cycle, demotion: Demotion, end: ShutdownPositions): Promise<boolean> {
  if (!demotion.isReleased && (await successorHasCheckpoint(c, end.checkpoint)))
    await publishLsnAndReleaseLock(c, demotion, end)
  return demotion.isReleased
}

/**
 * After the stop of a switchover the lock moves only if a successor has every acknowledged commit.
 * @returns why the lock stays
 */
async function releaseWithoutLoss(c: Cycle, demotion: Demotion, end: ShutdownPositions | null): Promise<string | null> {
  const objection = await objectionAfterStop({ ...c, signal: demotion.signal }, end)
  if (objection !== null) return objection
  await publishLsnAndReleaseLock(c, demotion, end)
  return demotion.isReleased ? null : 'the position of the shutdown checkpoint could not be written to the DCS'
}

/**
 * Writes the last WAL position to the DCS if the plan asks for one, and gives up the lock. A lossless demotion keeps the lock if that write fails.
 */
async function publishLsnAndReleaseLock(c: Cycle, demotion: Demotion, end: ShutdownPositions | null): Promise<void> {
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
