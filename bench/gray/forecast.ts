import type { Outage } from '../../src/ctl/drill/checker.ts'

/** A failover may take this much longer than `status` said. */
const TOLERANCE_MS = 2000

/** What a screen of `status` says about the loss of the leader, on one line. */
export function forecastOn(screen: string): string {
  return /If \S+ were lost now: (.*?)(\nIf |\n\n|$)/s.exec(screen)?.[1]?.replace(/\s+/g, ' ').trim() ?? 'no forecast'
}

/** Whether the outage matches the forecast. "unknown" always counts as wrong, because each scenario begins with a settled cluster. */
export function hasComeTrue(forecast: string, { ms, isOver }: Pick<Outage, 'ms' | 'isOver'>): boolean {
  if (/^(no failover|.* would lead but take no writes)/.test(forecast)) return !isOver
  const seconds = /^[^,]* takes over, (?:after|within) about ([\d.]+) s/.exec(forecast)?.[1]
  return seconds !== undefined && isOver && ms <= Number(seconds) * 1000 + TOLERANCE_MS
}
