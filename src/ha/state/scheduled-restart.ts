import type { JsonObject } from '../../cluster/text/json.ts'

/** A restart that a user has scheduled. */
export interface ScheduledRestart extends RestartConditions {
  readonly at: string
  /** The request as the user sent it. */
  readonly request: JsonObject
  readonly timeoutMs: number | null
  /** When the server had started at the time of the request. If it has restarted since, the scheduled restart is dropped. */
  readonly postmasterStartTime: string | null
}

/**
 * A requested restart happens only if the server has this role, a version below `postgresVersion`, and with `restartPending` a setting that needs a
 * restart. `null` means no condition.
 */
export interface RestartConditions {
  readonly role: string | null
  readonly postgresVersion: string | null
  readonly restartPending: boolean
}
