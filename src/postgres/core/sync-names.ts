/**
 * The value of `synchronous_standby_names` for each role and mode.
 *
 * Only the checkpointer starts or ends the waiting of commits (sync-enforcement.ts). A standby that is promoted during a restartpoint
 * therefore keeps the behaviour that it had before. So it runs with the behaviour that its mode always allows: in strict mode
 * commits wait, and otherwise they do not.
 */
import { STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import { type Role, roleClass } from '../../cluster/instance.ts'
import { type ClusterSettings, syncMode } from '../../cluster/settings/settings.ts'

/** The value that the HA cycle has chosen. `undefined`: it has not chosen yet; `null`: it has chosen none. */
export type ManagedSyncNames = string | null | undefined

export interface SyncNamesFacts {
  readonly settings: ClusterSettings
  readonly role: Role
  readonly syncNames: ManagedSyncNames
}

/**
 * The value in postgresql.conf, which every copy of the data inherits.
 * @param configured the user's own value, which counts only without synchronous mode
 */
export function writtenSyncNames(
  { settings, role, syncNames }: SyncNamesFacts,
  configured: string | null,
): string | null {
  const isPrimary = roleClass(role) === 'primary'
  // A primary waits for its standbys until the cycle has deleted the `sync` key.
  // A new cluster has the placeholder until it has the lock, also while it recovers from a backup.
  if (syncMode(settings) === 'off')
    return syncNames && (isPrimary || syncNames === STRICT_PLACEHOLDER) ? syncNames : configured
  if (syncNames !== undefined) return syncNames
  return settings.synchronousModeStrict && isPrimary ? STRICT_PLACEHOLDER : null
}

/** Whether the server takes its value from `standbySyncNames`, which no copy of the data may inherit. */
export function usesStandbyNames({ settings, role, syncNames }: SyncNamesFacts): boolean {
  return role === 'replica' && !syncNames && syncMode(settings) !== 'off' && settings.synchronousModeStrict
}

/** In a pause a DBA may promote the standby by hand, or remove the agent. */
export function standbySyncNames({ paused }: ClusterSettings): string {
  return paused ? '' : STRICT_PLACEHOLDER
}

/** Whether this is a primary whose names an earlier agent chose. It must keep them, because the `sync` key relies on them. */
export function inheritsSyncNames({ settings, role, syncNames }: SyncNamesFacts): boolean {
  return syncNames === undefined && syncMode(settings) !== 'off' && roleClass(role) === 'primary'
}
