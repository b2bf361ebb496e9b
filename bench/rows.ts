import { isDeepStrictEqual } from 'node:util'
import { AGENT_TITLES, type Conditions, DEFAULT_TIMING } from './conditions.ts'
import type { Run } from './run.ts'

/** The runs of one agent in one row. */
export interface Series {
  readonly agent: string
  readonly title: string
  readonly runs: readonly Run[]
}

/** One scenario under one set of conditions. */
export interface Row {
  readonly scenario: string
  readonly conditions: Conditions
  readonly series: readonly Series[]
}

/** A hung disk is repaired after this time, unless commits have resumed. */
export const HANG_MS = 45_000
/** In the scenario `host-reboots`, the time from the loss of the host until its agent starts. */
export const REBOOT_MS = 45_000
export const DCS_OUTAGE_MS = 30_000
/** In the scenario `pause-one-off`, how long the primary's host stands still. It is longer than the default `fast_failover_timeout`. */
export const PAUSE_MS = 3000
/** In the scenario `second-loss`, the time from the new primary's first commit until its host is lost too. */
export const SECOND_LOSS_MS = 300

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  const middle = sorted.length >> 1
  const [upper = Number.NaN, lower = Number.NaN] = [sorted[middle], sorted[middle - 1]]
  return sorted.length % 2 === 1 ? upper : (upper + lower) / 2
}

export function valuesOf(
  { runs }: { readonly runs: readonly Pick<Run, 'figures'>[] },
  figure: string,
): readonly number[] {
  return runs.flatMap(({ figures }) => figures[figure] ?? [])
}

/** Rounded up: an outage is never shown shorter than it was. */
export function seconds(ms: number): string {
  return (Math.ceil(ms / 10) / 100).toFixed(2)
}

/** What differs from the idle quick start's cluster. */
export function specialOf(conditions: Conditions): readonly string[] {
  const { load, busySeconds, scale, dcs, timing, roundTripMs, settings } = conditions
  const { ttl, loopWait, retryTimeout } = timing
  return [
    ...{ idle: [], mixed: ['mixed load'], busy: [`busy for ${busySeconds} s`] }[load],
    ...(scale === undefined ? [] : [`scale ${scale}`]),
    ...(dcs === null ? [] : [`plain cluster with ${dcs === 'etcd' ? 'etcd v2' : dcs}`]),
    ...(roundTripMs === undefined ? [] : [`round trip of ${roundTripMs} ms`]),
    ...(isDeepStrictEqual(timing, DEFAULT_TIMING)
      ? []
      : [`\`ttl\` ${ttl}, \`loop_wait\` ${loopWait}, \`retry_timeout\` ${retryTimeout}`]),
    ...Object.entries(settings).map(([key, value]) => `\`${key}\` ${String(value)}`),
  ]
}

/** Groups the runs into rows. For each agent in a row, only the runs with the version and the `hasDefaults` of its last run are kept. */
export function rowsOf(runs: readonly Run[]): readonly Row[] {
  return groups(runs, (run) => JSON.stringify([run.scenario, specialOf(run.conditions)])).map((row) => ({
    scenario: row[0].scenario,
    conditions: row[0].conditions,
    series: groups(row, ({ agent }) => agent)
      .map(latestSeries)
      .sort((a, b) => rank(Object.keys(AGENT_TITLES), a.agent) - rank(Object.keys(AGENT_TITLES), b.agent)),
  }))
}

function latestSeries(runs: Group<Run>): Series {
  const { agent, version, conditions } = runs.at(-1) ?? runs[0]
  const title = agent === 'patroni' ? `Patroni ${version}` : (AGENT_TITLES[agent] ?? `Matriarch at ${agent}`)
  const isAlike = (run: Run): boolean =>
    run.version === version && run.conditions.hasDefaults === conditions.hasDefaults
  return { agent, title, runs: runs.filter(isAlike) }
}

/** Whether these runs had the quick start's cluster without backups, with Patroni in strict quorum mode. */
export function lacksBackups({ runs }: Pick<Series, 'runs'>): boolean {
  return runs.some(({ conditions }) => conditions.dcs === null && !conditions.hasDefaults)
}

function rank(order: readonly string[], name: string): number {
  return order.includes(name) ? order.indexOf(name) : order.length
}

type Group<T> = [T, ...T[]]

function groups<T>(items: readonly T[], keyOf: (item: T) => string): readonly Group<T>[] {
  const found = new Map<string, Group<T>>()
  for (const item of items) {
    const group = found.get(keyOf(item))
    if (group) group.push(item)
    else found.set(keyOf(item), [item])
  }
  return [...found.values()]
}
