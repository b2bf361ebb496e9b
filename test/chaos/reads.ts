// What a read on a primary promises in the synchronous modes. A read on a standby promises neither.
//
// - It is not stale: it shows every commit that was acknowledged before the read was sent.
// - It does not vanish: every commit that it shows is there in the end.
import type { Violation } from './checker.ts'
import { type FaultRecord, isAcknowledged, type Moment, type Read, type Write } from './history.ts'

/** How many of the newest rows a read asks for. */
export const READ_ROWS = 8
/** After a pause, the guard may need this long to get a processor and stop PostgreSQL. */
const GUARD_MS = 1000
/** These faults kill a backend or cause a PANIC. With `restart_after_crash` the postmaster then recovers by itself, without the agent. */
const CRASHING = new Set(['crash-loop', 'full-disk'])

export interface ReadVerdict {
  readonly violations: readonly Violation[]
  readonly onPrimaries: number
  /** Stale reads from a paused host whose guard had not run yet. No software on that host can prevent these. */
  readonly staleAfterPause: number
  /** Rows that were never acknowledged, and that PostgreSQL's own recovery from a backend crash made visible. */
  readonly vanishedAfterCrash: number
}

export interface ReadFacts {
  readonly reads: readonly Read[]
  readonly rows: readonly Write[]
  readonly finalRows: ReadonlySet<number>
  readonly faults: readonly FaultRecord[]
  /** Whether all copies of a row were destroyed. */
  readonly isExcused: (row: Write, knownAt: Moment) => boolean
}

export function checkReads(facts: ReadFacts): ReadVerdict {
  const reads = facts.reads.filter(({ isPrimary }) => isPrimary).sort((a, b) => a.sentAt - b.sentAt)
  const stale = staleReads(reads, facts)
  const unexcused = stale.filter(({ read }) => !facts.faults.some((fault) => followsPause(read, fault)))
  const gone = vanishedRows(reads, facts)
  const vanished = new Map([...gone].filter(([id, read]) => !wasInFlightAtCrash(id, read, facts)))
  return {
    violations: [
      ...unexcused.slice(0, 3).map(
        ({ read, missed }): Violation => ({
          rule: 'stale read',
          text: `${describe(read)} lacks row ${missed.id}, which ${missed.node} had acknowledged (${unexcused.length} in all)`,
        }),
      ),
      ...[...vanished].slice(0, 3).map(
        ([id, read]): Violation => ({
          rule: 'vanished read',
          text: `${describe(read)} showed row ${id}, which is not there in the end (${vanished.size} in all)`,
        }),
      ),
    ],
    onPrimaries: reads.length,
    staleAfterPause: stale.length - unexcused.length,
    vanishedAfterCrash: gone.size - vanished.size,
  }
}

/** @param reads in the order in which they were sent */
function staleReads(reads: readonly Read[], facts: ReadFacts): readonly { read: Read; missed: Write }[] {
  // A lost row is reported as lost, not again with each read.
  const rows = facts.rows
    .filter(isAcknowledged)
    .filter(({ id }) => facts.finalRows.has(id))
    .sort((a, b) => a.at - b.at)
  let known = 0
  let newest: readonly Write[] = []
  return reads.flatMap((read) => {
    for (let row = rows[known]; row && row.at < read.sentAt; row = rows[known]) {
      newest = [...newest, row].sort((a, b) => b.id - a.id).slice(0, READ_ROWS)
      known += 1
    }
    const oldestShown = read.newest.length < READ_ROWS ? 0 : Math.min(...read.newest)
    const missed = newest.find(({ id }) => id > oldestShown && !read.newest.includes(id))
    return missed ? [{ read, missed }] : []
  })
}

/** @returns for each row that vanished, by its id, the first read that showed it */
function vanishedRows(reads: readonly Read[], facts: ReadFacts): ReadonlyMap<number, Read> {
  const first = new Map<number, Read>()
  for (const read of reads)
    for (const id of read.newest) if (!facts.finalRows.has(id) && !first.has(id)) first.set(id, read)
  for (const row of facts.rows) {
    const read = first.get(row.id)
    if (read && facts.isExcused(row, Math.min(read.at, row.at ?? Infinity))) first.delete(row.id)
  }
  return first
}

function wasInFlightAtCrash(id: number, read: Read, { rows, faults }: ReadFacts): boolean {
  const row = rows.find((one) => one.id === id)
  if (!row || row.at !== null || row.node !== read.node) return false
  return faults.some(
    ({ kind, members, from, to }) =>
      CRASHING.has(kind) && members.includes(row.node) && row.sentAt < to && read.at > from,
  )
}

function followsPause(read: Read, { isPause, members, from, to }: FaultRecord): boolean {
  return isPause === true && members.includes(read.node) && read.at > from && read.sentAt < to + GUARD_MS
}

function describe({ node, sentAt }: Read): string {
  return `the read on ${node} at ${(sentAt / 1000).toFixed(1)} s`
}
