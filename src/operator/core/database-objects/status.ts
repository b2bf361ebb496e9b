import type { Texts } from '../kinds/parts.ts'
import { type Condition, type DatabaseStatus, MESSAGE_MAX } from '../kinds/status.ts'
import { type Database, isGenerationObserved } from '../kubernetes.ts'

/** `Pending` waits for the cluster, and ends by itself. `Failed` usually needs a person. The operator keeps trying in both. */
export interface DatabaseState {
  readonly phase: 'Ready' | 'Pending' | 'Failed'
  readonly reason: string
  /** Maps each user to its Secret. */
  readonly secrets?: Texts
}

export const pending = (reason: string): DatabaseState => ({ phase: 'Pending', reason })
export const refused = (reason: string): DatabaseState => ({ phase: 'Failed', reason })

export const isReady = (object: Database): boolean => isGenerationObserved(object) && object.status?.phase === 'Ready'

/** Computes the fields of a Database's status that this state changes. The names of the Secrets stay through a failure, as the Secrets do. */
export function databaseStatus(object: Database, state: DatabaseState, nowIso: string): DatabaseStatus {
  const { phase, secrets } = state
  const reason = state.reason.slice(0, MESSAGE_MAX)
  const observedGeneration = object.metadata?.generation ?? 0
  const status = phase === 'Ready' ? 'True' : 'False'
  const [before] = object.status?.conditions ?? []
  const lastTransitionTime = (before?.status === status && before.lastTransitionTime) || nowIso
  const ready: Condition = {
    type: 'Ready',
    status,
    reason: phase,
    message: reason,
    observedGeneration,
    lastTransitionTime,
  }
  const listed = secrets && Object.entries(secrets).map(([user, name]) => ({ user, name }))
  return { phase, reason, observedGeneration, conditions: [ready], ...(listed ? { secrets: listed } : {}) }
}

/** The cluster or the API server cannot serve a request now, through no fault of the Database. */
export class TemporaryError extends Error {}
