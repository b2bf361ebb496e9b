/**
 * What really happened in a cluster, as a series of samples (`Truth`). The simulator and the chaos runs each record it, and share the checks that
 * read it.
 */
import { lsn } from '../../../src/cluster/wal/lsn.ts'
import type { WalPosition } from '../pg/wal.ts'

/** The end of the WAL of a real server that does not answer. It may have got any amount since it answered last. */
export const UNKNOWN_END = lsn(Number.MAX_SAFE_INTEGER)

export interface Truth {
  readonly at: number
  readonly primaries: readonly string[]
  /** The members whose servers may run, but did not answer the observer. Nothing is concluded about them. The simulator has none. */
  readonly unseen: readonly string[]
  readonly holder: string | null
  /** The member that has the lock, or had it last. */
  readonly lastLeader: string | null
  /** The member that took writes last. A later holder of the lock may never have been promoted. */
  readonly lastPrimary: string | null
  /** The members whose agents run. */
  readonly running: readonly string[]
  /** The members whose agents were told to end, until they are started again. */
  readonly stopped: readonly string[]
  /** The standbys that receive WAL. */
  readonly streaming: readonly string[]
  readonly isStoreUp: boolean
  /** An operator has asked for a failover, which overrides the election, or has removed the cluster from the DCS. */
  readonly isOverridden: boolean
  /** The members whose hosts are cut off from the DCS. */
  readonly cutOff: readonly string[]
  /** Where the WAL of each data directory ends. */
  readonly wal: ReadonlyMap<string, WalPosition>
  readonly acknowledged: readonly WalPosition[]
}

/** Returns the samples that enclose a period: the last one before it, those within it, and the first one after it. */
export function during(truths: readonly Truth[], from: number, to: number): readonly Truth[] {
  const first = truths.findLastIndex(({ at }) => at <= from)
  const last = truths.findIndex(({ at }) => at >= to)
  return truths.slice(Math.max(0, first), last < 0 ? undefined : Math.max(first, last) + 1)
}

/** Whether it is true to say that this member led last. */
export function hasLedLast({ lastLeader, lastPrimary }: Truth, name: string | null): boolean {
  return name !== null && (name === lastLeader || name === lastPrimary)
}

/** Whether nothing changes across these samples: no primary, lock, agent, data directory, replication stream or DCS has come or gone. */
export function isSteady(truths: readonly Truth[]): boolean {
  const [first, ...others] = truths
  const same = (a: readonly string[], b: readonly string[]): boolean =>
    a.length === b.length && a.every((name, i) => name === b[i])
  return (
    first !== undefined &&
    others.every(
      (one) =>
        one.unseen.length === 0 &&
        one.holder === first.holder &&
        one.isStoreUp === first.isStoreUp &&
        one.wal.size === first.wal.size &&
        one.isOverridden === first.isOverridden &&
        same(one.primaries, first.primaries) &&
        same(one.running, first.running) &&
        same(one.cutOff, first.cutOff) &&
        same(one.streaming, first.streaming),
    )
  )
}

/** A named check yields the claims that are false or missing. */
export type Checks<T> = Readonly<Record<string, (facts: T) => Iterable<string>>>

export function failed<T>(checks: Checks<T>, facts: T): readonly string[] {
  return Object.entries(checks).flatMap(([kind, check]) => [...check(facts)].map((claim) => `${kind}: ${claim}`))
}
