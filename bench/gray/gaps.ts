import { OUTAGE_MS } from '../../test/chaos/outages.ts'

export interface Gaps {
  readonly longestMs: number
  /** The sum of the gaps of a second and more. */
  readonly totalMs: number
  /** The longest gap had not ended when the watch did. */
  readonly isOpen: boolean
}

/** The times without an acknowledged write between `from` and `to`. @param times ascending */
export function gapsOf(times: readonly number[], from: number, to: number): Gaps {
  const ends = [...times.filter((at) => at > from && at < to), to]
  const gaps = ends.map((at, i) => at - (ends[i - 1] ?? from))
  const longestMs = gaps.reduce((longest, ms) => Math.max(longest, ms), 0)
  const totalMs = gaps.filter((ms) => ms >= OUTAGE_MS).reduce((sum, ms) => sum + ms, 0)
  return { longestMs, totalMs, isOpen: longestMs >= OUTAGE_MS && gaps.at(-1) === longestMs }
}

export function gapsText({ longestMs, totalMs, isOpen }: Gaps): string {
  if (isOpen) return `over ${Math.floor(longestMs / 1000)}`
  const total = totalMs > longestMs ? ` (${(totalMs / 1000).toFixed(1)} in all)` : ''
  return `${(longestMs / 1000).toFixed(1)}${total}`
}
