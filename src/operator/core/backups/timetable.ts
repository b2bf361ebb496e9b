import { lastDueMs, nextDueMs, parseSchedule } from '../../../cluster/settings/backup-plan.ts'

/** The times of a schedule around now, in milliseconds since 1970: `lastMs <= now < nextMs`. */
export interface DueTimes {
  readonly lastMs: number
  readonly nextMs: number
}

/** @returns `null` if the text is no valid schedule */
export function dueTimes(text: string, nowMs: number): DueTimes | null {
  const schedule = parseSchedule(text)
  return schedule && { lastMs: lastDueMs(schedule, nowMs), nextMs: nextDueMs(schedule, nowMs) }
}
