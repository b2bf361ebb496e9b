import type { JsonObject } from '../../cluster/text/json.ts'

/** A restart that a user has scheduled. */
export interface ScheduledRestart extends RestartConditions {
  readonly at: string
  /** The request as the user sent it. */
  readonly request: JsonObject
  readonly timeoutMs: number | null
  readonly postmasterStartTime: string | null
}

export interface RestartConditions {
  readonly role: string | null
  readonly postgresVersion: string | null
  readonly restartPending: boolean
}
