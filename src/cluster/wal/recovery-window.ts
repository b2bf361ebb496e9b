/*
 * The recovery window is the set of moments to which the backups and the WAL archive can restore the cluster. This file has its types, its JSON form
 * and its text.
 */
import { isObject, type Json, type JsonObject } from '../text/json.ts'
import { epochMs, parseTimestamp, printTimestamp, printUtcSeconds, utcTimestamp } from '../text/timestamp.ts'
import { inOneLine, textForm } from '../text/values.ts'

/** Moments that can be restored, in milliseconds since 1970. */
export interface WindowInterval {
  readonly fromMs: number
  /** `null` if the interval is open, or if its last commit could not be read. */
  readonly untilMs: number | null
  /** An open interval grows with each segment that is archived. */
  readonly isOpen: boolean
}

/** WAL that the repository lacks or cannot deliver. */
export interface WindowGap {
  /** The last moment that can be restored before the gap; `null`: not known. */
  readonly fromMs: number | null
  /** The first moment that can be restored after the gap; `null`: no backup has been taken since. */
  readonly untilMs: number | null
  /** The name of the missing WAL file, or the first and the last name of a range. */
  readonly missing: string
}

/** What PITR can reach. Both lists are oldest first. */
export interface RecoveryWindow {
  readonly intervals: readonly WindowInterval[]
  readonly gaps: readonly WindowGap[]
  /** Why the recovery window is unknown. Both lists are empty in that case. */
  readonly unknown: string | null
}

export function unknownWindow(reason: string): RecoveryWindow {
  return { intervals: [], gaps: [], unknown: reason }
}

/** ISO 8601 in UTC, in whole seconds. */
export function isoMoment(ms: number | null): string | null {
  return ms === null ? null : `${printTimestamp(utcTimestamp(ms)).slice(0, 19)}Z`
}

export function windowDocument({ intervals, gaps, unknown }: RecoveryWindow): JsonObject {
  const ends = ({ fromMs, untilMs }: WindowInterval | WindowGap): JsonObject => ({
    from: isoMoment(fromMs),
    until: isoMoment(untilMs),
  })
  return {
    intervals: intervals.map((one) => ({ ...ends(one), is_open: one.isOpen })),
    gaps: gaps.map((one) => ({ ...ends(one), missing: one.missing })),
    unknown,
  }
}

export function parseWindow(document: Json | undefined): RecoveryWindow | null {
  if (!isObject(document)) return null
  const list = (value: Json | undefined): readonly JsonObject[] =>
    Array.isArray(value) ? (value as readonly Json[]).filter(isObject) : []
  const ms = (value: Json | undefined): number | null => {
    const at = typeof value === 'string' ? parseTimestamp(value) : null
    return at && epochMs(at)
  }
  const { intervals, gaps, unknown } = document
  return {
    intervals: list(intervals).flatMap(({ from, until, is_open }) => {
      const fromMs = ms(from)
      return fromMs === null ? [] : [{ fromMs, untilMs: ms(until), isOpen: is_open === true }]
    }),
    gaps: list(gaps).map(({ from, until, missing }) => ({
      fromMs: ms(from),
      untilMs: ms(until),
      missing: inOneLine(textForm(missing), 100),
    })),
    unknown: typeof unknown === 'string' ? inOneLine(unknown, 400) : null,
  }
}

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
