import { entriesOf } from '../kinds/field.ts'

/** A maintenance window recurs each day or each week. */
export interface Window {
  readonly periodMs: number
  /** The offset from the beginning of the period, in UTC. */
  readonly beginMs: number
  readonly lengthMs: number
}

const MINUTE_MS = 60_000
const DAY_MS = 1440 * MINUTE_MS
/** The list begins with Thursday, the weekday of 1 January 1970, so that a day's index is its offset within the weekly period. */
const DAYS = ['Thu', 'Fri', 'Sat', 'Sun', 'Mon', 'Tue', 'Wed']
const TIME = '((?:[01]?[0-9]|2[0-3]):[0-5][0-9])'
export const WINDOW = new RegExp(`^(?:(${DAYS.join('|')}):)?${TIME}-${TIME}$`)

/** Returns the manifest's windows, or else those of the settings. A window includes its last minute, and may go past midnight. */
export function windowsOf(
  own: readonly string[] | undefined,
  settings: { readonly enable_maintenance_windows: boolean; readonly maintenance_windows: string },
): readonly Window[] {
  if (!settings.enable_maintenance_windows) return []
  const msOf = (time: string): number => (Number(time.slice(0, -3)) * 60 + Number(time.slice(-2))) * MINUTE_MS
  return (own?.length ? own : entriesOf(settings.maintenance_windows)).flatMap((text) => {
    const [, day, from, to] = WINDOW.exec(text) ?? []
    if (!from || !to) return []
    return {
      periodMs: day ? 7 * DAY_MS : DAY_MS,
      beginMs: (day ? DAYS.indexOf(day) * DAY_MS : 0) + msOf(from),
      lengthMs: ((msOf(to) - msOf(from) + DAY_MS) % DAY_MS) + MINUTE_MS,
    }
  })
}

/** Returns 0 while maintenance is allowed. */
export function msUntilWindow(windows: readonly Window[], nowMs: number): number {
  if (isInWindow(windows, nowMs)) return 0
  return Math.min(...windows.map(({ periodMs, beginMs }) => periodMs - ((nowMs - beginMs) % periodMs)))
}

/** Without windows, maintenance is allowed at any time. */
export function isInWindow(windows: readonly Window[], nowMs: number): boolean {
  return (
    windows.length === 0 || windows.some(({ periodMs, beginMs, lengthMs }) => (nowMs - beginMs) % periodMs < lengthMs)
  )
}
