import { parseJson } from '../text/json.ts'
import * as s from '../text/schema.ts'
import type { StoredValue, Version } from './stored.ts'

const REFUSAL_MAX = 500

/** The `failover` key holds an operator's request (spec dcs.md 2.9). The request is pending when it names a leader or a candidate. */
export type FailoverRequest = s.Output<typeof FailoverKey> & { readonly version: Version | null }
export const FailoverKey = s.lazy(() =>
  s.snakeCase({
    /** A request that names a leader is a switchover away from that member. */
    leader: s.sparse(s.orNull(s.nonEmptyText)),
    candidate: s.named('member', s.sparse(s.orNull(s.nonEmptyText))),
    /** A switchover without a candidate may name the site of the next leader. */
    site: s.sparse(s.orAbsent(s.nonEmptyText)),
    /** When a scheduled switchover is due. The text is kept as it was written; a valid one is ISO 8601 with a UTC offset. */
    scheduledAt: s.sparse(s.orNull(s.nonEmptyText)),
    /** The leader refuses the switchover rather than end a client's transaction. Patroni ignores the field. */
    gentle: s.mark,
    /** The switchover goes ahead even if the candidate lacks logical slots. Patroni ignores the field. */
    allowSlotLoss: s.mark,
    /** The switchover goes ahead even if the candidate is unfit (reports/fitness.ts). */
    allowUnfit: s.mark,
    /** The caller of a manual failover has stated that the old primary is down, so the candidate does not wait out its silence. */
    oldPrimaryIsDown: s.mark,
    /** `matriarchctl recover` wrote the request. Only `matriarchctl why` uses this field. */
    recovery: s.mark,
    /** When the leader refuses a request, it blanks the key and leaves its reason here. Patroni ignores the field. */
    refusal: s.sparse(s.orAbsent(s.line(REFUSAL_MAX, s.nonEmptyText))),
  }),
)

export function parseFailoverRequest(stored: StoredValue | undefined): FailoverRequest | null {
  if (!stored) return null
  const parsed = parseJson(stored.text)
  if (parsed === undefined) {
    // A value that is not JSON has the oldest form, `leader:candidate`.
    const [leader = '', candidate = ''] = stored.text.split(':').map((part) => part.trim())
    return { version: stored.version, leader: leader || null, candidate: candidate || null, scheduledAt: null }
  }
  const { site, ...request } = s.readFields(FailoverKey, parsed)
  // A site counts only without a candidate.
  return { version: stored.version, ...request, ...(site && request.candidate === null && { site }) }
}

export const printFailoverRequest = s.printer(FailoverKey)

/** @returns `null` if the key is missing or blank, which is its usual state */
export function pendingRequest(request: FailoverRequest | null): FailoverRequest | null {
  return request && (request.leader || request.candidate) ? request : null
}

export type FailoverAction = 'switchover' | 'manual failover' | 'failover'

/** Messages call the action by this name. A plain `failover` is an automatic one, without a request. */
export function actionName(request: FailoverRequest | null): FailoverAction {
  const asked = pendingRequest(request)
  if (!asked) return 'failover'
  return asked.leader ? 'switchover' : 'manual failover'
}

/** The name of the action without the word `manual`. */
export function bareAction(action: FailoverAction): 'switchover' | 'failover' {
  return action === 'switchover' ? 'switchover' : 'failover'
}

/** Turns `manual failover` into `Manual Failover`. */
export function titleCase(words: string): string {
  return words.replace(/\b[a-z]/g, (c) => c.toUpperCase())
}
