import type { JsonObject } from '../cluster/text/json.ts'

/** The member's part in `matriarchctl backups --setup`. Each method returns a text for a refusal. */
export interface BackupStorageApi {
  /** What this member has installed. No secret is in it. */
  state(signal: AbortSignal): Promise<JsonObject | string>
  /** The storage with that ID, secrets included, for a member that lacks it. */
  share(id: string, isGuarded: boolean): JsonObject | string
  /** One step of the check. It changes no configuration. */
  step(request: JsonObject, isGuarded: boolean, signal: AbortSignal): Promise<JsonObject | string>
}
