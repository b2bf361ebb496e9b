// Parses cron expressions, and finds their due times in UTC without reading a clock.

import { CronPattern } from 'croner'
import { utcTimestamp } from '../text/timestamp.ts'

/** A parsed expression. `dates` are the days of the month, `months` count from 1, and `weekdays` from 0 for Sunday. */
export interface Cron {
  /** The due times of a day, in milliseconds since midnight and in ascending order. */
  readonly timesMs: readonly number[]
  readonly dates: readonly number[]
  readonly months: readonly number[]
  readonly weekdays: readonly number[]
  /** A day must fit both `dates` and `weekdays`, not just one of them. */
  readonly needsBoth: boolean
}

const DAY_MS = 86_400_000
/** How many days are searched for a due time. February 29 may come only once in eight years. */
const DAYS_MAX = 8 * 366
/** The longest cron expression that is accepted. It is enough to list every value of every field. */
const LENGTH_MAX = 1000
/** 1 January 1970 was a Thursday. */
const EPOCH_WEEKDAY = 4
/** How many values each field has, from the seconds to the weekdays. */
const FIELD_SIZES = [60, 60, 24, 31, 12, 7]
/**
 * Matches one item of a field's list: `*`, a number, a name or a range, with an optional step. The cron library also knows `L`, `W`, `#`, `?` and
 * `+`, which are refused because standard cron lacks them.
 */
const PLAIN_PART = /^(?:\*|(?:\d+|[a-z]{3})(?:-(?:\d+|[a-z]{3}))?)(?:\/\d+)?$/i

/** Returns the last due time up to `nowMs` for direction -1, or the next one after it for 1. It is infinite for a date that never comes. */
export function nearestMs(cron: Cron, nowMs: number, direction: 1 | -1): number {
  for (let distance = 0; distance <= DAYS_MAX; distance++) {
    const day = Math.floor(nowMs / DAY_MS) + direction * distance
    const due = isDue(cron, day) ? cron.timesMs.map((ms) => day * DAY_MS + ms) : []
    const found = direction === 1 ? due.find((ms) => ms > nowMs) : due.findLast((ms) => ms <= nowMs)
    if (found !== undefined) return found
  }
  return direction * Number.POSITIVE_INFINITY
}

/**
 * Parses five fields, or six if the first is a single value for the seconds, or a short form such as `@daily`. Times are always UTC.
 * @returns `null` if the text is no cron expression, or names a date that never comes
 */
export function parseCron(text: string): Cron | null {
  const cron = text.length > LENGTH_MAX ? null : parseFields(text.trim())
  return cron && Number.isFinite(nearestMs(cron, 0, 1)) ? cron : null
}

function parseFields(text: string): Cron | null {
  const given = text.split(/\s+/)
  const fields = given.length === FIELD_SIZES.length - 1 ? ['0', ...given] : given
  const isShortForm = /^@[a-z]+$/.test(text)
  if (!isShortForm && !fields.flatMap((field) => field.split(',')).every((part) => PLAIN_PART.test(part))) return null
  const pattern = patternOf(isShortForm ? text : fields.map(forLibrary).join(' '))
  const [second, ...more] = pattern ? valuesOf(pattern.second, 0) : []
  if (!pattern || second === undefined || more.length > 0) return null
  const minutes = valuesOf(pattern.minute, 0)
  return {
    timesMs: valuesOf(pattern.hour, 0).flatMap((hour) =>
      minutes.map((minute) => ((hour * 60 + minute) * 60 + second) * 1000),
    ),
    dates: valuesOf(pattern.day, 1),
    months: valuesOf(pattern.month, 1),
    weekdays: valuesOf(pattern.dayOfWeek, 0),
    // The rule of cron: if neither the date (`fields[3]`) nor the weekday (`fields[5]`) begins with `*`, a day need fit only one of them.
    needsBoth: isShortForm || [fields[3], fields[5]].some((field) => field?.startsWith('*')),
  }
}

/**
 * Rewrites a field that earlier releases accepted, and that the cron library refuses or reads differently. A step larger than the field's range is
 * reduced to that range. Among the weekdays, `1/2` becomes `1-7/2`, and `0-sun` becomes `0-0`, which is Sunday only.
 */
function forLibrary(field: string, index: number): string {
  const size = FIELD_SIZES[index] ?? 1
  const bounded = field.replace(/(?<=\/)\d+/g, (step) => String(Math.min(Number(step), size)))
  return index === 5 ? bounded.replace(/(?<=^|,)(\w+)\//g, '$1-7/').replace(/\b0+-sun/gi, '0-0') : bounded
}

/** Only the cron library's parser is used, because its scheduler reads the real clock. */
function patternOf(text: string): CronPattern | null {
  try {
    return new CronPattern(text, undefined, { mode: '5-or-6-parts', sloppyRanges: true })
  } catch {
    return null
  }
}

/** Turns the cron library's flags, one for each possible value of a field, into the chosen values. The first flag stands for `lowest`. */
function valuesOf(flags: readonly number[], lowest: number): readonly number[] {
  return flags.flatMap((flag, index) => (flag ? [lowest + index] : []))
}

/** @param day the number of days since 1970 */
function isDue({ dates, months, weekdays, needsBoth }: Cron, day: number): boolean {
  const at = utcTimestamp(day * DAY_MS)
  const fits = [dates.includes(at.day), weekdays.includes((day + EPOCH_WEEKDAY) % 7)]
  return months.includes(at.month) && (needsBoth ? !fits.includes(false) : fits.includes(true))
}
