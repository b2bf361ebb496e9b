import { type Lsn, maxLsn, printLsn } from '../../cluster/wal/lsn.ts'
import { isSegmentSwitch, parseEndOfWal, recordEnd } from '../../pg-tools/wal-record.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Context } from '../context.ts'
import { lastErrorLine } from '../tools/command-runner.ts'
import type { LocalWal } from '../wal/local-wal.ts'
import type { SegmentRun } from '../wal/waldump.ts'
import { readWal, type WalQuery } from '../wal/waldump.ts'
import { CommitTally } from './tally.ts'

/** The time is limited because the rejoin waits for the scan. */
const SCAN_LIMIT_MS = 60_000

export interface WalScan {
  readonly tally: CommitTally
  /** Why not all WAL after the fork point was read; `null`: it was. */
  readonly error: string | null
}

/**
 * Counts with pg_waldump the commits that this server has after the point where its history forks from the leader's. It reads `pg_wal` and not the
 * saved copy, so that the count depends neither on the size cap nor on free disk space.
 */
export function scanWal(
  { commands, clock }: Pick<Context, 'commands' | 'clock'>,
  { wal, fork, runs }: { readonly wal: LocalWal; readonly fork: Lsn; readonly runs: readonly SegmentRun[] },
  signal: AbortSignal,
): Promise<WalScan> {
  const tally = new CommitTally(fork)
  return withBudget(clock, SCAN_LIMIT_MS, signal, async (budget) => {
    const dump = async (run: SegmentRun): Promise<string | null> => {
      const query: WalQuery = { from: run.from, onRecord: (record) => tally.read(record) }
      const result = await readWal(commands, { path: wal.path, run }, query, budget.signal)
      if (result.failure === 'cancelled') return `pg_waldump was stopped after ${SCAN_LIMIT_MS / 1000} s`
      return result.code === 0
        ? null
        : (lastErrorLine(result) ?? `pg_waldump failed (${result.failure ?? result.code})`)
    }
    const first = runs[0]?.segments[0]
    // The WAL before the fork point gets its own pg_waldump run, so that damage there cannot hide the later commits.
    if (first && first.begin < fork) await dump({ segments: [first], from: first.begin, to: fork })
    const errors: string[] = []
    let readTo = fork
    for (const run of runs) {
      const error = await dump(run)
      if (error === null) readTo = run.to
      else errors.push(error)
    }
    const end = maxLsn(wal.knownEnd, runs.at(-1)?.segments.at(-1)?.begin)
    return { tally, error: unreadPart(tally, wal, { readTo, end }, errors) }
  })
}

/**
 * Says which WAL was not read; `null`: all was. pg_waldump has the same words for damage as for the end of the WAL: only the position tells them
 * apart.
 */
function unreadPart(
  { gap, last }: CommitTally,
  wal: LocalWal,
  { readTo, end }: { readonly readTo: Lsn; readonly end: Lsn },
  errors: readonly string[],
): string | null {
  const failure = errors.find((text) => !parseEndOfWal(text))
  if (failure !== undefined) return failure
  if (gap) return `the WAL from ${printLsn(gap.from)} to ${printLsn(gap.to)} is recycled or unreadable`
  // A segment switch ends where the next segment begins, but does not show that the next segment is readable.
  const reached = maxLsn(readTo, last && (isSegmentSwitch(last) ? last.lsn : recordEnd(last, wal)))
  if (reached >= end) return null
  return `the WAL after ${printLsn(maxLsn(last?.lsn, readTo))} is unreadable (${errors.at(-1) ?? 'its segments are missing'})`
}
