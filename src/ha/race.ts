import { pending } from '../cluster/keys/failover-request.ts'
import { isNofailover } from '../cluster/keys/tags.ts'
import { elapsedMs } from '../cluster/time.ts'
import { endCatchUp } from './admission/catch-up.ts'
import { locked } from './leader.ts'
import { noteFreeLock } from './leadership/free-lock.ts'
import { settleRequest } from './leadership/operator-request.ts'
import { judgeCandidacy } from './leadership/take-lock.ts'
import { isPrimary, isReceiving, observation, type ServerScope } from './local-server.ts'
import { hasPromised } from './lock/failsafe.ts'
import { isLeader } from './lock/lease.ts'
import { acquireLock, releaseLock } from './lock/lock.ts'
import { storeOutage } from './lock/store-outage.ts'
import { type CycleResult, result } from './messages.ts'
import { isDiskStalled } from './progress/watch.ts'
import { enforcePrimary } from './promotion/primary-role.ts'
import { forgetPrePromote } from './promotion/promotion.ts'
import { enforceStandbyLeader } from './promotion/standby-leader.ts'
import { requestDivergenceCheck } from './recovery/divergence.ts'
import { follow } from './recovery/follow.ts'
import { reloadView } from './view-loading.ts'
import { awaitNextLeader, awaitPromotion, insideCycleMs } from './waiting.ts'
import { type Cycle, holdsLock } from './world.ts'

/** A member that may not take over waits so long for somebody who may, before it decides whom to follow. */
const ANOTHER_LEADER_MS = 2000

/**
 * A replica that stands back for a better candidate waits so long for that candidate to take the lock. Otherwise the replica would
 * clear `primary_conninfo` and then set it again, and the new leader would wait for both reloads before its promotion.
 */
const RIVAL_MS = 250

const RACE_LOST = { demoting: result('demoted-race-lost'), following: result('follow-race-lost') }

/** Nobody has the lock (spec ha.md 6). */
export async function race(c: Cycle): Promise<CycleResult> {
  const backoff = await raceBackoff(c)
  if (backoff) return backoff
  // A promotion would hang on this disk: an equally good member goes first.
  if (c.postgres.role === 'replica' && isDiskStalled(c.memory)) await awaitNextLeader(c, ANOTHER_LEADER_MS, c.signal)
  const candidacy = await judgeCandidacy(c)
  if (candidacy !== 'lead') return standBack(c, candidacy === 'yield')
  const answer = await acquireLock(c)
  if (answer === 'unknown') return storeOutage(c)
  if (answer === 'refused') {
    // What we read before may have been old: a primary whose own key is there after all has not lost anything.
    await reloadView(c)
    if (holdsLock(c)) return locked(c)
    return follow(c, RACE_LOST)
  }
  forgetPrePromote(c.memory)
  endCatchUp(c)
  if (hasPromised(c)) {
    // Asked for our consent, and got it, while the lock was on its way to us.
    await releaseLock(c, c.signal)
    return follow(c, RACE_LOST)
  }
  await settleRequest(c)
  await reloadView(c)
  // What was read is older than our lock, or somebody has taken it already: the next cycle knows, nothing happens now.
  if (!isLeader(c)) return result('follow-race-lost')
  if (c.settings.standbyCluster) return enforceStandbyLeader(c, result('standby-leader-by-acquiring'))
  return enforcePrimary(c, { already: result('acquired-lock'), promoting: result('promote-by-acquiring') })
}

async function standBack(c: Cycle, hasBetterRival: boolean): Promise<CycleResult> {
  const nofailover = isNofailover(c.identity().tags)
  if (pending(c.view.failover)?.candidate || (nofailover && !c.settings.paused)) {
    await awaitPromotion(c, insideCycleMs(c, ANOTHER_LEADER_MS), c.signal)
    await requestDivergenceCheck(c, c.signal)
  } else if (hasBetterRival) await awaitNextLeader(c, insideCycleMs(c, RIVAL_MS), c.signal)
  const reasons = nofailover
    ? { demoting: result('demote-not-allowed'), following: result('follow-not-allowed') }
    : { demoting: result('demote-not-healthiest'), following: result('follow-not-healthiest') }
  return follow(c, { ...reasons, refresh: true })
}

/**
 * Waits a while before the race as long as WAL still arrives: perhaps only the store was away from the primary
 * (spec ha.md 6.1).
 */
async function raceBackoff(
  c: ServerScope & Pick<Cycle, 'name' | 'view' | 'settings' | 'clock' | 'log'>,
): Promise<CycleResult | null> {
  const { settings, memory, clock, name } = c
  const { previousLsn } = memory.position
  const backoffMs = settings.primaryRaceBackoffMs
  if (settings.paused || settings.standbyCluster || pending(c.view.failover)?.candidate) return null
  if (backoffMs <= 0 || previousLsn === null || (await isPrimary(c))) return null
  const now = clock.now()
  const leftMs = backoffMs - elapsedMs(noteFreeLock(memory, now), now)
  const seen = await observation(c)
  if ((leftMs > 0 && isReceiving(memory, seen)) || leftMs > backoffMs - settings.loopWaitMs)
    return result('race-backoff', name, Math.round(leftMs / 1000))
  return null
}

/** How much longer the race is put off; `null`: it is not. */
export function raceBackoffLeftMs(c: Pick<Cycle, 'memory' | 'clock'>): number | null {
  const { since } = c.memory.freeLock
  if (since === null) return null
  const leftMs = c.memory.settings.primaryRaceBackoffMs - elapsedMs(since, c.clock.now())
  return leftMs > 0 ? leftMs : null
}
