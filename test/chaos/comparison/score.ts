// Judges the rounds of a comparison with Patroni, and writes them as Markdown.
import type { Moment } from '../history.ts'
import { OUTAGE_MS } from '../outages.ts'
import { median } from '../report.ts'

/** What one cluster did in one round. */
export interface Outcome {
  readonly unservedMs: number
  /** The cluster took writes at the end of the round. */
  readonly serves: boolean
  /** The cluster did not get all members streaming by itself. */
  readonly neededOperator: boolean
  readonly acknowledged: number
  /** This is `null` if no primary was left to ask. */
  readonly lost: number | null
  readonly twoPrimariesMs: number
  /** The violated guarantees of the cluster's replication mode. */
  readonly violations: readonly string[]
}

export interface Pair {
  readonly round: number
  readonly faults: string
  readonly matriarch: Outcome
  readonly patroni: Outcome
}

/**
 * How Matriarch did against Patroni in a round. `excused` means that Patroni took writes again sooner, but lost more commits or had two primaries.
 */
export type Score = 'worse' | 'excused' | 'level' | 'better'

const MARGIN_MS = 5000

/** The sum of all gaps of a second or more. @param acknowledgedAt between `from` and `to`, ascending */
export function unservedMs(acknowledgedAt: readonly Moment[], from: Moment, to: Moment): number {
  const gaps = [...acknowledgedAt, to].map((at, i) => at - (acknowledgedAt[i - 1] ?? from))
  return sum(gaps.filter((ms) => ms >= OUTAGE_MS))
}

export function scoreOf({ matriarch, patroni }: Pair): Score {
  if (!isSooner(patroni, matriarch)) return isSooner(matriarch, patroni) ? 'better' : 'level'
  const isUnsafe = (patroni.lost ?? 0) > (matriarch.lost ?? 0) || patroni.twoPrimariesMs > 0
  return isUnsafe ? 'excused' : 'worse'
}

function isSooner(one: Outcome, other: Outcome): boolean {
  return one.serves && (!other.serves || other.unservedMs - one.unservedMs > MARGIN_MS)
}

export function hasFailed(pair: Pair): boolean {
  return scoreOf(pair) === 'worse' || pair.matriarch.neededOperator || pair.matriarch.violations.length > 0
}

export function rowOf(pair: Pair): string {
  return row(pair.round, pair.faults, describe(pair.matriarch), describe(pair.patroni), scoreOf(pair))
}

function describe(outcome: Outcome): string {
  return [
    `${seconds(outcome.unservedMs)} without writes`,
    ...(outcome.serves ? [] : ['did not serve again']),
    ...(outcome.neededOperator ? ['needed an operator'] : []),
    `${outcome.lost ?? 'unknown'} lost`,
    ...(outcome.twoPrimariesMs > 0 ? [`two primaries for ${seconds(outcome.twoPrimariesMs)}`] : []),
  ].join(', ')
}

export function comparisonReport(pairs: readonly Pair[]): string {
  const sides = [pairs.map(({ matriarch }) => matriarch), pairs.map(({ patroni }) => patroni)]
  const total = (title: string, of: (outcome: Outcome) => number | boolean | null): string =>
    row(title, ...sides.map((side) => Math.round(sum(side.map((outcome) => Number(of(outcome)))))))
  const count = (...scores: Score[]): number => pairs.filter((pair) => scores.includes(scoreOf(pair))).length
  const listed = pairs.filter((pair) => hasFailed(pair) || scoreOf(pair) === 'excused')
  return [
    ...heading(`${pairs.length} rounds`, 'Matriarch', 'Patroni'),
    row(
      'Rounds served alone or over 5 s sooner',
      count('better'),
      `${count('worse', 'excused')} (${count('excused')} with more lost commits or two primaries)`,
    ),
    total('Seconds without writes', (outcome) => outcome.unservedMs / 1000),
    row('Median of a round', ...sides.map((side) => seconds(median(side.map((outcome) => outcome.unservedMs))))),
    total('Acknowledged commits', ({ acknowledged }) => acknowledged),
    total('Lost commits', ({ lost }) => lost),
    total('Rounds whose loss is unknown', ({ lost }) => lost === null),
    total('Rounds with two primaries', ({ twoPrimariesMs }) => twoPrimariesMs > 0),
    total('Rounds that needed an operator', ({ neededOperator }) => neededOperator),
    ...(listed.length > 0
      ? ['', ...heading('Round', 'Faults', 'Matriarch', 'Patroni', 'Result'), ...listed.map(rowOf)]
      : []),
    '',
    ...pairs.flatMap(({ round, matriarch }) =>
      matriarch.violations.map((text) => `VIOLATION in round ${round}: ${text}`),
    ),
  ].join('\n')
}

const row = (...cells: readonly (string | number)[]): string => `| ${cells.join(' | ')} |`
const heading = (...titles: string[]): readonly string[] => [row(...titles), row(...titles.map(() => '---'))]
const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`
const sum = (values: readonly number[]): number => values.reduce((all, value) => all + value, 0)
