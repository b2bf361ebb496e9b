import { journalAction } from '../world.ts'
import { revokeVoters } from './key.ts'
import type { SyncScope } from './scope.ts'

/**
 * While ALTER SYSTEM overrode `synchronous_standby_names`, commits may have been acknowledged without the standbys in the `sync` key. So those
 * standbys are removed from the key, and return to it once they have caught up.
 * @returns false if the key could not be written, or a pause leaves the override in force. The next cycle tries again
 */
export async function revokeAfterOverride(c: SyncScope): Promise<boolean> {
  const value = c.configuration.syncOverride
  if (value === null) return true
  if ((await revokeVoters(c)) !== 'done') return false
  c.configuration.forgetSyncOverride()
  if (c.configuration.syncOverride !== null) return false
  journalAction(c, 'undo ALTER SYSTEM', { parameter: 'synchronous_standby_names', value })
  c.sql.forgetObservation()
  return true
}
