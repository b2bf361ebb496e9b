/*
 * How a former primary, or any other stopped server, becomes a standby. The functions are in the order of
 * these steps. A long action ends the cycle. The next cycle begins at the top again, and finds nothing to do for the finished steps.
 *
 * 1. Crash recovery in single-user mode, if the server may be rewound or no member holds the lock, and no other member has more of its WAL.
 * 2. Compare its history with the leader's.
 * 3. Replace data that can be neither started nor rewound.
 * 4. If the histories have diverged, save the diverged WAL. Then run pg_rewind, or make a new copy.
 * 5. Measure its WAL, and start it as a standby.
 *
 * A running standby takes steps 2 and 4 too (follow.ts). comparison-plan.ts says when step 2 is due.
 * The file operations of steps 4 and 5 are in src/postgres: `rewind` in rewind/server-recovery.ts and `prepareData` in lifecycle/start.ts.
 */

import { isVersionBelow, type Member } from '../../cluster/keys/member.ts'
import { isLocked, leaderMember } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { later } from '../../cluster/time.ts'
import { isWalUnreadable } from '../../cluster/wal/wal-end.ts'
import { type StandbyRole, type Upstream, upstreamName } from '../../ports/upstream.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import { resetNames } from '../sync/names.ts'
import { chooseUpstream, divergenceSource, remoteMember } from '../upstream.ts'
import { reloadView } from '../view-loading.ts'
import { type Cycle, did, type Ha, holdsLock } from '../world.ts'
import type { CopyScope } from './clone.ts'
import { awaitsRepair, type Seen } from './comparison-plan.ts'
import { endComparison, noteFailedRepair, noteNewData, noteObstacle, repairAwaitsResume, review } from './divergence.ts'
import { compareWith, keepVerdictCurrent } from './examine.ts'
import { needsCrashRecovery, type RecoveryFacts } from './recovery-plan.ts'
import { isRepairDue, planRepair, type RepairFacts, type RepairMeans } from './repair-plan.ts'
import {
  noteLoss,
  reinitializeFrom,
  removalSetting,
  removeAfterFailedRewind,
  replaceUnusableData,
  saveDivergedWal,
  type UnusableData,
} from './replace-data.ts'
import { noteCrashRecovery, noteStandbyStart, noteStartOrdered } from './start.ts'
import { checkWalBeforeStart, saveBacklogIfReplaced, type WalCheckScope } from './wal-check.ts'

/** What taking back data that have left the leader's history takes. */
export type RepairScope = CopyScope & Pick<Cycle, 'view' | 'settings' | 'signal' | 'recovery' | 'postgres' | 'actions'>

type RejoinScope = RepairScope & WalCheckScope & Pick<Cycle, 'configuration' | 'alarm'>

export async function rejoin(c: RejoinScope, facts: RecoveryFacts): Promise<CycleResult> {
  if (needsCrashRecovery(facts))
    return beginCrashRecovery(c, async (signal) => (await checkWalBeforeStart(c, 'crash recovery', signal)).mayRecover)
  await reloadView(c)
  return (await repairBeforeStart(c)) ?? startAsStandby(c, facts.holdsLock ? facts.primaryStartTimeoutMs : null)
}

/**
 * Step 1. pg_rewind needs a clean shutdown; after a crash PostgreSQL itself has to make one.
 * @param mayAddWal asked first, as part of the long action
 */
function beginCrashRecovery(
  c: Pick<Cycle, 'name' | 'view' | 'memory' | 'actions' | 'recovery'>,
  mayAddWal?: (signal: AbortSignal) => Promise<boolean>,
): CycleResult {
  noteCrashRecovery(c.memory, 'tried')
  const action = longAction('single-user-recovery')
  return beginOrBusy(c, action, result('single-user-recovery'), async (signal) => {
    if (mayAddWal && !(await mayAddWal(signal))) {
      noteCrashRecovery(c.memory, 'declined')
      return 'done'
    }
    await saveBacklogIfReplaced(c, signal)
    return c.recovery.recoverAlone(signal)
  })
}

async function repairBeforeStart(c: RepairScope): Promise<CycleResult | null> {
  // The lock holder has no leader whose history it could compare. Its agent promotes it as soon as it is up.
  if (!holdsLock(c) || c.settings.standbyCluster) return repairDivergence(c, 'stopped')
  endComparison(c)
  return null
}

/** Steps 2 to 4. @returns `null`: nothing to do, or nothing that can be done */
export async function repairDivergence(c: RepairScope, server: Seen): Promise<CycleResult | null> {
  const source = divergenceSource(c)
  await review(c, source, server, removalSetting(c) !== null)
  if (!source) return null
  await keepVerdictCurrent(c, source)
  if (c.memory.divergence.isUnanswered) await compareWith(c, source)
  if (repairAwaitsResume(c)) return null
  const unusable = await findUnusableData(c)
  return unusable ? replaceUnusableData(c, source, unusable) : beginRepair(c, source)
}

/** Step 3. The search reads every directory, so it waits for a refused start or a rewind that is due. */
async function findUnusableData(
  c: Pick<Cycle, 'memory' | 'postgres' | 'recovery' | 'signal'>,
): Promise<UnusableData | null> {
  const isDiverged = awaitsRepair(c.memory.divergence)
  if (c.postgres.isAlive() || !(c.memory.start.failed || isDiverged)) return null
  const suspect = await c.recovery.suspectFile(c.signal)
  // No setting has to allow this copy, because the old data are kept.
  if (suspect) return { because: `${suspect} may be left over from a crash`, keepsOldData: true }
  // The refused start has tried to move half-rewound data aside, which fails on a mount point.
  const setting = isDiverged ? null : removalSetting(c)
  if (!setting || !(await c.recovery.isRewindLost?.())) return null
  return { because: `The data are half rewound, and ${setting} is set`, keepsOldData: false }
}

/** Step 4. */
async function beginRepair(c: RepairScope, source: Upstream): Promise<CycleResult | null> {
  const facts = repairFacts(c)
  if (!isRepairDue(facts)) return null
  const name = upstreamName(source)
  const repair = planRepair(facts, await repairMeans(c))
  switch (repair.kind) {
    case 'crash recovery':
      return beginCrashRecovery(c)
    case 'pg_rewind':
      noteLoss(c, repair.kind)
      return beginOrBusy(c, longAction('pg_rewind', name), result('rewind', name), (signal) =>
        rewind(c, source, signal),
      )
    case 'new copy':
      noteLoss(c, repair.kind)
      return beginOrBusy(c, longAction('reinitialize-diverged'), result('reinitialize-diverged'), async (signal) => {
        // Its crash recovery may have run before another member took the lock.
        if (!c.postgres.isAlive()) await saveBacklogIfReplaced(c, signal)
        return reinitializeFrom(c, source, signal)
      })
    case 'none':
      noteObstacle(c.memory, repair.because)
      return null
  }
}

function repairFacts(c: Pick<Cycle, 'name' | 'view' | 'settings' | 'memory' | 'clock'>): RepairFacts {
  const { memory, settings, view, clock } = c
  return {
    divergence: memory.divergence,
    now: clock.now(),
    isStandbyCluster: settings.standbyCluster !== null,
    holdsLock: holdsLock(c),
    leaderTimeline: leaderMember(view)?.data.timeline ?? null,
    startFailed: memory.start.failed,
    hasWalGap: isWalUnreadable(memory.wal.doubt),
  }
}

async function repairMeans({
  memory,
  recovery,
  postgres,
  dataDirectory,
  signal,
}: Pick<Cycle, 'memory' | 'signal' | 'dataDirectory' | 'postgres' | 'recovery'>): Promise<RepairMeans> {
  const rewindObstacle = await recovery.rewindObstacle(signal)
  const mayAsk = rewindObstacle === null && !postgres.isAlive() && memory.start.crashRecovery === 'untried'
  const control = mayAsk ? await dataDirectory.controlData(signal) : null
  return {
    rewindObstacle,
    needsCrashRecovery: control?.clusterState === 'in archive recovery',
    removesDivergedData: recovery.removeOnDivergedTimelines,
  }
}

/** @returns `false`: not now, the next cycle tries again */
async function rewind(
  ha: CopyScope & Pick<Ha, 'postgres' | 'recovery'>,
  source: Upstream,
  signal: AbortSignal,
): Promise<boolean> {
  const { memory, postgres, lifecycle, recovery, clock, log } = ha
  const name = upstreamName(source)
  if (postgres.isAlive()) {
    const stopped = await lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, signal)
    if (stopped !== 'stopped') {
      log.warning('Can not run pg_rewind because postgres is still running')
      return false
    }
  }
  if (source.kind === 'member' && !isReadySource(source.member)) {
    log.info(`Waiting for checkpoint on ${name} before rewind`)
    return false
  }
  await saveDivergedWal(ha, source, 'pg_rewind', signal)
  if (signal.aborted) return false
  const outcome = await recovery.rewind(source, signal)
  const reason = outcome.kind === 'done' ? {} : { reason: outcome.reason }
  did(ha, 'pg_rewind', { source: name, outcome: outcome.kind, ...reason })
  if (outcome.kind === 'done') {
    noteNewData(memory, 'rewound')
    return true
  }
  if (outcome.kind === 'postponed') {
    noteObstacle(memory, outcome.reason)
    log.warning(`Can not use ${name} for rewind: ${outcome.reason}`)
    return false
  }
  if (outcome.sourceHealthy) log.error(`Failed to rewind from healthy primary: ${name}: ${outcome.reason}`)
  else {
    log.warning(`Failed to rewind because primary ${name} become unreachable: ${outcome.reason}`)
    if ((await recovery.rewindObstacle(signal)) === null) return false
  }
  noteFailedRepair(memory, outcome.reason, clock.now())
  await removeAfterFailedRewind(ha, source, signal)
  return true
}

/** A new primary is ready as a source once its control file shows the new timeline. Very old agents do not say. */
function isReadySource(member: Member): boolean {
  if (isVersionBelow(member.data.agentVersion, [1, 5, 7])) return true
  return member.data.role === 'primary' && member.data.checkpointAfterPromote === null
}

/** Step 5. @param timeoutMs of a member that has the lock */
async function startAsStandby(c: RejoinScope, timeoutMs: number | null): Promise<CycleResult> {
  const { settings, memory } = c
  const start = standbyStart(c)
  if (start.begun.rule === 'start-secondary' && syncMode(settings) !== 'off') await resetNames(c, 'release commits')
  const now = c.clock.now()
  // The end of the server that could not start wakes the loop: without a pause it would be started again at once, for ever.
  if (memory.start.failed && !holdsLock(c) && now < memory.start.againAt) {
    c.alarm.set(memory.start.againAt)
    return result('start-failed')
  }
  noteStartOrdered(memory)
  return beginOrBusy(c, longAction('start-replica'), start.begun, async (signal) => {
    const { upstream, role } = start
    await checkWalBeforeStart(c, 'standby', signal)
    const request = { upstream, role, timeoutMs: timeoutMs || null, reload: false }
    const outcome = await c.lifecycle.follow(request, signal)
    noteStandbyStart(memory, outcome === 'failed', later(c.clock.now(), memory.settings.loopWaitMs))
    return outcome !== 'failed'
  })
}

interface StandbyStart {
  /** `null`: the server starts read-only, without an upstream. */
  readonly upstream: Upstream | null
  readonly role: StandbyRole
  readonly begun: CycleResult
}

/** The role in which the agent starts the server, and its upstream. */
function standbyStart(c: Pick<Cycle, 'view' | 'settings' | 'name' | 'identity' | 'memory' | 'clock'>): StandbyStart {
  const { settings, view } = c
  if (holdsLock(c) && !settings.standbyCluster)
    return { upstream: null, role: 'replica', begun: result('start-readonly-with-lock') }
  if (holdsLock(c))
    return { upstream: chooseUpstream(c), role: 'standby_leader', begun: result('start-standby-leader-with-lock') }
  if (settings.standbyCluster && !isLocked(view))
    return { upstream: remoteMember(c), role: 'replica', begun: result('follow-remote-unhealthy') }
  return { upstream: chooseUpstream(c), role: 'replica', begun: result('start-secondary') }
}
