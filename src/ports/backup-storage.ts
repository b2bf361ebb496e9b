import type { JsonObject } from '../cluster/text/json.ts'

/**
 * The member's part in `matriarchctl backups --setup`. The storage settings say where the backup repository is, and may hold secrets. `isGuarded`
 * means that the REST server demands a password or a client certificate; without that, no secret is accepted or given out. A method that refuses
 * returns its reason as a string.
 */
export interface BackupStorageApi {
  /** Describes what this member has installed, without any secret. */
  state(signal: AbortSignal): Promise<JsonObject | string>
  /** Returns the storage settings with that ID, including their secrets, for a member that lacks them. */
  share(id: string, isGuarded: boolean): JsonObject | string
  /** Runs one step of the storage check, which changes no configuration. */
  runSetupStep(request: JsonObject, isGuarded: boolean, signal: AbortSignal): Promise<JsonObject | string>
}
