import type { WalSample } from '../../../ports/insight.ts'

/* The dashboard's charts of WAL rate and replication lag. A member's samples are lost with its agent, so those of the others fill the gaps. */

/** The samples of each member that was asked, by its name. */
export type Histories = ReadonlyMap<string, readonly WalSample[]>

/** A value that was measured at `until`, or over the time since `from`. */
export interface Point {
  readonly from: number
  readonly until: number
  readonly value: number
}

/** Returns the WAL rate in bytes per second. Where the primary's samples are missing, the rate at which a replica received WAL fills in. */
export function walRate(histories: Histories): readonly Point[] {
  const ratesOf = (isPrimary: boolean): (readonly Point[])[] =>
    [...histories.values()].map((samples) =>
      samples.filter((one) => one.isPrimary === isPrimary).map((one) => pointOf(one, (one.walBytes / one.ms) * 1000)),
    )
  return [...ratesOf(true), ...ratesOf(false)].reduce(fillGaps, [])
}

/** Bytes that a member had not replayed. Its upstream knows that best; its own samples fill the gaps. */
export function replicationLag(histories: Histories, member: string): readonly Point[] {
  const lagsIn = (samples: readonly WalSample[]): readonly Point[] =>
    samples.flatMap((one) => one.lag.filter((lag) => lag.member === member).map(({ bytes }) => pointOf(one, bytes)))
  const others = [...histories].filter(([name]) => name !== member).map(([, samples]) => lagsIn(samples))
  return [...others, lagsIn(histories.get(member) ?? [])].reduce(fillGaps, [])
}

function pointOf({ at, ms }: WalSample, value: number): Point {
  return { from: at - ms, until: at, value }
}

/** Adds the points whose middle `known` does not cover. Both are in order of time, as is the result. */
function fillGaps(known: readonly Point[], more: readonly Point[]): readonly Point[] {
  let next = 0
  const added = more.filter(({ from, until }) => {
    const middle = (from + until) / 2
    while ((known[next]?.until ?? middle) < middle) next += 1
    return (known[next]?.from ?? Number.POSITIVE_INFINITY) > middle
  })
  return [...known, ...added].sort((a, b) => a.until - b.until)
}
