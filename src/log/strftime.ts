import library from 'strftime'

/** The patterns for which the library differs from C's default locale. */
const CORRECTED: Readonly<Record<string, (date: Date) => string>> = {
  '%c': () => '%a %b %e %H:%M:%S %Y',
  '%X': () => '%H:%M:%S',
  // Around midnight, the library is one day off.
  '%j': (date) => library('%j', new Date(new Date(date).setHours(12))),
  // A zone's abbreviation needs Intl, which would cost the agent 8 MB.
  '%Z': (date) => (date.getTimezoneOffset() === 0 ? 'UTC' : '%z'),
}

/** `YYYY-MM-DD HH:MM:SS,mmm` in local time: what log lines begin with by default (spec configuration.md 13.1). */
export function defaultTime(wallMs: number): string {
  return library('%F %T,%L', new Date(wallMs))
}

/** Formats local time as C's strftime does. */
export function strftime(format: string, wallMs: number): string {
  const date = new Date(wallMs)
  const corrected = format.replace(/%./g, (pattern) => CORRECTED[pattern]?.(date) ?? pattern)
  return library(corrected, date)
}
