import { bytesText, spanText } from '../cluster/text/quantities.ts'
import { epochMs, parseTimestamp } from '../cluster/text/timestamp.ts'

/** Formats a time from `GET /backups` as `2026-12-17 02:00:11 UTC`. */
export function shownMoment(time: string): string {
  return /^[\d-]{10}T[\d:]{8}Z$/.test(time) ? time.replace('T', ' ').replace('Z', ' UTC') : 'unknown'
}

/** Formats a time as its age, such as `3 h ago`. */
export function ago(time: string, nowMs: number): string {
  const at = parseTimestamp(time)
  const then = at && epochMs(at)
  return then === null ? 'at an unknown time' : `${spanText(nowMs - then)} ago`
}

/** The cell of a table for a size, which is empty if the size is unknown. */
export function sizeCell(bytes: number | null | undefined): string {
  return typeof bytes === 'number' && bytes >= 0 ? bytesText(bytes) : ''
}
