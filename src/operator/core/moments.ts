import { epochMs, parseTimestamp, printTimestamp, utcTimestamp } from '../../cluster/text/timestamp.ts'

/** Prints a time as Kubernetes does: `2026-12-17T17:21:30Z`. Such texts sort in the order of their times. */
export function printMoment(wallMs: number): string {
  return `${printTimestamp(utcTimestamp(wallMs)).slice(0, 19)}Z`
}

/** @returns milliseconds since 1970, or `null` if the text is no time with a zone */
export function momentMs(text: string): number | null {
  const at = parseTimestamp(text)
  return at && epochMs(at)
}
