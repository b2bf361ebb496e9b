import { epochMs, parseTimestamp, printTimestamp, utcTimestamp } from '../../cluster/text/timestamp.ts'

/** As Kubernetes writes a time: `2026-12-17T17:21:30Z`. Such texts sort as their times do. */
export function printMoment(wallMs: number): string {
  return `${printTimestamp(utcTimestamp(wallMs)).slice(0, 19)}Z`
}

/** @returns milliseconds since 1970; `null`: it is no time with a zone */
export function momentMs(text: string): number | null {
  const at = parseTimestamp(text)
  return at && epochMs(at)
}
