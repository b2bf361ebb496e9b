import { isObject, type JsonObject, parseJson } from '../text/json.ts'
import { inOneLine } from '../text/values.ts'
import type { StoredValue, Version } from './stored.ts'

const REFUSAL_MAX = 500

/** The `failover` key: a wish of the operator (spec dcs.md 2.9). It is pending when it names a leader or a candidate. */
export interface FailoverRequest {
  readonly version: Version | null
  /** Present: a switchover away from this member. */
  readonly leader: string | null
  readonly candidate: string | null
  /** Of a switchover without a candidate: the site of the next leader. */
  readonly site?: string
  /** As written; ISO 8601 with an offset when it is right. */
  readonly scheduledAt: string | null
  /** Only if no client notices it. Patroni ignores the key. */
  readonly gentle?: true
  /** Also to a member that lacks logical slots. Patroni ignores the key. */
  readonly allowSlotLoss?: true
  /** `matriarchctl recover` wrote it. Only `why` uses that. */
  readonly recovery?: true
  /** Of a blank key: why the leader refused the last request. Patroni ignores it. */
  readonly refusal?: string
}

export function parseFailoverRequest(stored: StoredValue | undefined): FailoverRequest | null {
  if (!stored) return null
  const parsed = parseJson(stored.text)
  if (parsed === undefined) {
    const [leader = '', candidate = ''] = stored.text.split(':').map((part) => part.trim())
    return { version: stored.version, leader: leader || null, candidate: candidate || null, scheduledAt: null }
  }
  const document = isObject(parsed) ? parsed : {}
  const text = (key: string): string | null => {
    const value = document[key]
    return typeof value === 'string' && value !== '' ? value : null
  }
  const refusal = text('refusal')
  const site = text('member') === null ? text('site') : null
  return {
    version: stored.version,
    leader: text('leader'),
    candidate: text('member'),
    ...(site === null ? {} : { site }),
    scheduledAt: text('scheduled_at'),
    ...(document['gentle'] === true ? { gentle: true } : {}),
    ...(document['allow_slot_loss'] === true ? { allowSlotLoss: true } : {}),
    ...(document['recovery'] === true ? { recovery: true } : {}),
    ...(refusal === null ? {} : { refusal: inOneLine(refusal, REFUSAL_MAX) }),
  }
}

export function printFailoverRequest(request: Omit<FailoverRequest, 'version'>): JsonObject {
  return {
    ...(request.leader ? { leader: request.leader } : {}),
    ...(request.candidate ? { member: request.candidate } : {}),
    ...(request.site ? { site: request.site } : {}),
    ...(request.scheduledAt ? { scheduled_at: request.scheduledAt } : {}),
    ...(request.gentle ? { gentle: true } : {}),
    ...(request.allowSlotLoss ? { allow_slot_loss: true } : {}),
    ...(request.recovery ? { recovery: true } : {}),
    ...(request.refusal ? { refusal: request.refusal } : {}),
  }
}

/** @returns the request when there is something to do, else `null`: a blank key is the usual state. */
export function pending(request: FailoverRequest | null): FailoverRequest | null {
  return request && (request.leader || request.candidate) ? request : null
}

export type FailoverAction = 'switchover' | 'manual failover' | 'failover'

/** How messages name it: `failover` stands for "nobody asked". */
export function actionName(request: FailoverRequest | null): FailoverAction {
  const asked = pending(request)
  if (!asked) return 'failover'
  return asked.leader ? 'switchover' : 'manual failover'
}

/** The action's name without `manual `. */
export function bareAction(action: FailoverAction): 'switchover' | 'failover' {
  return action === 'switchover' ? 'switchover' : 'failover'
}

/** `manual failover` -> `Manual Failover`. */
export function titleCase(words: string): string {
  return words.replace(/\b[a-z]/g, (c) => c.toUpperCase())
}
