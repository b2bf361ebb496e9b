import type { Acknowledged, FaultRecord, History, Moment, Stream } from './history.ts'
import { acknowledgedWrites, isTimely } from './history.ts'

/** A time without any acknowledged write. */
export interface Outage {
  readonly from: Moment
  readonly to: Moment
  readonly ms: number
  /** Faults that were going on, or had just ended. */
  readonly faults: readonly FaultRecord[]
  /** The longest part of the outage that counts against the agents: a majority was able to take writes, and no new fault began. */
  readonly owedMs: number
}

/** Shorter gaps are the ordinary pace of a busy machine. */
export const OUTAGE_MS = 1000

/** A fault that ended this long before an outage is listed with it. */
const AFTERMATH_MS = 3000

/** @param size the number of members */
export function outagesOf(history: History, faults: readonly FaultRecord[], size = 3): readonly Outage[] {
  const writes = acknowledgedWrites(history).filter(isTimely)
  return writes.flatMap((write, i): Outage[] => {
    const before: Acknowledged | undefined = writes[i - 1]
    if (!before || write.at - before.at < OUTAGE_MS) return []
    const gap = { from: before.at, to: write.at, ms: write.at - before.at }
    const near = faults.filter((fault) => fault.from <= gap.to && fault.to >= gap.from - AFTERMATH_MS)
    return [{ ...gap, faults: near, owedMs: owedMs(gap, faults, holdersAt(gap.from, history.streams), size) }]
  })
}

/** A member whose disk was erased neither confirms commits nor votes in Raft until the others have filled it again. */
const ERASING = new Set(['rebuild-minority', 'power-loss-in-copy'])

/**
 * Extends each fault of a primary, and each that erases a disk, until that member is seen to stream or to lead again. In strict mode commits need
 * a standby, and a former primary cannot be one until it has been rewound. The run's time limit for becoming healthy again bounds that extension.
 */
export function untilRejoined(faults: readonly FaultRecord[], streams: readonly Stream[]): readonly FaultRecord[] {
  return faults.flatMap((fault) => {
    const former = streams.findLast(({ at }) => at <= fault.from)?.primary
    const away = fault.members.filter((name) => name === former || ERASING.has(fault.kind))
    const rejoining = away.map((name): FaultRecord => {
      const back = streams.find(({ at, primary, replicas }) => at > fault.to && [primary, ...replicas].includes(name))
      return { ...fault, kind: 'rejoining', on: name, members: [name], isUnavoidable: false, to: back?.at ?? fault.to }
    })
    return [fault, ...rejoining]
  })
}

/**
 * Returns the members known to hold the last acknowledged commits: the primary and the replicas that it counted on.
 * Returns `null` if that is unknown.
 */
function holdersAt(moment: Moment, streams: readonly Stream[]): ReadonlySet<string> | null {
  const last = streams.findLast(({ at }) => at <= moment)
  return last ? new Set([last.primary, ...last.replicas]) : null
}

/**
 * Returns the longest time, without a new fault beginning, in which the cluster had to take writes. That requires:
 *
 * - At least two of the three DCS servers could do their part.
 * - A majority of the members could, and one of them holds the last acknowledged commits: it was the primary, or a replica
 *   that the primary counted on when the outage began. If only absent members hold them, waiting is right.
 * - Where an ordinary state restricts a member, that holder may lead, and another of those members may confirm its commits.
 * - No fault was going on that no agent can act against, such as a full disk of a primary that otherwise works.
 */
function owedMs(
  gap: { readonly from: Moment; readonly to: Moment },
  faults: readonly FaultRecord[],
  holders: ReadonlySet<string> | null,
  size: number,
): number {
  const relevant = faults.filter(({ from, to }) => to >= gap.from && from <= gap.to)
  const changes = relevant
    .flatMap(({ from, to }) => [from, to])
    .filter((moment) => moment > gap.from && moment < gap.to)
  const moments = [gap.from, ...changes.sort((a, b) => a - b), gap.to]
  let longest = 0
  let since: Moment | null = null
  for (const [i, moment] of moments.entries()) {
    const until = moments[i + 1]
    if (until === undefined) break
    const active = relevant.filter(({ from, to }) => from <= moment && moment < to)
    if (!isOwed(active, holders, size)) since = null
    else if (since === null || active.some(({ from }) => from === moment)) since = moment
    if (since !== null) longest = Math.max(longest, until - since)
  }
  return longest
}

function isOwed(active: readonly FaultRecord[], holders: ReadonlySet<string> | null, size: number): boolean {
  if (active.some(({ isUnavoidable }) => isUnavoidable)) return false
  const stores = new Set(active.flatMap((fault) => fault.stores))
  const members = new Set(active.flatMap((fault) => fault.members))
  if (stores.size > 1 || members.size > size / 2) return false
  if (members.size === 0 || holders === null) return true
  const restrictions = active
    .flatMap(({ restriction }) => restriction ?? [])
    .filter(({ member }) => !members.has(member))
  const mayLead = (name: string): boolean =>
    !members.has(name) && !restrictions.some(({ member, cannot }) => member === name && cannot.includes('lead'))
  const unconfirming = restrictions.filter(
    ({ cannot, upstream }) => cannot.includes('confirm') || (upstream !== undefined && members.has(upstream)),
  )
  const standbysOf = (leader: string): number =>
    size - members.size - 1 - unconfirming.filter(({ member }) => member !== leader).length
  return [...holders].some((name) => mayLead(name) && standbysOf(name) > 0)
}
