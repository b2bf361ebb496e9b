/**
 * The leader's server is down, and clients cannot write. Each function here is one way out, or returns `null` if that way is closed.
 * If all are closed, the server rejoins as a standby and is promoted again, on a new timeline.
 *
 * Invariant: a server starts as a primary on its old timeline only if no other member can have led since it last ran. Otherwise it
 * would lack commits that the other primary has acknowledged.
 */
import { isDemotedBySwap } from '../../cluster/keys/cluster-swap.ts'
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { elapsedMs } from '../../cluster/time.ts'
import type { StartOutcome } from '../../ports/postgres.ts'
import type { MeasuredWal } from '../../ports/postgres-recovery.ts'
import { askStandbys, catchUpWaitOf } from '../admission/catch-up.ts'
import { type CatchUpVerdict, GRACE_MS, judgeCatchUp, mustAwaitStandbys, type Standby } from '../admission/rule.ts'
import { hasCrashed } from '../data/recovery-plan.ts'
import { stepDown } from '../demotion/step-down.ts'
import { whyNotStartOnInheritedLock } from '../leadership/inherited-lock.ts'
import { isFailoverPossible } from '../leadership/succession/successors.ts'
import { releaseLock, stepAside } from '../lock/lock.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import { permissionToLaunch, recordStartRequested } from '../recovery/start.ts'
import { checkWalBeforeStart } from '../recovery/wal-check.ts'
import { type Facts, isLockConfirmed } from '../situation/situation.ts'
import { setStandbyCatchUp } from '../sync/memory.ts'
import type { Cycle, Ha } from '../world.ts'

/**
 * Fails over at once if `primary_start_timeout` is 0, or if the server exited during its promotion. Such a server, on a full disk for example,
 * would exit during the next promotion too.
 */
export async function failOverAtOnce(c: Cycle): Promise<CycleResult | null> {
  const isStartTimeoutZero = c.settings.primaryStartTimeoutMs === 0
  if (!(isStartTimeoutZero || c.memory.promotion.failed) || !(await isFailoverPossible(c))) return null
  await c.fence.disable()
  // Both release the lock. `stepAside` also keeps this member out of the next election.
  await (isStartTimeoutZero ? stepDown(c, 'crashed') : stepAside(c, 'promotion'))
  return result(isStartTimeoutZero ? 'crashed-fail-over' : 'lock-released-promotion')
}

/** Waits for disk space after a promotion has failed on a full disk. Each attempt uses up a timeline ID, so it is repeated only once in `ttl`. */
export async function awaitDiskSpace(c: Cycle): Promise<CycleResult | null> {
  const { promotion, report, settings } = c.memory
  const isFull = report.problems.some(({ code }) => code === 'disk_full')
  if (!promotion.failed || !isFull || elapsedMs(c.postgres.stateSince, c.clock.now()) >= settings.ttlMs) return null
  await c.fence.disable()
  return result('promotion-waits-for-room')
}

/** Restarts a crashed primary as a primary, on its old timeline. If it has WAL that its synchronous standbys may lack, it starts read-only first. */
export async function startInPlace(c: Cycle): Promise<CycleResult | null> {
  const timeoutMs = c.settings.primaryStartTimeoutMs
  if (timeoutMs === 0 || !(await isLastPrimary(c))) return null
  recordStartRequested(c.memory)
  return beginOrBusy(c, longAction('start-primary'), result('start-in-place'), async (signal) => {
    const { mayRecover, wal } = await checkWalBeforeStart(c, 'in place', signal)
    if (!mayRecover || (await startReadOnlyIfAhead(c, wal, timeoutMs, signal))) return
    const permission = await permissionToLaunch(c)
    if (permission) await c.lifecycle.startAsPrimary({ timeoutMs, ...permission }, signal)
  })
}

/** Whether this server was the cluster's last primary. This agent's memory, the data directory and the lock must all show that. */
async function isLastPrimary(c: Cycle): Promise<boolean> {
  const { postgres, dataDirectory } = c
  // After a planned exchange of roles with its standby cluster (a swap), no server of this cluster may start as a primary.
  if (postgres.state !== 'crashed' || postgres.role !== 'primary' || isDemotedBySwap(c.settings)) return false
  const control = await dataDirectory.controlData(c.signal)
  const endedAsPrimary = hasCrashed(control) || control?.clusterState === 'shut down'
  if (!endedAsPrimary || (await dataDirectory.hasRecoverySignal())) return false
  // A lock that this agent has taken itself and held without a break proves that no other member has led. One that it only found may
  // come from a restored DCS.
  const objection = c.memory.lease.isSelfAcquired
    ? null
    : await whyNotStartOnInheritedLock(c, control?.checkpointTimeline ?? null)
  if (objection !== null) c.log.warning(`Not starting as a primary: ${objection}`)
  return objection === null
}

/**
 * Killed processes hang in I/O. Until they exit the cycle keeps away from the data directory: it would hang there too, and their last writes
 * could land in a rewound or restarted server. A leader cannot restart its server meanwhile, so it fails over if it can.
 */
export async function waitForKilledProcesses(c: Cycle, facts: Facts): Promise<CycleResult> {
  if (isLockConfirmed(facts) && (c.settings.paused || (await isFailoverPossible(c)))) {
    c.actions.abort()
    c.postgres.setRole('demoted')
    await c.fence.disable()
    await releaseLock(c, c.signal)
  }
  return result('killed-processes-remain')
}

/*
 * Crash recovery makes all commits in a primary's WAL visible, also those that still waited for a standby. If that primary opened at once and were
 * then lost, clients would have seen commits that vanish. So it may start read-only, and wait for its standbys as a new leader does (admission/rule.ts).
 */

/** Up to this many unarchived segments are no backlog, because even an archiver that keeps up can be at work on one. */
const UNARCHIVED_MAX = 1

/**
 * Starts a crashed primary as a hot standby if the standbys lack its WAL. It keeps the lock, and is promoted when they have caught up. No
 * acknowledged commit depends on this read-only phase, so it is skipped in two cases in which it would do harm. After a clean shutdown, a start as a
 * standby would empty the unlogged tables. With an archive backlog, that backlog would have to be copied before the start.
 * @param wal where the WAL of the stopped server ends; `null`: it was not measured
 * @returns `null`: the caller starts it as a primary, on its timeline
 */
async function startReadOnlyIfAhead(
  ha: Ha,
  wal: MeasuredWal | null,
  timeoutMs: number | null,
  signal: AbortSignal,
): Promise<StartOutcome | null> {
  const { memory, name } = ha
  const leader = {
    name,
    view: memory.store.view ?? memory.store.lastLeaderView ?? EMPTY_VIEW,
    settings: memory.settings,
  }
  // There is nothing to protect unless a failover could go to a member that lacks this leader's WAL.
  if (!mustAwaitStandbys(leader)) return null
  if (!hasCrashed(await ha.dataDirectory.controlData(signal))) return null
  if ((await ha.recovery.countUnarchived(signal)) > UNARCHIVED_MAX) return null
  const end = wal && { lsn: wal.lsn, timeline: wal.timeline, timelineSwitches: null }
  const judge = (standbys: readonly Standby[], waitedMs: number): CatchUpVerdict =>
    judgeCatchUp({ ...leader, end, standbys, waitedMs, stalledMs: waitedMs })
  // The standbys get `GRACE_MS` to report their positions. The wait ends earlier once the answers show that they have this server's WAL.
  const answered = await askStandbys(
    { ...ha, ...leader, signal },
    GRACE_MS,
    (some) => judge(some, 0).kind === 'replicated',
  )
  const { kind, because } = judge(answered, GRACE_MS)
  if (kind !== 'wait') return null
  // Crash recovery runs in single-user mode first, because that ends with a shutdown checkpoint. Without that checkpoint, subtransactions that were
  // open at the crash can keep a hot standby from ever accepting connections.
  if ((await ha.recovery.recoverSingleUser(signal)) === 'failed') return null
  if (signal.aborted) return 'failed'
  if (memory.settings.paused) return null
  ha.log.warning(`PostgreSQL starts read-only: ${because}`)
  // A server in recovery takes no writes, so it needs no watchdog or lease guard.
  await ha.fence.disable()
  const outcome = await ha.lifecycle.follow({ upstream: null, role: 'replica', timeoutMs, reload: false }, signal)
  // Record that the wait for standbys has begun, so that in a pause this leader is promoted instead of losing its lock.
  setStandbyCatchUp(memory, catchUpWaitOf(ha))
  return outcome
}
