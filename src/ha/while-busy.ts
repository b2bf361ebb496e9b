import { roleClass } from '../cluster/instance.ts'
import { isLocked } from '../cluster/keys/view.ts'
import type { LongAction } from '../cluster/reports/long-action.ts'
import { elapsedMs } from '../cluster/time.ts'
import { stepDown } from './demotion/step-down.ts'
import { failOverIfFaster } from './fast-failover/crash-failover.ts'
import { isFailoverPossible, type SuccessorSearch } from './leadership/successors.ts'
import { renewLock } from './lock/lock.ts'
import { storeOutage } from './lock/store-outage.ts'
import { type CycleResult, result } from './messages.ts'
import { endStalledPrimary } from './progress/stalled-primary.ts'
import { cancelPromotion } from './promotion/promotion.ts'
import { interruptForFailover } from './requests/failover-request.ts'
import { type Cycle, holdsLock, logLockOwner } from './world.ts'

/** A long action runs: keep the lock meanwhile, or stop being a primary when it is lost (spec ha.md 3.3). */
export async function whileBusy(c: Cycle, action: LongAction): Promise<CycleResult> {
  const { memory, settings, log, postgres } = c
  logLockOwner(c)
  const lock = holdsLock(c) ? await renewLock(c) : 'refused'
  if (lock === 'unknown') return storeOutage(c)
  if (lock === 'done') {
    // An upgrade in place has steps of its own for a primary that fails.
    const stalled = action.kind === 'upgrade' ? null : await endStalledPrimary(c)
    if (stalled) return stalled
    const failedOver = action.kind === 'start-primary' ? await failOverIfFaster(c, c.actions.since) : null
    if (failedOver) return failedOver
    if (await crashRecoveryIsTooSlow(c, action)) {
      await stepDown(c, 'crash recovery too slow')
      return result('crash-recovery-too-slow')
    }
    return (await interruptForFailover(c, action)) ?? result('kept-lock-during-action', action.text)
  }
  if (!memory.bootstrap.active && !settings.paused) {
    if (action.kind === 'promote' && cancelPromotion(c)) return result('promotion-cancelled-lock-lost')
    // `promoted` as well: a promotion that goes on without the lock ends in a second primary.
    if (roleClass(postgres.role) === 'primary') {
      log.info(`Demoting primary during ${action.text}`)
      await stepDown(c, 'lock lost during a long action')
      return result('lock-lost-during-action', action.text)
    }
  }
  if (!isLocked(c.view)) log.info('not healthy enough for leader race')
  return result('action-in-progress', action.text)
}

async function crashRecoveryIsTooSlow(
  c: SuccessorSearch & Pick<Cycle, 'actions' | 'postgres'>,
  { kind }: LongAction,
): Promise<boolean> {
  const { since } = c.actions
  const isRecovering = kind === 'single-user-recovery' || (kind === 'start-primary' && c.postgres.state === 'crashed')
  if (!isRecovering || since === null) return false
  if (elapsedMs(since, c.clock.now()) < c.settings.primaryStartTimeoutMs) return false
  return isFailoverPossible(c)
}
