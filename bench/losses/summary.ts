import { median } from '../rows.ts'
import { type LossRecord, type Path, type Series, SLOW_MS } from './record.ts'

export const UNDERSTATED_MS = 2000
export const BEHIND_MS = 1000
export const PSS_MB = 60

/** The events of one command. */
export interface RunOfEvents {
  readonly series: Series
  readonly events: readonly LossRecord[]
}

/** Groups events by run. Matriarch's runs come first, each agent's in the order in which they began. */
export function runsOf(records: readonly LossRecord[]): readonly RunOfEvents[] {
  const keyOf = ({ agent, startedAt, command }: Series): string => [agent, startedAt, command].join(' ')
  return [...new Map(records.map(({ series }) => [keyOf(series), series]))]
    .sort(([one], [other]) => (one < other ? -1 : 1))
    .map(([key, series]) => ({ series, events: records.filter((one) => keyOf(one.series) === key) }))
}

export function titleOf({ agent, version, ttl, timeout, isMixed, hasHaproxy, wait }: Series): string {
  return [
    agent === 'patroni' ? `Patroni ${version}, ttl ${ttl}` : `Matriarch ${version}, timeout ${timeout ?? 'default'}`,
    isMixed ? 'mixed' : 'no mix',
    ...(hasHaproxy ? ['with HAProxy'] : []),
    ...(wait > 0 ? [`${wait} s later`] : []),
  ].join(', ')
}

/** Returns the time that `status` named, even with a reservation, or `null` if it named none. */
export function forecastMs(sentence: string | null | undefined): number | null {
  const [, seconds] = /takes over, (?:after|within) about ([\d.]+) s/.exec(sentence ?? '') ?? []
  return seconds === undefined ? null : Number(seconds) * 1000
}

export function gapsOn(events: readonly LossRecord[], path: Path): readonly number[] {
  return events.flatMap(({ gapMs }) => gapMs?.[path] ?? [])
}

export function spreadOf(values: readonly number[]): { readonly median: number; readonly worst: number } | null {
  return values.length === 0 ? null : { median: median(values), worst: Math.max(...values) }
}

/** By how much the slower proxy's client was behind the direct one. */
function behindMs({ gapMs: { direct = 0, ...proxied } = {} }: LossRecord): number {
  return Math.max(0, ...Object.values(proxied).map((ms) => ms - direct))
}

/** How a run compares with the targets. An event whose commits never resumed counts with the time that it was watched. */
export function tally(events: readonly LossRecord[]) {
  const measured = events.flatMap(({ gapMs, forecast }) =>
    gapMs?.direct === undefined ? [] : [{ ms: gapMs.direct, said: forecastMs(forecast) }],
  )
  return {
    failed: events.filter(({ failure }) => failure !== undefined).length,
    slow: measured.filter(({ ms }) => ms > SLOW_MS).length,
    understated: measured.filter(({ ms, said }) => said !== null && ms - said > UNDERSTATED_MS).length,
    withoutForecast: measured.filter(({ said }) => said === null).length,
    behind: events.filter((event) => behindMs(event) > BEHIND_MS).length,
    worstBehindMs: Math.max(0, ...events.map(behindMs)),
    acknowledged: events.reduce((sum, { acknowledged = 0 }) => sum + acknowledged, 0),
    lostCommits: events.reduce((sum, { lostCommits = 0 }) => sum + lostCommits, 0),
    pssMb: Math.max(0, ...events.map(({ pssMb = 0 }) => pssMb)),
  }
}
