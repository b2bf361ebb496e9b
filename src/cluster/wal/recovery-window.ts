/*
 * The recovery window is the set of moments to which the backups and the WAL archive can restore the cluster. This file has its types, its JSON form
 * and its text.
 */

import * as s from '../text/schema.ts'
import { parseEpochMs, printTimestamp, printUtcSeconds, utcTimestamp } from '../text/timestamp.ts'

/** Milliseconds since 1970, which the document has in ISO 8601. */
const Moment = s.lazy(() =>
  s.printedBy(
    isoMoment,
    s.parsed(s.text, (text) => (typeof text === 'string' ? parseEpochMs(text) : null)),
  ),
)

/** Moments that can be restored, in milliseconds since 1970. */
export type WindowInterval = s.Output<typeof WindowInterval>
export const WindowInterval = s.lazy(() =>
  s.snakeCase({
    fromMs: s.named('from', Moment),
    /** `null` if the interval is open, or if its last commit could not be read. */
    untilMs: s.named('until', s.orNull(Moment)),
    /** An open interval grows with each segment that is archived. */
    isOpen: s.flag,
  }),
)

/** WAL that the repository lacks or cannot deliver. */
export type WindowGap = s.Output<typeof WindowGap>
export const WindowGap = s.lazy(() =>
  s.snakeCase({
    /** The last moment that can be restored before the gap; `null`: not known. */
    fromMs: s.named('from', s.orNull(Moment)),
    /** The first moment that can be restored after the gap; `null`: no backup has been taken since. */
    untilMs: s.named('until', s.orNull(Moment)),
    /** The name of the missing WAL file, or the first and the last name of a range. */
    missing: s.or(s.line(100, s.anyText), 'None'),
  }),
)

/** What PITR can reach. Both lists are oldest first. */
export type RecoveryWindow = s.Output<typeof RecoveryWindow>
export const RecoveryWindow = s.lazy(() =>
  s.object({
    intervals: s.listOf(WindowInterval),
    gaps: s.listOf(WindowGap),
    /** Why the recovery window is unknown. Both lists are empty in that case. */
    unknown: s.orNull(s.line(400)),
  }),
)

export function unknownWindow(reason: string): RecoveryWindow {
  return { intervals: [], gaps: [], unknown: reason }
}

/** ISO 8601 in UTC, in whole seconds. */
export function isoMoment(ms: number | null): string | null {
  return ms === null ? null : `${printTimestamp(utcTimestamp(ms)).slice(0, 19)}Z`
}

export const windowDocument = s.printer(RecoveryWindow)
export const parseWindow = s.reader(RecoveryWindow)

/** One line for each interval and each gap, oldest first. */
export function windowLines({ intervals, gaps, unknown }: RecoveryWindow): readonly string[] {
  if (unknown !== null) return [`The recovery window is unknown: ${unknown}`]
  // A gap ends where the next interval begins, and is listed before that interval.
  const lines = [
    ...gaps.map((gap) => ({ at: gap.untilMs ?? Number.MAX_VALUE, text: `GAP: ${gapText(gap)}` })),
    ...intervals.map((one) => ({ at: one.fromMs, text: `Can be restored: any moment from ${intervalText(one)}` })),
  ]
  const texts = lines.sort((a, b) => a.at - b.at).map(({ text }) => text)
  return intervals.length === 0 ? ['No moment can be restored', ...texts] : texts
}

function intervalText({ fromMs, untilMs, isOpen }: WindowInterval): string {
  const end = untilMs === null ? 'an unknown time' : printUtcSeconds(untilMs)
  return `${printUtcSeconds(fromMs)} ${isOpen ? 'on' : `to ${end}`}`
}

export function gapText({ fromMs, untilMs, missing }: WindowGap): string {
  const from = fromMs === null ? 'after that WAL' : `after ${printUtcSeconds(fromMs)}`
  const until = untilMs === null ? 'until a new backup is taken' : `and before ${printUtcSeconds(untilMs)}`
  return `WAL ${missing} is missing or damaged in the repository. PITR reaches no moment ${from} ${until}`
}
