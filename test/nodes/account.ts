// What the clients' rows say about a fault. Times are of performance.now().
import type { Acknowledged } from '../harness/ledger.ts'

export interface Written extends Acknowledged {
  /** The timeline of the server that committed the row. */
  readonly timeline: number
}

/** Whether the object said `Writable=True` while an operator held the Lease. */
export interface Claim {
  readonly at: number
  readonly isWritable: boolean
}

/** Returns the rows that a server acknowledged although they were sent after its successor had acknowledged one. */
export function byDeposedPrimary(rows: readonly Written[]): readonly Written[] {
  const firstAnswers = new Map<number, number>()
  for (const { timeline, at } of rows) firstAnswers.set(timeline, Math.min(at, firstAnswers.get(timeline) ?? at))
  return rows.filter((row) => [...firstAnswers].some(([timeline, at]) => timeline > row.timeline && at < row.sentAt))
}

/**
 * Returns the longest time after `since` in which no write succeeded although the object claimed to be writable.
 * A claim holds until the next one.
 */
export function longestFalseClaimMs(rows: readonly Acknowledged[], claims: readonly Claim[], since: number): number {
  const writes = rows.filter(({ isLate }) => !isLate).map(({ at }) => ({ at, isWritable: null }))
  let [longest, begun, isClaimed] = [0, 0, false]
  for (const { at, isWritable } of [...writes, ...claims].sort((a, b) => a.at - b.at)) {
    if (isClaimed && at > since) longest = Math.max(longest, at - begun)
    if (isWritable === null || !isClaimed) begun = at
    isClaimed = isWritable ?? isClaimed
  }
  return longest
}
