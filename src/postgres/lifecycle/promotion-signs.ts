import { join } from 'node:path'
import { peekClusterState } from '../control-data.ts'
import type { PromotionSigns } from '../core/hands-off.ts'
import { exists } from '../files.ts'

/**
 * Finds out from the data directory whether a standby is being promoted or has left recovery, as after a DBA's `pg_ctl promote`. It reads the files
 * in the order in which a promotion changes them, so that a promotion that goes on meanwhile is not missed.
 */
export async function promotionSigns(dataDir: string): Promise<PromotionSigns> {
  const has = (name: string): Promise<boolean> => exists(join(dataDir, name))
  const isRequested = await has('promote')
  if (await has('standby.signal')) return { isRequested, hasLeftRecovery: false }
  if (!(await has('recovery.signal'))) return { isRequested, hasLeftRecovery: true }
  // A server that was promoted with both signal files keeps recovery.signal, so the control file decides.
  const state = await peekClusterState(dataDir)
  return { isRequested, hasLeftRecovery: ['in production', 'shutting down', 'shut down'].includes(state ?? '') }
}
