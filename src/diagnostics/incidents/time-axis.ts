import type { Span } from './lanes.ts'

const MINUTE = 60
const HOUR = 3600
const STEPS_S = [
  5,
  10,
  15,
  30,
  MINUTE,
  2 * MINUTE,
  5 * MINUTE,
  10 * MINUTE,
  15 * MINUTE,
  30 * MINUTE,
  HOUR,
  2 * HOUR,
  4 * HOUR,
]
const TICKS_MAX = 8

/**
 * Returns round times of day within a span. Every second tick is major, so that a narrow screen can show fewer.
 * @param offsetMs the offset of the reader's time zone from UTC
 */
export function ticksIn({ from, until }: Span, offsetMs: number): readonly { at: number; isMajor: boolean }[] {
  const fitting = STEPS_S.find((seconds) => (until - from) / (seconds * 1000) <= TICKS_MAX)
  const stepMs = (fitting ?? Math.ceil((until - from) / (TICKS_MAX * HOUR * 1000)) * HOUR) * 1000
  const ticks = []
  for (let n = Math.ceil((from + offsetMs) / stepMs); n * stepMs - offsetMs <= until; n += 1)
    ticks.push({ at: n * stepMs - offsetMs, isMajor: n % 2 === 0 })
  return ticks
}

/** Widens an incident's span by a margin. It begins `ttl` earlier, because the first sign of a lost leader is the end of its lease. */
export function spanAround({ from, until }: Span, ttlMs: number): Span {
  const margin = Math.max(15_000, (until - from) / 4)
  return { from: from - ttlMs - margin, until: until + margin }
}
