/**
 * Formats the values that `matriarchctl query` prints. Scripts parse that output, so tables show each type as patronictl does, in Python's notation.
 */

import { parse as parseArray } from 'postgres-array'
import { type Json, parseJson } from '../../cluster/text/json.ts'
import { textForm } from '../../cluster/text/values.ts'

type SqlArray = readonly (string | null | SqlArray)[]

/** These constants are type OIDs from `pg_type`. */
const BOOLEAN = 16
const INTEGERS = [20, 21, 23, 26]
const FLOATS = [700, 701]
const NUMERIC = 1700
const JSON_TYPES = [114, 3802]
const TIMES = [1083, 1266, 1114, 1184]
const INTERVAL = 1186

/** Maps the OID of an array type to that of its element type. Arrays of other types stay text. */
const ELEMENTS: Readonly<Record<number, number>> = {
  1000: BOOLEAN,
  1005: 21,
  1007: 23,
  1016: 20,
  1028: 26,
  1021: 700,
  1022: 701,
  1231: NUMERIC,
  1009: 25,
  1041: 869,
  651: 650,
  1015: 1043,
  1014: 1042,
  1002: 18,
  1003: 19,
  1182: 1082,
  1183: 1083,
  1115: 1114,
  1185: 1184,
  1187: INTERVAL,
  199: 114,
  3807: 3802,
}

/** Prints a value as patronictl does in tables: `None`, `True`, `1.0`, `['a', None]` (spec ctl.md 8.4). */
export function printValue(text: string | null, typeOid: number): string {
  if (text === null) return 'None'
  const element = ELEMENTS[typeOid]
  if (element !== undefined && text.endsWith('}')) return printArray(parseArray(text), element)
  if (typeOid === BOOLEAN) return text === 't' ? 'True' : 'False'
  if (FLOATS.includes(typeOid)) return printFloat(text)
  if (TIMES.includes(typeOid)) return printTime(text)
  if (typeOid === INTERVAL) return printInterval(text)
  if (JSON_TYPES.includes(typeOid)) return textForm(parseJson(text) ?? text)
  return text
}

function printArray(array: SqlArray, element: number): string {
  const items = array.map((item) => {
    if (item === null) return 'None'
    if (typeof item !== 'string') return printArray(item, element)
    const printed = printValue(item, element)
    if (element === NUMERIC) return `Decimal('${printed}')`
    const isPlain = element === BOOLEAN || INTEGERS.includes(element) || FLOATS.includes(element)
    // A JSON value in a list is quoted only if it is a string.
    if (JSON_TYPES.includes(element)) return textForm([parseJson(item) ?? item]).slice(1, -1)
    // `textForm` prints a list in Python's notation, so a list of one item without its brackets is that item in Python's quotes.
    return isPlain ? printed : textForm([printed]).slice(1, -1)
  })
  return `[${items.join(', ')}]`
}

/** Prints the shortest form that parses to the same number, as Python does: `1.0`, `0.1`, `1e+16`, `1e-05`. */
function printFloat(text: string): string {
  const value = Number(text)
  if (Number.isNaN(value)) return 'nan'
  if (!Number.isFinite(value)) return value > 0 ? 'inf' : '-inf'
  const [mantissa = '', exponent = '0'] = value.toExponential().split('e')
  const power = Number(exponent)
  if (value !== 0 && (power < -4 || power >= 16)) {
    return `${mantissa}e${power < 0 ? '-' : '+'}${String(Math.abs(power)).padStart(2, '0')}`
  }
  return Number.isInteger(value) ? `${Object.is(value, -0) ? '-0' : value}.0` : String(value)
}

/** Pads fractional seconds to six digits, and adds the minutes to a UTC offset. */
function printTime(text: string): string {
  return text
    .replace(/(:\d{2})\.(\d{1,6})/, (_, seconds: string, fraction: string) => `${seconds}.${fraction.padEnd(6, '0')}`)
    .replace(/([+-]\d{2})$/, '$1:00')
}

const DAY_US = 86_400_000_000

/**
 * Prints an interval as Python does: `1 day, 2:03:04`. A year has 365 days and a month 30.
 * A negative interval has a negative number of days and a positive time.
 */
function printInterval(text: string): string {
  const parts =
    /^(?:(-?\d+) years? ?)?(?:(-?\d+) mons? ?)?(?:(-?\d+) days? ?)?(?:([+-]?)(\d+):(\d{2}):(\d{2})(?:\.(\d+))?)?$/.exec(
      text,
    )
  if (!parts) return text
  const [, years = '0', months = '0', days = '0', sign, hours = '0', minutes = '0', seconds = '0', fraction = ''] =
    parts
  const time =
    ((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1_000_000 + Number(fraction.padEnd(6, '0'))
  const whole = Number(years) * 365 + Number(months) * 30 + Number(days)
  const totalUs = whole * DAY_US + (sign === '-' ? -time : time)
  const dayCount = Math.floor(totalUs / DAY_US)
  const restUs = totalUs - dayCount * DAY_US
  const two = (n: number): string => String(n).padStart(2, '0')
  const secondsOfDay = Math.floor(restUs / 1_000_000)
  const micros = restUs % 1_000_000
  const clock = `${Math.floor(secondsOfDay / 3600)}:${two(Math.floor(secondsOfDay / 60) % 60)}:${two(secondsOfDay % 60)}`
  const exact = micros === 0 ? clock : `${clock}.${String(micros).padStart(6, '0')}`
  return dayCount === 0 ? exact : `${dayCount} day${Math.abs(dayCount) === 1 ? '' : 's'}, ${exact}`
}

/** Converts a value for JSON and YAML output. A value that these formats cannot hold exactly stays PostgreSQL's text. */
export function jsonValue(text: string | null, typeOid: number): Json {
  if (text === null) return null
  const element = ELEMENTS[typeOid]
  if (element !== undefined && text.endsWith('}')) return jsonArray(parseArray(text), element)
  if (typeOid === BOOLEAN) return text === 't'
  if (INTEGERS.includes(typeOid)) return Number.isSafeInteger(Number(text)) ? Number(text) : text
  if (FLOATS.includes(typeOid)) return Number.isFinite(Number(text)) ? Number(text) : text
  if (typeOid === NUMERIC) return String(Number(text)) === text ? Number(text) : text
  if (JSON_TYPES.includes(typeOid)) return parseJson(text) ?? text
  return text
}

function jsonArray(array: SqlArray, element: number): Json {
  return array.map((item) =>
    item === null || typeof item === 'string' ? jsonValue(item, element) : jsonArray(item, element),
  )
}
