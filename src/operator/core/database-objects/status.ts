import type { JsonObject } from '../../../cluster/text/json.ts'
import { isGenerationObserved, listAt, textAt, valueAt } from '../fields.ts'

/** `Pending` waits for the cluster, and ends by itself. `Failed` usually needs a person. The operator keeps trying in both. */
export interface DatabaseState {
  readonly phase: 'Ready' | 'Pending' | 'Failed'
  readonly reason: string
  /** Maps each user to its Secret. */
  readonly secrets?: Readonly<Record<string, string>>
}

export const pending = (reason: string): DatabaseState => ({ phase: 'Pending', reason })
export const refused = (reason: string): DatabaseState => ({ phase: 'Failed', reason })

const REASON_MAX = 1000

export const isReady = (object: JsonObject): boolean =>
  isGenerationObserved(object) && textAt(object, 'status', 'phase') === 'Ready'

/** Computes the fields of a Database's status that this state changes. The names of the Secrets stay through a failure, as the Secrets do. */
export function databaseStatus(object: JsonObject, state: DatabaseState, nowIso: string): JsonObject {
  const { phase, secrets } = state
  const reason = state.reason.slice(0, REASON_MAX)
  const observedGeneration = valueAt(object, 'metadata', 'generation') ?? 0
  const status = phase === 'Ready' ? 'True' : 'False'
  const [before] = listAt(object, 'status', 'conditions')
  const lastTransitionTime = (textAt(before, 'status') === status && textAt(before, 'lastTransitionTime')) || nowIso
  const ready = { type: 'Ready', status, reason: phase, message: reason, observedGeneration, lastTransitionTime }
  const listed = secrets && Object.entries(secrets).map(([user, name]) => ({ user, name }))
  return { phase, reason, observedGeneration, conditions: [ready], ...(listed ? { secrets: listed } : {}) }
}
