import {
  localDate,
  localTimestamp,
  parseTimestamp,
  printSeconds,
  printTimestamp,
  type Timestamp,
  withLocalZone,
} from '../../cluster/text/timestamp.ts'
import { CtlError } from '../errors.ts'

export { printSeconds }

/** Prints `YYYY-MM-DD HH:MM:SS.fffff`, with five fractional digits as patronictl does. */
export function printMoment(wallMs: number): string {
  const { microsecond } = localTimestamp(wallMs)
  return `${printSeconds(wallMs)}.${String(microsecond).padStart(6, '0').slice(0, 5)}`
}

/** An hour from now, for the examples in prompts: `YYYY-MM-DDTHH:MM`. */
export function exampleTime(wallMs: number): string {
  return printTimestamp({ ...localTimestamp(wallMs + 3_600_000), offsetMinutes: null }).slice(0, 16)
}

/**
 * Parses a time that the user has typed (spec ctl.md 6).
 * @returns `null` for "now"
 * @throws {CtlError} if the text cannot be parsed
 */
export function parseScheduled(text: string | null, wallMs: number): Timestamp | null {
  if (text === null || text === '' || text === 'now') return null
  const parsed = parseTimestamp(text, localDate(wallMs))
  // A time with a zone abbreviation such as EST is refused too, because such abbreviations are ambiguous.
  if (!parsed || (parsed.offsetMinutes === null && /(?:\d|[ap]m)\s*(?!am$|pm$)[a-z]{3,5}$/i.test(text)))
    throw new CtlError(
      `Unable to parse scheduled timestamp (${text}). It should be in an unambiguous format (e.g. ISO 8601)`,
    )
  return withLocalZone(parsed)
}
