/** A start of PostgreSQL that outlasts its cycle. The leader keeps the lock meanwhile, but only for as long as no failover would be better. */
import { isStarting } from '../../cluster/instance.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { endOfShutdown } from '../demotion/handover.ts'
import { stepDown } from '../demotion/step-down.ts'
import { failOverIfFaster } from '../fast-failover/crash-failover.ts'
import { isFailoverPossible } from '../leadership/successors.ts'
import { deleteLock } from '../lock/lock.ts'
import { type CycleResult, result } from '../messages.ts'
import { handleRequestAsLeader } from '../requests/failover-request.ts'
import { type Cycle, holdsLock } from '../world.ts'
import { mayNeedRepair, noteStartAfterRepair } from './divergence.ts'
import { comesUpAsPrimary, noteCrashRecovery, noteStartEnded, takeUnverifiedStart } from './start.ts'

/** Whether a server is starting that either belongs to the leader or will take writes. In a pause every start is the DBA's business. */
export async function isOpening(c: Cycle): Promise<boolean> {
  const { settings, postgres } = c
  if (settings.paused) postgres.settle('stopped')
  else if (isStarting(postgres.state)) await c.lifecycle.resolveStarting(c.signal)
  if (!settings.paused && isStarting(postgres.state)) return holdsLock(c) || comesUpAsPrimary(c)
  noteStartEnded(c.memory)
  return false
}

export async function watchStart(c: Cycle): Promise<CycleResult> {
  const { stateSince } = c.postgres
  // A requested restart brings its own time limit, and the DBA expects no failover within it.
  const { limitMs } = c.memory.start
  const failedOver = limitMs === null ? await failOverIfFaster(c, stateSince) : null
  if (failedOver) return failedOver
  const leftMs = (limitMs ?? c.settings.primaryStartTimeoutMs) - elapsedMs(stateSince, c.clock.now())
  if (leftMs > 0) return (await handleRequestAsLeader(c)) ?? result('still-starting', Math.round(leftMs / 1000))
  if (!(await isFailoverPossible(c))) return result('start-too-slow-alone')
  await stepDown(c, 'start too slow')
  return result('start-too-slow')
}

/** True once for each start that has failed. A server that is down because it awaits a rewind has not failed. */
export function hasStartFailed({ memory, postgres }: Pick<Cycle, 'memory' | 'postgres'>): boolean {
  if (!takeUnverifiedStart(memory)) return false
  if (!postgres.isAlive()) return !mayNeedRepair(memory)
  noteCrashRecovery(memory, 'untried')
  noteStartAfterRepair(memory)
  return false
}

export async function giveUpStart(c: Cycle): Promise<CycleResult> {
  const { postgres } = c
  await c.fence.disable()
  if (!holdsLock(c)) return result('start-failed')
  if (postgres.role === 'primary' || postgres.role === 'standby_leader') {
    postgres.becomes('demoted')
    c.callbacks.fire('on_role_change', 'demoted')
  }
  // A restart that fails, on a bad setting for example, is no reason to give up commits that the stopped server has.
  const end = await endOfShutdown(c, c.signal)
  await deleteLock(c, c.signal, end && end.checkpoint >= c.view.status.lastLsn ? end.previous : null)
  return result('lock-removed-start-failed')
}
