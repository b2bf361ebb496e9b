import type { ClientKind, CountingClients } from '../../test/harness/counting-clients.ts'
import type { Event } from './events.ts'

export const KINDS: readonly ClientKind[] = ['keep', 'new', 'tx']

/** What the clients of one route to the cluster saw of one event. */
export interface Round {
  readonly way: string
  readonly event: Event
  readonly clients: number
  readonly errors: number
  /** The longest transaction of each kind of client. */
  readonly longestMs: Readonly<Record<ClientKind, number>>
  /**
   * The time from when a server took writes again until a client had committed, and until no client hung any more.
   * It is `null` for a planned event.
   */
  readonly afterFailoverMs: { readonly committed: number; readonly hung: number } | null
}

/** @param known the number of errors before the event */
export function roundOf(
  clients: CountingClients,
  known: number,
  {
    way,
    event,
    count,
    writableAt,
  }: { readonly way: string; readonly event: Event; readonly count: number; readonly writableAt: number | null },
): Round {
  const longest = KINDS.map((kind) => [kind, Math.round(clients.longestMs(kind))])
  return {
    way,
    event,
    clients: count,
    errors: clients.errors.length - known,
    longestMs: Object.fromEntries(longest) as Record<ClientKind, number>,
    afterFailoverMs: writableAt === null ? null : clients.afterwards(writableAt),
  }
}

/** @param part from 0 to 1; 0.99 gives the 99th percentile */
export function quantile(values: readonly number[], part: number): number {
  const sorted = values.toSorted((one, other) => one - other)
  return sorted[Math.min(sorted.length - 1, Math.floor(part * sorted.length))] ?? Number.NaN
}

const HEAD: readonly string[] = ['', 'rounds', 'errors', 'longest wait: median', '99 of 100', 'worst', ...KINDS]
const seconds = (ms: number): string => `${(ms / 1000).toFixed(2)} s`

/** Prints how soon clients committed again once there was a new primary, with a row for each event and number of clients. */
export function failoverTable(rounds: readonly Round[]): string {
  const lines = rounds.flatMap(({ way, event, clients, errors, afterFailoverMs: after }) =>
    after
      ? [
          `${way}: ${event}, ${clients} clients: ${errors} errors, committed after ${Math.round(after.committed)} ms, none hung after ${Math.round(after.hung)} ms\n`,
        ]
      : [],
  )
  return lines.join('')
}

/** Prints a row for each route, event and number of clients, with the median and the 99th percentile for each kind of client. */
export function accountTable(rounds: readonly Round[]): string {
  const groups = new Map<string, Round[]>()
  for (const round of rounds) {
    const title = `${round.way}: ${round.event}, ${round.clients} clients`
    groups.set(title, [...(groups.get(title) ?? []), round])
  }
  const rows = [...groups].map(([title, group]) => {
    const longest = group.map(({ longestMs }) => Math.max(...Object.values(longestMs)))
    const kinds = KINDS.map((kind) => {
      const waits = group.map(({ longestMs }) => longestMs[kind])
      return `${seconds(quantile(waits, 0.5))} / ${seconds(quantile(waits, 0.99))}`
    })
    const errors = group.reduce((sum, round) => sum + round.errors, 0)
    const waits = [quantile(longest, 0.5), quantile(longest, 0.99), Math.max(...longest)].map(seconds)
    return [title, String(group.length), String(errors), ...waits, ...kinds]
  })
  const widths = HEAD.map((head, i) => Math.max(head.length, ...rows.map((row) => row[i]?.length ?? 0)))
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, i) => cell.padEnd(widths[i] ?? 0)).join(' | ')} |\n`
  return [line(HEAD), line(widths.map((width) => '-'.repeat(width))), ...rows.map(line)].join('')
}
