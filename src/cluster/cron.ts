import { utcTimestamp } from './timestamp.ts'

export interface Cron {
  /** Since midnight, ascending. */
  readonly timesMs: readonly number[]
  readonly dates: readonly number[]
  readonly months: readonly number[]
  readonly weekdays: readonly number[]
  /** A day must fit both `dates` and `weekdays`, not just one of them. */
  readonly needsBoth: boolean
}

const DAY_MS = 86_400_000
/** From one 29 February to the next. */
const DAYS_MAX = 8 * 366
/** Enough to list every value of every field. */
const LENGTH_MAX = 1000
const THURSDAY = 4
const RANGES = [
  [0, 59],
  [0, 59],
  [0, 23],
  [1, 31],
  [1, 12],
  [0, 7],
] as const
/** By field: the words for its values, from the lowest on. */
const NAMES = ['', '', '', '', 'jan feb mar apr may jun jul aug sep oct nov dec', 'sun mon tue wed thu fri sat']
const SHORT_FORMS = new Map([
  ['@hourly', '0 * * * *'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@weekly', '0 0 * * 0'],
  ['@monthly', '0 0 1 * *'],
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
])

/** The last due time up to `nowMs` (-1), or the first one after it (1); infinite for a day that never comes. */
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
 * Five fields, or six with one second first, or a short form such as `@daily`. Always UTC.
 * @returns `null`: it is no cron expression, or names a day that never comes
 */
export function parseCron(text: string): Cron | null {
  const cron = text.length > LENGTH_MAX ? null : parseFields(SHORT_FORMS.get(text.trim()) ?? text)
  return cron && Number.isFinite(nearestMs(cron, 0, 1)) ? cron : null
}

function parseFields(text: string): Cron | null {
  const given = text.trim().split(/\s+/)
  const fields = given.length === RANGES.length - 1 ? ['0', ...given] : given
  if (fields.length !== RANGES.length) return null
  const [seconds, minutes, hours, dates, months, weekdays] = RANGES.map(([min, max], at) =>
    parseField(withNumbers(fields[at] ?? '', NAMES[at] ?? '', min), min, max),
  )
  if (seconds?.length !== 1 || !minutes || !hours || !dates || !months || !weekdays) return null
  const [second = 0] = seconds
  // The rule of cron: where both the date and the weekday are named, one of them is enough.
  const needsBoth = [fields[3], fields[5]].some((field) => field?.startsWith('*'))
  return {
    timesMs: hours.flatMap((hour) => minutes.map((minute) => ((hour * 60 + minute) * 60 + second) * 1000)),
    dates,
    months,
    weekdays,
    needsBoth,
  }
}

/** @param day since 1970 */
function isDue({ dates, months, weekdays, needsBoth }: Cron, day: number): boolean {
  const at = utcTimestamp(day * DAY_MS)
  const fits = [dates.includes(at.day), weekdays.some((weekday) => weekday % 7 === (day + THURSDAY) % 7)]
  return months.includes(at.month) && (needsBoth ? !fits.includes(false) : fits.includes(true))
}

function withNumbers(field: string, names: string, min: number): string {
  return field.replace(/\w+/g, (word) => {
    const index = names.split(' ').indexOf(word.toLowerCase())
    return index < 0 ? word : String(min + index)
  })
}

function parseField(field: string, min: number, max: number): readonly number[] | null {
  const values = new Set<number>()
  for (const part of field.split(',')) {
    const found = /^(?:\*|(\d{1,2})(?:-(\d{1,2}))?)(?:\/([1-9]\d?))?$/.exec(part)
    if (!found) return null
    const [, first, last, step] = found
    const from = Number(first ?? min)
    const to = Number(last ?? (first === undefined || step !== undefined ? max : from))
    if (from < min || to > max || from > to) return null
    for (let value = from; value <= to; value += Number(step ?? 1)) values.add(value)
  }
  return [...values].sort((a, b) => a - b)
}
