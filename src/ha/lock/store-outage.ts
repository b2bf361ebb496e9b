import { isStarting } from '../../cluster/instance.ts'
import { stepDown } from '../demotion/step-down.ts'
import { isPrimaryOrPromoting, learnTimeline, observation } from '../local-server.ts'
import { tellProblems } from '../member-key.ts'
import { type CycleResult, result } from '../messages.ts'
import { testDiskDuringOutage } from '../progress/watch.ts'
import { comesUpAsPrimary } from '../recovery/start.ts'
import { syncSlotsWithoutStore } from '../retention/slots.ts'
import type { Cycle } from '../world.ts'
import { allMembersConsent, forgetFailsafe, isFailsafeActive } from './failsafe.ts'
import { renewWithinLease } from './remaining-lease.ts'

/**
 * The store gave no usable answer. A primary stops being one before its lease could be given away,
 * unless failsafe mode is on and every member consents.
 */
export async function storeOutage(c: Cycle): Promise<CycleResult> {
  c.storeFailed = true
  // The agent is told to end: that says nothing about the store, and its server is stopped in good order soon.
  if (c.signal.aborted) return result('store-inaccessible')
  c.log.error('Error communicating with DCS')
  // No member key is written now, which would journal them, and one may be the cause: a full disk under the Raft log.
  tellProblems(c)
  void testDiskDuringOutage(c)
  const { settings, postgres, log } = c
  if (settings.paused || !postgres.isAlive()) return result('store-inaccessible')
  // One that is still coming up counts as well: it takes writes as soon as it is there.
  if (!(await isPrimaryOrPromoting(c)) && !(isStarting(postgres.state) && (await comesUpAsPrimary(c)))) {
    const seen = await observation(c)
    // Others that reach the store may ask how far this one is: without its timeline its word would count for nothing.
    if (seen?.inRecovery) await learnTimeline(c, seen, c.signal)
    await syncSlotsWithoutStore(c)
    return result('store-inaccessible')
  }
  if (settings.failsafeMode && (await allMembersConsent(c))) {
    await syncSlotsWithoutStore(c)
    return result('failsafe-primary')
  }
  // A lease that rests on the members' consent ends with it. Only a primary that serves clients gains from waiting.
  const mayWait =
    !isFailsafeActive(c) && postgres.role === 'primary' && postgres.state === 'running' && !c.actions.running
  if (mayWait && (await renewWithinLease(c))) {
    log.info('The DCS answers again: renewed the leader lock')
    return result('leader-with-lock', c.name)
  }
  if (mayWait && c.signal.aborted) return result('store-inaccessible')
  forgetFailsafe(c)
  await stepDown(c, 'DCS unreachable')
  return result('demoted-store-inaccessible')
}
