import type { Json } from '../text/json.ts'
import { epochMs, localDate, parseTimestamp, type Timestamp } from '../text/timestamp.ts'

/** These operations can be scheduled. The word appears in the error messages. */
export type Schedulable = 'switchover' | 'restart'

export type ScheduleCheck =
  | { readonly kind: 'at'; readonly at: Timestamp }
  | { readonly kind: 'refused'; readonly status: 400 | 422; readonly text: string }

/**
 * A scheduled time must be readable, have a time zone and not lie in the past. The refusals have the texts that clients know (spec
 * rest-api.md 11.1 and 13.1 row 5).
 */
export function checkSchedule(value: Json, what: Schedulable, nowWallMs: number): ScheduleCheck {
  const at = typeof value === 'string' ? parseTimestamp(value, localDate(nowWallMs)) : null
  if (!at) {
    const text = 'Unable to parse scheduled timestamp. It should be in an unambiguous format, e.g. ISO 8601'
    return { kind: 'refused', status: 422, text }
  }
  const dueMs = epochMs(at)
  if (dueMs === null)
    return { kind: 'refused', status: 400, text: `Timezone information is mandatory for the scheduled ${what}` }
  return dueMs < nowWallMs
    ? { kind: 'refused', status: 422, text: `Cannot schedule ${what} in the past` }
    : { kind: 'at', at }
}
