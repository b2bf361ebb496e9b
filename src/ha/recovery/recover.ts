import { isDemotedBySwap } from '../../cluster/cluster-swap.ts'
import { longAction } from '../../cluster/long-action.ts'
import { syncMode } from '../../cluster/settings.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import { isLocked } from '../../cluster/view.ts'
import type { StandbyRole, Upstream } from '../../ports/upstream.ts'
import { type StoppedPrimary, startReadOnlyIfAhead } from '../admission/stopped-primary.ts'
import { failOverIfFaster } from '../fast-failover/crash-failover.ts'
import { whyNotStartOnInheritedLock } from '../leadership/inherited-lock.ts'
import { isFailoverPossible, type SuccessorSearch } from '../leadership/successors.ts'
import type { Look } from '../local-server.ts'
import { deleteLock, renewLock, stepAside } from '../lock.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import { forgetFailedPromotion } from '../promotion.ts'
import { stepDown } from '../step-down.ts'
import { storeOutage } from '../store-outage.ts'
import { setNames } from '../sync/names.ts'
import { chooseUpstream, remoteMember } from '../upstream.ts'
import { reloadView } from '../view-loading.ts'
import { type Cycle, holdsLock, logLockOwner, saw } from '../world.ts'
import { forgetDivergence, repairIsPending, requestDivergenceCheck } from './divergence.ts'
import { planRecovery, type RecoveryFacts } from './recovery-plan.ts'
import { type RepairScope, repairDivergence, startSingleUserRecovery } from './repair.ts'
import { noteStandbyStart, noteStartOrdered, permissionToLaunch } from './start.ts'
import { checkWalBeforeStart, type WalCheckScope } from './wal-check.ts'

/** No PostgreSQL runs here (spec ha.md 3.9). */
export async function notRunning(c: Cycle): Promise<CycleResult> {
  c.log.warning('Postgresql is not running.')
  const { role, state } = c.postgres
  saw(c, 'PostgreSQL is not running', { role, state, holdsLock: holdsLock(c) })
  return (await leftStopped(c)) ?? recover(c)
}

/** In pause a stopped server stays stopped, unless it waits for a rewind (spec ha.md 3.9). `null`: it is to be started. */
async function leftStopped(
  c: Pick<
    Cycle,
    'name' | 'view' | 'settings' | 'signal' | 'memory' | 'clock' | 'dcs' | 'journal' | 'log' | 'postgres' | 'recovery'
  >,
): Promise<CycleResult | null> {
  const { memory, settings, postgres } = c
  if (!settings.paused) {
    postgres.settle('crashed')
    return null
  }
  logLockOwner(c)
  if (holdsLock(c)) {
    postgres.settle('stopped')
    await deleteLock(c, c.signal, null)
    return result('paused-lock-removed-not-running')
  }
  const { state } = memory.divergence
  if (state === 'failed' || (state !== 'done' && !(await repairIsPending(c, c.signal)))) {
    postgres.settle('stopped')
    return result('paused-not-running')
  }
  postgres.settle('stopped')
  return null
}

/** PostgreSQL is not running although it should (spec ha.md 5.1). */
async function recover(c: Cycle): Promise<CycleResult> {
  logLockOwner(c)
  const lock = holdsLock(c) ? await renewLock(c) : 'refused'
  if (lock === 'unknown') return storeOutage(c)
  const failedOver = lock === 'done' ? await failOverIfFaster(c, null) : null
  if (failedOver) return failedOver
  const facts = await recoveryFacts(c, lock === 'done')
  const step = planRecovery(facts)
  if (step !== 'start in place') await c.fence.disable()
  switch (step) {
    case 'fail over':
      await stepDown(c, 'crashed')
      return result('crashed-fail-over')
    case 'pass the lock on':
      forgetFailedPromotion(c.memory)
      await stepAside(c, 'promotion')
      return result('lock-released-promotion')
    case 'wait for room':
      return result('promotion-waits-for-room')
    case 'start in place':
      return startInPlace(c, facts.primaryStartTimeoutMs)
    case 'crash recovery':
      return startSingleUserRecovery(
        c,
        async (signal) => (await checkWalBeforeStart(c, 'crash recovery', signal)).mayRecover,
      )
    case 'start as standby':
      await reloadView(c)
      return startAsStandby(c, facts.holdsLock ? facts.primaryStartTimeoutMs : null)
  }
}

async function recoveryFacts(
  c: SuccessorSearch & Look & Pick<Cycle, 'dataDirectory' | 'recovery' | 'identity'>,
  hasLock: boolean,
): Promise<RecoveryFacts> {
  const { dataDirectory, recovery, sql, postgres, memory, settings, log, signal } = c
  const { primaryStartTimeoutMs } = settings
  const promotionFailed = memory.promotion.failed
  const hasSuccessor = hasLock && (primaryStartTimeoutMs === 0 || promotionFailed) && (await isFailoverPossible(c))
  const control = hasSuccessor ? null : await dataDirectory.controlData(signal)
  const items = Object.entries(control?.items ?? {}).map(([key, value]) => `  ${key}: ${value}`)
  if (!hasSuccessor) log.info(['pg_controldata:', ...items].join('\n'))
  const recoversBackupItself = sql.serverVersion >= 150000 && (await dataDirectory.hasBackupLabel())
  if (recoversBackupItself)
    log.info(
      'Skipping single-user crash recovery because backup_label exists; PostgreSQL will handle it during normal startup',
    )
  const wasPrimary = postgres.state === 'crashed' && postgres.role === 'primary' && !isDemotedBySwap(settings)
  // Where another member may have led since, it comes up as a standby, and the lock is judged before the promotion.
  const isInherited = wasPrimary && hasLock && !hasSuccessor && !memory.lease.taken
  const objection = isInherited ? await whyNotStartOnInheritedLock(c, control?.checkpointTimeline ?? null) : null
  if (objection !== null) log.warning(`Not starting as a primary: ${objection}`)
  return {
    holdsLock: hasLock,
    primaryStartTimeoutMs,
    promotionFailed,
    lacksRoom:
      elapsedMs(postgres.stateSince, c.clock.now()) < settings.ttlMs &&
      memory.report.problems.some(({ code }) => code === 'disk_full'),
    hasSuccessor,
    control,
    wasRunningPrimary: wasPrimary && objection === null && !(await dataDirectory.hasRecoverySignal()),
    recoversBackupItself,
    crashRecoveryDone: memory.start.crashRecoveryDone,
    isLocked: isLocked(c.view),
    canRewind: (await recovery.rewindObstacle(signal)) === null,
  }
}

function startInPlace(c: WalCheckScope & StoppedPrimary & Pick<Cycle, 'actions'>, timeoutMs: number): CycleResult {
  noteStartOrdered(c.memory)
  return beginOrBusy(c, longAction('start-primary'), result('start-in-place'), async (signal) => {
    const { mayRecover, wal } = await checkWalBeforeStart(c, 'in place', signal)
    if (!mayRecover || (await startReadOnlyIfAhead(c, wal, timeoutMs, signal))) return
    const permission = await permissionToLaunch(c)
    if (permission) await c.lifecycle.startAsPrimary({ timeoutMs, ...permission }, signal)
  })
}

/** @param timeoutMs of a member that has the lock */
async function startAsStandby(
  c: RepairScope & WalCheckScope & Pick<Cycle, 'configuration' | 'alarm'>,
  timeoutMs: number | null,
): Promise<CycleResult> {
  const { settings, memory } = c
  const { state } = memory.divergence
  // A leader has nobody to compare with. It is promoted as soon as it is up.
  if (holdsLock(c) && !settings.standbyCluster) forgetDivergence(memory)
  else {
    if (state !== 'done' && state !== 'failed') await requestDivergenceCheck(c, c.signal)
    const repair = await repairDivergence(c)
    if (repair) return repair
  }
  const start = standbyStart(c)
  if (start.begun.rule === 'start-secondary' && syncMode(settings) !== 'off') await setNames(c, null)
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
  /** `null`: read-only, following nobody. */
  readonly upstream: Upstream | null
  readonly role: StandbyRole
  readonly begun: CycleResult
}

/** As what the server is started, and whom it follows. */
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
