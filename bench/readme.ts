// Puts the recorded figures into the project's README. This module is pure.
import { lostOf, NOT_MEASURED, seriesIn, table } from './page.ts'
import { median, type Row, rowsOf, type Series, seconds, valuesOf } from './rows.ts'
import type { Run } from './run.ts'

const HEADING = "Seconds without commits when the primary's host goes silent"
const TABLE = new RegExp(`^\\| ${HEADING}.*\\n(\\|.*\\n)+`, 'm')
const SENTENCE = /^A switchover (at|under) .*$/m

/** Replaces the table of a silent host and the sentence about a busy switchover. */
export function withFigures(readme: string, runs: readonly Run[]): string {
  if (!TABLE.test(readme) || !SENTENCE.test(readme))
    throw new Error('README.md lacks the table or the sentence with the figures')
  const rows = rowsOf(runs)
  return readme.replace(TABLE, silentHost(rows)).replace(SENTENCE, busySwitchover(rows))
}

function silentHost(rows: readonly Row[]): string {
  const of = (agent: string, special?: RegExp): Series | undefined => seriesIn(rows, 'host-silent', agent, special)
  const line = (title: string, series: Series | undefined, figure = 'gapMs'): readonly string[] => {
    const times = series ? valuesOf(series, figure) : []
    if (times.length === 0) return [title, NOT_MEASURED, '', '', '']
    const failed = series?.runs.filter(({ failure }) => failure !== undefined).length
    const count = `${times.length}${failed ? `, and ${failed} failed` : ''}`
    return [title, count, seconds(median(times)), seconds(Math.max(...times)), lostOf(series)]
  }
  const ifMeasured = (cells: readonly string[]): readonly (readonly string[])[] =>
    cells[1] === NOT_MEASURED ? [] : [cells]
  return table(
    [HEADING, 'Losses', 'Median', 'Worst', 'Lost commits'],
    [
      line("Matriarch, the quick start's cluster with fast failover", of('matriarch')),
      ...ifMeasured(line('the same, through the router and PgBouncer', of('matriarch'), 'routerGapMs')),
      line('Matriarch without fast failover', of('matriarch-default')),
      line('Patroni 4.1 with `ttl` 30', of('patroni')),
      ...ifMeasured(
        line('Patroni 4.1 with `ttl` 20, its shortest', of('patroni', /^`ttl` 20, `loop_wait` 2, `retry_timeout` 3$/)),
      ),
    ],
  )
}

/** The sentence about a switchover under load, from the newest conditions in which both Matriarch and Patroni were measured. */
function busySwitchover(rows: readonly Row[]): string {
  const pairs = rows.flatMap(({ scenario, conditions: { load, dcs, settings }, series }) => {
    if (scenario !== 'switchover' || load !== 'busy' || Object.keys(settings).length > 0) return []
    const [ours = [], theirs = []] = ['matriarch', 'patroni'].map((name) =>
      series.filter(({ agent }) => agent === name).flatMap((one) => valuesOf(one, 'gapMs')),
    )
    const rates = series.filter(({ agent }) => agent === 'matriarch').flatMap((one) => valuesOf(one, 'tps'))
    const where = dcs === null ? "on the quick start's cluster" : 'with asynchronous replication'
    return ours.length > 0 && theirs.length > 0 ? [{ ours, theirs, rates, where }] : []
  })
  const last = pairs.at(-1)
  if (!last) return `A switchover under load is ${NOT_MEASURED}.`
  const { ours, theirs, rates, where } = last
  // A slow machine does not reach the rate that the benchmark asks for.
  return `A switchover at ${Math.floor(median(rates))} transactions a second stops commits for ${seconds(median(ours))} s, and with Patroni for ${seconds(median(theirs))} s (medians of ${Math.min(ours.length, theirs.length)} runs, ${where}).`
}
