import { pending } from '../../cluster/keys/failover-request.ts'
import { isLocked } from '../../cluster/keys/view.ts'
import { deleteLock } from '../lock/lock.ts'
import { type CycleResult, result } from '../messages.ts'
import { type Cycle, holdsLock } from '../world.ts'

/** A promotion, a new upstream or a rewind would cut the DBA's restore short, so only a request or another leader overrules it. */
export async function isLeftToRecover(
  c: Pick<Cycle, 'name' | 'view' | 'settings' | 'memory' | 'configuration' | 'postgres'>,
): Promise<boolean> {
  const { view, settings, postgres } = c
  if (!(await c.configuration.isInManualRecovery?.()) || !postgres.isAlive()) return false
  if (pending(view.failover)?.candidate === c.name || postgres.role === 'promoted') return false
  // A request that has won the lock is no longer in the DCS.
  if (holdsLock(c)) return !c.memory.lease.taken || settings.standbyCluster !== null
  // Beside another leader, the end of the recovery would open a second primary.
  return settings.paused || !isLocked(view)
}

export async function awaitManualRecovery(
  c: Pick<Cycle, 'name' | 'view' | 'signal' | 'memory' | 'clock' | 'dcs' | 'log' | 'journal' | 'postgres'>,
): Promise<CycleResult> {
  c.postgres.becomes('replica')
  if (!holdsLock(c)) return result('no-action', c.name)
  await deleteLock(c, c.signal, null)
  return result('paused-lock-removed-not-primary')
}
