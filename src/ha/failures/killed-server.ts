import { isFailoverPossible, type SuccessorSearch } from '../leadership/succession/successors.ts'
import { releaseLock } from '../lock/lock.ts'
import type { OwnMember } from '../member-key.ts'
import { type CycleResult, result } from '../messages.ts'
import { type Facts, isLockConfirmed } from '../situation/situation.ts'
import type { Cycle } from '../world.ts'

/**
 * Killed processes hang in I/O. Until they exit the cycle keeps away from the data directory: it would hang there too, and their last writes
 * could land in a rewound or restarted server. A leader cannot restart its server meanwhile, so it fails over if it can.
 */
export async function waitForKilledProcesses(
  c: SuccessorSearch & OwnMember & Pick<Cycle, 'dcs' | 'fence'>,
  facts: Facts,
): Promise<CycleResult> {
  if (isLockConfirmed(facts) && (c.settings.paused || (await isFailoverPossible(c)))) {
    c.actions.abort()
    c.postgres.setRole('demoted')
    await c.fence.disable()
    await releaseLock(c, c.signal)
  }
  return result('killed-processes-remain')
}
