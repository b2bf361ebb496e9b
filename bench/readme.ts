// Puts the recorded figures into the project's README. This module is pure.
import type { Conditions } from './conditions.ts'
import { NOT_MEASURED, seriesIn, table, warningsOf } from './page.ts'
import { lacksBackups, median, rowsOf, type Series, seconds, valuesOf } from './rows.ts'
import type { Run } from './run.ts'

const HEADER = ['Fault', 'Default', 'Without fast failover', 'Patroni 4.1']
const AGENTS = ['matriarch', 'matriarch-default', 'patroni']
const TABLE = /^\| Fault \| Default .*\n(\|.*\n)+/m

/** Patroni accepts no shorter `ttl`. A long `loop_wait` favours Patroni, because the lock tends to be older when the host is lost. */
const SHORTEST_TTL = { ttl: 20, loopWait: 10, retryTimeout: 5 }

/** Each row has its title, its scenario, and its unusual conditions. */
const ROWS: readonly (readonly [string, string, Partial<Conditions>?])[] = [
  ["The primary's host goes silent", 'host-silent'],
  ["The same with Patroni's shortest `ttl`, 20", 'host-silent', { timing: SHORTEST_TTL }],
  ['The primary is partitioned', 'partition'],
  ['PostgreSQL crashes', 'crash'],
]

/** Replaces the table of the times without commits. */
export function withFigures(readme: string, runs: readonly Run[]): string {
  if (!TABLE.test(readme)) throw new Error(`README.md lacks the table with the column "${HEADER[1]}"`)
  const rows = rowsOf(runs)
  const all = ROWS.map(([, scenario, changes]) => AGENTS.map((agent) => seriesIn(rows, scenario, agent, changes)))
  // The text below the table describes one kind of cluster.
  const hasBackups = all.flat().some((series) => series && !lacksBackups(series))
  const shown = (series?: Series): string =>
    series && hasBackups && lacksBackups(series) ? NOT_MEASURED : cell(series)
  const lines = ROWS.map(([title], i) => [title, ...(all[i] ?? []).map(shown)])
  return readme.replace(TABLE, table(HEADER, lines))
}

/** A median alone would hide failed runs and lost commits, so the cell names them. */
function cell(series: Series | undefined): string {
  if (series === undefined) return NOT_MEASURED
  const values = valuesOf(series, 'gapMs')
  const lost = valuesOf(series, 'lost').reduce((sum, each) => sum + each, 0)
  return [
    values.length === 0 ? NOT_MEASURED : `${seconds(median(values))} s`,
    ...warningsOf(series, 'gapMs'),
    ...(lost > 0 ? [`**${lost} commits lost**`] : []),
  ].join(', ')
}
