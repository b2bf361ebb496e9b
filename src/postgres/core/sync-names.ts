/**
 * The value of `synchronous_standby_names` for each role and mode.
 *
 * A change of that setting makes commits start or stop waiting for standbys only once the checkpointer has read it (sync-enforcement.ts), and the
 * checkpointer can be busy for minutes. The agent can stop the waiting without the checkpointer (configuration/server/commit-release.ts), but cannot
 * start it. So a standby whose first commit after a promotion may have to wait runs with the placeholder all the time. That is a standby name which
 * no standby has, so commits wait until the agent lists real ones.
 */
import { STRICT_PLACEHOLDER } from '../../cluster/connections/standby-names.ts'
import { type Role, roleClass } from '../../cluster/instance.ts'
import { type ClusterSettings, syncMode } from '../../cluster/settings/settings.ts'
import type { Observation } from '../../ports/postgres-sql.ts'

/** The `synchronous_standby_names` that the HA cycle has chosen. `undefined`: the cycle has not decided yet; `null`: no standby is synchronous. */
export type ManagedSyncNames = string | null | undefined

export interface SyncNamesFacts {
  readonly settings: ClusterSettings
  readonly role: Role
  readonly syncNames: ManagedSyncNames
  /** This server would have a standby if it were promoted now. */
  readonly hasOtherStandbys?: boolean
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
  // After synchronous mode is turned off, a primary keeps waiting for its standbys until the HA cycle has deleted the `sync` key. The first member of
  // a new cluster has the placeholder until it has the leader lock, also while it recovers from a backup.
  if (syncMode(settings) === 'off')
    return syncNames && (isPrimary || syncNames === STRICT_PLACEHOLDER) ? syncNames : configured
  // In synchronous mode the cycle's choice holds. Until it has chosen, a primary in strict mode gets the placeholder, so that it never commits alone.
  if (syncNames !== undefined) return syncNames
  return settings.synchronousModeStrict && isPrimary ? STRICT_PLACEHOLDER : null
}

/**
 * Whether this is a standby that takes its value from `standbySyncNames`, through a separate file that no copy of the data inherits. It does so if
 * its first commit after a promotion may have to wait. In strict mode that is always so. Otherwise it needs a third member that could be its
 * synchronous standby, because the former primary may be lost.
 */
export function usesStandbyNames({ settings, role, syncNames, hasOtherStandbys = false }: SyncNamesFacts): boolean {
  const mayHaveToWait = settings.synchronousModeStrict || hasOtherStandbys
  return role === 'replica' && !syncNames && syncMode(settings) !== 'off' && mayHaveToWait
}

/**
 * The `synchronous_standby_names` of a standby: the placeholder, except in a pause, when a DBA may promote the standby by hand or remove the
 * agent.
 */
export function standbySyncNames({ paused }: ClusterSettings): string {
  return paused ? '' : STRICT_PLACEHOLDER
}

/**
 * The `synchronous_standby_names` that the agent gives the running server, through postgresql.conf or the file of standby-names-file.ts. A value that
 * the user has configured is ignored here.
 */
export function effectiveSyncNames(facts: SyncNamesFacts): string {
  return usesStandbyNames(facts) ? standbySyncNames(facts.settings) : (writtenSyncNames(facts, null) ?? '')
}

/** Whether the agent lets this server commit without a standby, although the mode is synchronous. */
export function mayCommitAlone({ settings, syncNames }: SyncNamesFacts): boolean {
  return syncMode(settings) !== 'off' && !settings.synchronousModeStrict && !syncNames
}

/**
 * Whether commits may be waiting on a primary that the agent lets commit without a standby. Either its checkpointer has not read the empty
 * standby names yet, or an error in a configuration file has made it ignore the reload that took away its placeholder.
 */
export function holdsCommitsNeedlessly(facts: SyncNamesFacts, seen: Observation): boolean {
  const keepsPlaceholder = seen.synchronousStandbyNames === STRICT_PLACEHOLDER && facts.syncNames === null
  return !seen.inRecovery && mayCommitAlone(facts) && (seen.mayWaitWithoutNames === true || keepsPlaceholder)
}

/** Whether this is a primary whose synchronous standby names an earlier agent chose. It must keep them, because the `sync` key relies on them. */
export function inheritsSyncNames({ settings, role, syncNames }: SyncNamesFacts): boolean {
  return syncNames === undefined && syncMode(settings) !== 'off' && roleClass(role) === 'primary'
}
