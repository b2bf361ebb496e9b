import type { JudgedOutage } from './checker.ts'
import type { FaultRecord } from './history.ts'
import type { RunResult } from './run.ts'

/** Formats the result of a run for the user. */
export function reportOf(result: RunResult): string {
  const { verdict, faults, healedMs, unexpectedEnds, tally } = result
  const { violations, outages, dualWrites, reads } = verdict
  const dualMs = dualWrites.reduce((sum, { ms }) => sum + ms, 0)
  const lengths = outages.map(({ ms }) => ms)
  const lines = [
    `${(result.lengthMs / 60_000).toFixed(1)} minutes, ${faults.length} faults, ${verdict.reigns.length} reigns`,
    ...faultTable(faults),
    `${verdict.acknowledged} writes acknowledged, ${verdict.lost} of them not there in the end`,
    ...(verdict.destroyed > 0 ? [`  ${verdict.destroyed} of these because all their copies were destroyed`] : []),
    ...Object.entries(result.interruptions)
      .filter(([, { sent }]) => sent > 0)
      .map(([how, { sent, acknowledged }]) => `${sent} commits got a ${how}, and ${acknowledged} then succeeded`),
    ...(reads.onPrimaries > 0
      ? [
          `${reads.onPrimaries} reads on primaries, ${reads.staleAfterPause} stale between a pause and its guard`,
          `${reads.vanishedAfterCrash} unacknowledged rows were read after a backend crash and then vanished`,
        ]
      : []),
    `two members accepted writes at the same time: ${(dualMs / 1000).toFixed(3)} s`,
    `${outages.length} outages of 1 s and more, median ${seconds(median(lengths))}, longest ${seconds(Math.max(0, ...lengths))}`,
    ...outages.map((outage) => `  ${describeOutage(outage)}`),
    `longest time without writes while a majority could act: ${seconds(Math.max(0, ...outages.map(({ owedMs }) => owedMs)))}`,
    healedMs === null
      ? 'the members did not all stream again'
      : `all members streamed ${seconds(healedMs)} after the last fault`,
    ...(tally.rounds > 0 ? [`${tally.neededPerson.length} of ${tally.rounds} rounds needed a person`] : []),
    ...tally.neededPerson.map((round) => `  ${round}`),
    ...result.backups,
    ...unexpectedEnds.map((end) => `an agent ended by itself: ${end}`),
    ...violations.map(({ rule, text }) => `VIOLATION ${rule}: ${text}`),
  ]
  return lines.join('\n')
}

/** How many faults of each kind there were, most frequent first. */
function faultTable(faults: readonly FaultRecord[]): readonly string[] {
  const counts = new Map<string, number>()
  for (const { kind } of faults) counts.set(kind, (counts.get(kind) ?? 0) + 1)
  return [...counts].sort((a, b) => b[1] - a[1]).map(([kind, count]) => `  ${String(count).padStart(4)} ${kind}`)
}

function describeOutage({ from, ms, owedMs, limitMs, faults }: JudgedOutage): string {
  const during = faults.map(({ number, kind, on }) => `${number} ${kind}${on && ` on ${on}`}`).join(', ')
  return `${seconds(ms)} at ${seconds(from)}, ${seconds(owedMs)} of it with a majority (limit ${limitMs / 1000} s): ${during || 'no fault'}`
}

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(2)} s`
}

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  const middle = Math.floor(sorted.length / 2)
  if (sorted.length === 0) return 0
  return sorted.length % 2 === 1 ? (sorted[middle] ?? 0) : ((sorted[middle - 1] ?? 0) + (sorted[middle] ?? 0)) / 2
}
