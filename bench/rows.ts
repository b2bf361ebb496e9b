import { isDeepStrictEqual } from 'node:util'
import { AGENT_TITLES, type Conditions, DEFAULT_TIMING, LOADS } from './conditions.ts'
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

export const EVENT_TITLES: Readonly<Record<string, string>> = {
  'host-lost': 'host killed',
  'host-lost-quorum': 'host killed, quorum mode',
  'host-lost-short': 'host killed, quorum mode, timeout 0.5 s',
  'host-silent-quorum': 'host silent, quorum mode',
  'host-lost-archive-hangs': 'host killed, quorum mode, restore_command hangs',
  'host-lost-bulk-load': 'host killed, quorum mode, standbys 50 MB behind',
  'site-lost': 'site silent, five members, quorum mode',
  'disk-hung': 'disk hangs, quorum mode, primary_stall_timeout 5',
  'host-silent': 'host silent',
  switchover: 'switchover',
  'switchover-quorum': 'switchover, quorum mode',
  crash: 'crash',
  'crash-failover': 'crash, primary_start_timeout 0',
  'crash-sync': 'crash, synchronous mode',
  'replicas-upgraded': 'both replicas upgraded at once',
  'standby-lost': 'synchronous standby killed',
  'standby-silent': 'synchronous standby silent',
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  const middle = sorted.length >> 1
  const [upper = Number.NaN, lower = Number.NaN] = [sorted[middle], sorted[middle - 1]]
  return sorted.length % 2 === 1 ? upper : (upper + lower) / 2
}

export function valuesOf({ runs }: Pick<Series, 'runs'>, figure: string): readonly number[] {
  return runs.flatMap(({ figures }) => figures[figure] ?? [])
}

/** Rounded up: an outage is never shown shorter than it was. */
export function seconds(ms: number): string {
  return (Math.ceil(ms / 10) / 100).toFixed(2)
}

/** What differs from etcd v3, namespaces and the default timing. */
export function specialOf({ dcs, dcsLeader, loopback, timing }: Conditions): readonly string[] {
  const { ttl, loopWait, retryTimeout } = timing
  return [
    ...(dcs === 'etcd3' ? [] : [dcs === 'etcd' ? 'etcd v2' : dcs]),
    ...(dcsLeader ? ['led the DCS'] : []),
    ...(loopback ? ['loopback'] : []),
    ...(isDeepStrictEqual(timing, DEFAULT_TIMING) ? [] : [`timing ${ttl}/${loopWait}/${retryTimeout}`]),
  ]
}

export function titleOf({ scenario, conditions }: Row): string {
  return [EVENT_TITLES[scenario] ?? scenario, conditions.load, ...specialOf(conditions)].join(', ')
}

/** Of each agent in each row, only the version that was measured last counts. */
export function rowsOf(runs: readonly Run[]): readonly Row[] {
  return groups(runs, (run) => JSON.stringify([run.scenario, run.conditions])).map((row) => ({
    scenario: row[0].scenario,
    conditions: row[0].conditions,
    series: groups(row, ({ agent }) => agent)
      .map(latestSeries)
      .sort((a, b) => rank(Object.keys(AGENT_TITLES), a.agent) - rank(Object.keys(AGENT_TITLES), b.agent)),
  }))
}

/** The rows of the events, the usual conditions first. */
export function outageRows(runs: readonly Run[]): readonly Row[] {
  const key = ({ scenario, conditions }: Row): string =>
    [
      specialOf(conditions).join(' '),
      String(rank(Object.keys(EVENT_TITLES), scenario)).padStart(2, '0'),
      LOADS.indexOf(conditions.load),
    ].join('\0')
  return rowsOf(runs.filter(({ scenario }) => scenario in EVENT_TITLES)).toSorted((a, b) => (key(a) < key(b) ? -1 : 1))
}

function latestSeries(runs: Group<Run>): Series {
  const { agent, version } = runs.at(-1) ?? runs[0]
  const title =
    agent === 'patroni' ? `Patroni ${version}` : (AGENT_TITLES[agent] ?? `Matriarch at ${agent}, fast_failover`)
  return { agent, title, runs: runs.filter((run) => run.version === version) }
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
