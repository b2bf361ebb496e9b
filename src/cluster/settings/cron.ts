// Parses cron expressions, and finds their due times in UTC without reading a clock.

import { CronPattern, Cron as Schedule } from 'croner'

/** An expression as the cron library reads it. This is plain data, because settings are compared as JSON. */
export interface Cron {
  readonly pattern: string
  /** A day must fit both the date and the weekday, not just one of them. */
  readonly needsBoth: boolean
}

const OPTIONS = { mode: '5-or-6-parts', sloppyRanges: true, utcOffset: 0 } as const
/** The longest cron expression that is accepted. It is enough to list every value of every field. */
const LENGTH_MAX = 1000
/** How many values each field has, from the seconds to the weekdays. */
const FIELD_SIZES = [60, 60, 24, 31, 12, 7]
/**
 * Matches one item of a field's list: `*`, a number, a name or a range, with an optional step. The cron library also knows `L`, `W`, `#`, `?` and
 * `+`, which are refused because standard cron lacks them.
 */
const PLAIN_PART = /^(?:\*|(?:\d+|[a-z]{3})(?:-(?:\d+|[a-z]{3}))?)(?:\/\d+)?$/i

/** Returns the last due time up to `nowMs` for direction -1, or the next one after it for 1. It is infinite for a date that never comes. */
export function nearestMs({ pattern, needsBoth }: Cron, nowMs: number, direction: 1 | -1): number {
  // Without a function to call, this starts no timer.
  const cron = new Schedule(pattern, { ...OPTIONS, domAndDow: needsBoth })
  // The library leaves out the second that it is given, in both directions.
  // oxlint-disable-next-line no-restricted-globals -- given a time, it reads no clock
  const from = new Date(direction === 1 ? nowMs : Math.floor(nowMs / 1000 + 1) * 1000)
  const due = direction === 1 ? cron.nextRun(from) : cron.previousRuns(1, from)[0]
  return due?.getTime() ?? direction * Number.POSITIVE_INFINITY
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
  // The rule of cron: if neither the date (`fields[3]`) nor the weekday (`fields[5]`) begins with `*`, a day need fit only one of them.
  const needsBoth = isShortForm || [fields[3], fields[5]].some((field) => field?.startsWith('*'))
  const pattern = isShortForm ? text : fields.map(forLibrary).join(' ')
  try {
    const seconds = new CronPattern(pattern, undefined, OPTIONS).second.filter(Boolean)
    return seconds.length === 1 ? { pattern, needsBoth } : null
  } catch {
    return null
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
