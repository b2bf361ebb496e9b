import { isStarting } from '../../cluster/instance.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { endOfShutdown } from '../demotion/handover.ts'
import { stepDown } from '../demotion/step-down.ts'
import { failOverIfFaster } from '../fast-failover/crash-failover.ts'
import { isFailoverPossible } from '../leadership/successors.ts'
import { deleteLock, renewLock } from '../lock/lock.ts'
import { storeOutage } from '../lock/store-outage.ts'
import { type CycleResult, result } from '../messages.ts'
import { handleRequestAsLeader } from '../requests/failover-request.ts'
import { type Cycle, holdsLock, logLockOwner } from '../world.ts'
import { noteStartAfterRepair } from './divergence.ts'
import { comesUpAsPrimary, noteCrashRecovery, noteStartEnded, takeUnverifiedStart } from './start.ts'

/** PostgreSQL is still coming up (spec ha.md 3.4). `null`: it is not, or the cycle goes on all the same. */
export async function stillStarting(c: Cycle): Promise<CycleResult | null> {
  const { memory, settings, postgres, lifecycle, log, clock } = c
  // Somebody may have started or stopped it by hand in pause; after that nobody else would notice.
  if (settings.paused) postgres.settle('stopped')
  else if (isStarting(postgres.state)) await lifecycle.resolveStarting(c.signal)
  if (settings.paused || !isStarting(postgres.state)) {
    noteStartEnded(memory)
    return null
  }
  logLockOwner(c)
  if (!holdsLock(c) && !(await comesUpAsPrimary(c))) {
    log.info('Still starting up as a standby.')
    return null
  }
  const lock = holdsLock(c) ? await renewLock(c) : 'refused'
  if (lock === 'unknown') return storeOutage(c)
  if (lock === 'refused') {
    await stepDown(c, 'lock lost while starting')
    return result('lock-lost-while-starting')
  }
  // To a new agent a server that fast failover has suspended seems to be starting, and the renewal has waited until it resumed.
  if (settings.peerLeaseMs !== null) {
    await lifecycle.resolveStarting(c.signal)
    if (postgres.state === 'running') {
      noteStartEnded(memory)
      return null
    }
  }
  const failedOver = memory.start.limitMs === null ? await failOverIfFaster(c, postgres.stateSince) : null
  if (failedOver) return failedOver
  const limitMs = memory.start.limitMs ?? settings.primaryStartTimeoutMs
  const leftMs = limitMs - elapsedMs(postgres.stateSince, clock.now())
  if (leftMs > 0) return (await handleRequestAsLeader(c)) ?? result('still-starting', Math.round(leftMs / 1000))
  if (!(await isFailoverPossible(c))) return result('start-too-slow-alone')
  await stepDown(c, 'start too slow')
  return result('start-too-slow')
}

/** Whether the start that was ordered has worked (spec ha.md 3.6). `null`: go on. */
export async function verifyStart(
  c: Pick<
    Cycle,
    | 'name'
    | 'view'
    | 'signal'
    | 'memory'
    | 'clock'
    | 'dcs'
    | 'fence'
    | 'journal'
    | 'log'
    | 'postgres'
    | 'callbacks'
    | 'dataDirectory'
  >,
): Promise<CycleResult | null> {
  const { memory, postgres, callbacks, fence } = c
  if (!takeUnverifiedStart(memory)) return null
  const isRepairing = memory.divergence.state === 'check' || memory.divergence.state === 'needed'
  if (isRepairing || postgres.isAlive()) {
    // Not while it is down: what did not help is not tried again and again.
    if (postgres.isAlive()) noteCrashRecovery(memory, 'untried')
    noteStartAfterRepair(memory)
    return null
  }
  await fence.disable()
  logLockOwner(c)
  if (!holdsLock(c)) return result('start-failed')
  if (postgres.role === 'primary' || postgres.role === 'standby_leader') {
    postgres.becomes('demoted')
    callbacks.fire('on_role_change', 'demoted')
  }
  // A restart that fails, on a bad setting for example, is no reason to give up commits that the stopped server has.
  const end = await endOfShutdown(c, c.signal)
  await deleteLock(c, c.signal, end && end.checkpoint >= c.view.status.lastLsn ? end.previous : null)
  return result('lock-removed-start-failed')
}
