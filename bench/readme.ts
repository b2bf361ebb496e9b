// Puts the recorded figures into the project's README. This module is pure.
import type { Conditions } from './conditions.ts'
import { NOT_MEASURED, percentOfCpu, seriesIn, table, warningsOf } from './page.ts'
import { median, rowsOf, type Series, seconds, valuesOf } from './rows.ts'
import type { Run } from './run.ts'

const HEADER = ['', 'With fast failover', 'Without it', 'Patroni 4.1']
const AGENTS = ['matriarch', 'matriarch-default', 'patroni']
const TABLE = /^\| +\| With fast failover .*\n(\|.*\n)+/m

const inSeconds = (ms: number): string => `${seconds(ms)} s`

/** Patroni accepts no shorter `ttl`. A long `loop_wait` favours Patroni, because the lock tends to be older when the host is lost. */
const SHORTEST_TTL = { ttl: 20, loopWait: 10, retryTimeout: 5 }

/** Each row has its title, its scenario, the name of its figure, the way to print that, and its unusual conditions. */
const ROWS: readonly (readonly [string, string, string, (value: number) => string, Partial<Conditions>?])[] = [
  ["**Gain:** the primary's host goes silent", 'host-silent', 'gapMs', inSeconds],
  ["The same with Patroni's shortest `ttl`, 20", 'host-silent', 'gapMs', inSeconds, { timing: SHORTEST_TTL }],
  ['The same with `ttl` 30 and a round trip of 30 ms', 'host-silent', 'gapMs', inSeconds, { roundTripMs: 30 }],
  ['**Gain:** the primary is partitioned', 'partition', 'gapMs', inSeconds],
  ['**Cost:** PostgreSQL crashes', 'crash', 'gapMs', inSeconds],
  ["**Cost:** CPU of the idle leader's agent", 'rest', 'leaderCpuMsPerMinute', percentOfCpu],
  ["Only the primary's agent is killed", 'agent-killed', 'gapMs', inSeconds],
]

/** Replaces the table of what fast failover gains and costs. */
export function withFigures(readme: string, runs: readonly Run[]): string {
  if (!TABLE.test(readme)) throw new Error(`README.md lacks the table with the column "${HEADER[1]}"`)
  const rows = rowsOf(runs)
  const lines = ROWS.map(([title, scenario, figure, print, changes]) => [
    title,
    ...AGENTS.map((agent) => cell(seriesIn(rows, scenario, agent, changes), figure, print)),
  ])
  return readme.replace(TABLE, table(HEADER, lines))
}

/** A median alone would hide failed runs and lost commits, so the cell names them. */
function cell(series: Series | undefined, figure: string, print: (value: number) => string): string {
  if (series === undefined) return NOT_MEASURED
  const values = valuesOf(series, figure)
  const lost = valuesOf(series, 'lost').reduce((sum, each) => sum + each, 0)
  return [
    values.length === 0 ? NOT_MEASURED : print(median(values)),
    ...warningsOf(series, figure),
    ...(lost > 0 ? [`**${lost} commits lost**`] : []),
  ].join(', ')
}
