import { letStandbysCatchUp } from '../admission/catch-up.ts'
import { swapObjectionToPromotion } from '../demotion/cluster-swap.ts'
import { stepDown } from '../demotion/step-down.ts'
import { whyNotPromoteOnInheritedLock } from '../leadership/inherited-lock.ts'
import { collectPromises } from '../leadership/promises.ts'
import { forgetTimeline, isPrimary, isPrimaryOrPromoting } from '../local-server.ts'
import { forgetFailsafe } from '../lock/failsafe.ts'
import { releaseLock, stepAside } from '../lock/lock.ts'
import { type CycleResult, result } from '../messages.ts'
import { unlessDiskHangs } from '../progress/disk-wait.ts'
import { notePrimaryRecord } from '../retention/archive-need.ts'
import { notePromoting } from '../sync/readiness.ts'
import { prepareSyncForPromotion, syncStep } from '../sync/step.ts'
import type { Cycle } from '../world.ts'
import { maintainHistory } from './history.ts'
import { beginPrePromote, beginPromotion, forgetPrePromote, reserveTimeline } from './promotion.ts'
import { finishSlowPromotion, freeStuckPromotion } from './stuck-promotion.ts'

export interface PrimaryReasons {
  /** The result when this server is a primary already. */
  readonly already: CycleResult
  /** The result when its promotion begins now. */
  readonly promoting: CycleResult
}

/** The lock is ours: be a primary, or become one (spec ha.md 7.3). */
export async function enforcePrimary(c: Cycle, reasons: PrimaryReasons): Promise<CycleResult> {
  const { memory, settings, postgres, lifecycle, log, fence, coordinator } = c
  const primary = await isPrimary(c)
  notePrimaryRecord(c, primary)
  const wasFenced = fence.isRunning
  // A standby that is not promoted now may lose the lock. No demotion follows, and the fence would end it, or reset its host.
  const staysStandby = async (): Promise<void> => {
    if (!wasFenced && !primary && postgres.role !== 'primary' && postgres.role !== 'promoted') await fence.disable()
  }
  if (!settings.paused && !wasFenced && !(await fence.activate(memory.lease.until, memory.lease.termMs))) {
    if (await isPrimaryOrPromoting(c)) {
      await stepDown(c, 'fence cannot be activated')
      return result('demote-fence')
    }
    await stepAside(c, 'fence')
    return result('not-promoting-fence')
  }
  if (!settings.paused && memory.promotion.prePromote === 'failed') {
    log.warning('Releasing the leader key voluntarily because the pre-promote script failed')
    await staysStandby()
    await stepAside(c, 'promotion')
    forgetPrePromote(memory)
    return result('pre-promote-failed')
  }
  if (primary) {
    postgres.becomes('primary')
    finishSlowPromotion(c)
    coordinator.announcePrimary()
    const ended = await unlessDiskHangs(c, async (signal) => {
      const step = { ...c, signal }
      await syncStep(step)
      await maintainHistory(step)
      return step.view
    })
    c.view = ended?.value ?? c.view
    return ended ? reasons.already : result('waiting-for-disk')
  }
  if (postgres.role === 'primary' || postgres.role === 'promoted') {
    await syncStep(c)
    return (await freeStuckPromotion(c)) ?? reasons.already
  }
  const lacking = await swapObjectionToPromotion(c)
  if (lacking !== null) {
    await staysStandby()
    await stepAside(c, 'promotion')
    return result('lock-released-swap', lacking)
  }
  const objection = memory.lease.taken ? null : await whyNotPromoteOnInheritedLock(c)
  if (objection !== null) {
    await staysStandby()
    await releaseLock(c, c.signal)
    return result('lock-released-found', objection)
  }
  const promises = await collectPromises(c)
  if (promises.kind !== 'promote') {
    await staysStandby()
    if (promises.kind === 'wait') return result('promotion-postponed-votes', promises.because)
    await releaseLock(c, c.signal)
    return result('lock-released-votes', promises.because)
  }
  // A number that is taken is used up, and a promotion passes over a limited number of them. A script that says no every time
  // would use them up in some hours.
  if (lifecycle.hasPrePromoteScript() && memory.promotion.prePromote !== 'passed') {
    await staysStandby()
    return beginPrePromote(c, reasons.promoting)
  }
  const lag = await letStandbysCatchUp(c, promises.answers)
  if (lag !== null) {
    await staysStandby()
    return result('promotion-postponed-standbys', lag)
  }
  // In this order: whoever is the leader of the sync key has taken a number above every timeline of before.
  const begins = await reserveTimeline(c)
  const sync = begins === null ? 'refused' : await prepareSyncForPromotion(c)
  if (begins === null || sync !== 'ready') {
    await staysStandby()
    if (sync === 'not enforced') {
      c.alarm.set(c.clock.now())
      return result(
        'promotion-postponed-standbys',
        'commits would not wait for a standby until the running restartpoint ends',
      )
    }
    return result(begins === null ? 'promotion-postponed-timeline' : 'promotion-postponed-sync')
  }
  forgetFailsafe(c)
  forgetTimeline(memory)
  notePromoting(memory, c.clock.now())
  return beginPromotion(c, begins, reasons.promoting)
}
