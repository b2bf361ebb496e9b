import { pending } from '../cluster/keys/failover-request.ts'
import { lockOwner } from '../cluster/keys/view.ts'
import { endIdlePrimary } from './demotion/idle-primary.ts'
import { stepDown } from './demotion/step-down.ts'
import { isPrimary, isPrimaryOrPromoting } from './local-server.ts'
import { deleteLock, renewLockWithStatus } from './lock/lock.ts'
import { storeOutage } from './lock/store-outage.ts'
import { type CycleResult, result } from './messages.ts'
import { restartForLostMemory } from './progress/lost-memory.ts'
import { endStalledPrimary } from './progress/stalled-primary.ts'
import { checkpointAfterPromotion } from './promotion/first-checkpoint.ts'
import { enforcePrimary } from './promotion/primary-role.ts'
import { enforceStandbyLeader } from './promotion/standby-leader.ts'
import { follow } from './recovery/follow.ts'
import { handleRequestAsLeader, hurryForFailover } from './requests/failover-request.ts'
import { type Cycle, holdsLock, logLockOwner } from './world.ts'

/** Somebody has the lock (spec ha.md 7.1). */
export async function locked(c: Cycle): Promise<CycleResult> {
  logLockOwner(c)
  const outcome = await (holdsLock(c) ? withLock(c) : withoutLock(c))
  return (c.storeFailed ? null : restartForLostMemory(c)) ?? outcome
}

async function withLock(c: Cycle): Promise<CycleResult> {
  const { settings, view, name } = c
  const isOrderedAway = await hurryForFailover(c)
  // A pause ends the wait for standbys: without the lock, no member would be promoted until the cluster is resumed.
  if (settings.paused && c.memory.sync.catchUp === null && !(await isPrimary(c))) {
    if (pending(view.failover)?.candidate === name) return result('waiting-to-become-primary')
    if (!settings.standbyCluster) {
      await deleteLock(c, c.signal, null)
      return result('paused-lock-removed-not-primary')
    }
  }
  const answer = await renewLockWithStatus(c)
  if (answer === 'unknown') return storeOutage(c)
  if (answer === 'refused') return renewalRefused(c)
  if (isOrderedAway) return asLockOwner(c)
  return (await endStalledPrimary(c)) ?? (await endIdlePrimary(c)) ?? asLockOwner(c)
}

/** The store says that the lock is somebody else's, or gone for good: this server must not be a primary any more. */
async function renewalRefused(c: Cycle): Promise<CycleResult> {
  c.log.error('failed to update leader lock')
  if (!(await isPrimaryOrPromoting(c))) return result('not-promoting-renewal-refused')
  if (c.settings.paused) return result('paused-keep-primary-without-renewal')
  await stepDown(c, 'renewal refused')
  return result('demoted-renewal-refused')
}

/** Spec ha.md 7.2. */
async function asLockOwner(c: Cycle): Promise<CycleResult> {
  const requested = await handleRequestAsLeader(c)
  if (requested) return requested
  await checkpointAfterPromotion(c)
  const { name, postgres } = c
  if (c.settings.standbyCluster) {
    const settled = postgres.role === 'standby_leader'
    return enforceStandbyLeader(
      c,
      settled ? result('standby-leader-with-lock', name) : result('standby-leader-had-lock'),
    )
  }
  return enforcePrimary(c, { already: result('leader-with-lock', name), promoting: result('promote-with-lock') })
}

function withoutLock(c: Cycle): Promise<CycleResult> {
  const owner = lockOwner(c.view) ?? ''
  const { name } = c
  return c.settings.standbyCluster
    ? follow(c, {
        demoting: result('not-primary-in-standby-cluster'),
        following: result('following-standby-leader', name, owner),
      })
    : follow(c, { demoting: result('demote-no-lock'), following: result('following-leader', name, owner) })
}
