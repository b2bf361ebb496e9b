import { type Lsn, maxLsn, printLsn } from '../../cluster/lsn.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Context } from '../context.ts'
import { C_LOCALE } from '../control-data.ts'
import { lastLine } from '../rewind/pg-rewind.ts'
import type { LocalWal, SegmentRun } from './local-wal.ts'
import { CommitTally } from './tally.ts'

/** The rejoin waits for the scan. */
const SCAN_LIMIT_MS = 60_000
/** What pg_waldump says where the WAL simply ends, also in the middle of a record. */
const END_OF_WAL = /error in WAL record at|could not find a valid record after/

export interface WalScan {
  readonly tally: CommitTally
  /** Why not all WAL after the fork point was read; `null`: it was. */
  readonly error: string | null
}

/** Reads the WAL after the fork point where it lies, so that the count depends neither on the size cap nor on free disk space. */
export function scanWal(
  { commands, clock }: Pick<Context, 'commands' | 'clock'>,
  { wal, fork, runs }: { readonly wal: LocalWal; readonly fork: Lsn; readonly runs: readonly SegmentRun[] },
  signal: AbortSignal,
): Promise<WalScan> {
  const tally = new CommitTally(fork)
  return withBudget(clock, SCAN_LIMIT_MS, signal, async (budget) => {
    const dump = async ({ segments, from, to }: SegmentRun): Promise<string | null> => {
      // Without file names it takes the segment size from any file in the directory, and fails on a preallocated one.
      const names = [segments[0]?.name ?? '', segments.at(-1)?.name ?? '']
      const args = ['-p', wal.path, '-s', printLsn(from), '-e', printLsn(to), ...names]
      const result = await commands.tool('pg_waldump', args, {
        env: { ...C_LOCALE, TZ: 'UTC' },
        onOutputLine: (line) => tally.read(line),
        signal: budget.signal,
      })
      if (result.failure === 'cancelled') return `pg_waldump was stopped after ${SCAN_LIMIT_MS / 1000} s`
      return result.code === 0 ? null : (lastLine(result) ?? `pg_waldump failed (${result.failure ?? result.code})`)
    }
    const first = runs[0]?.segments[0]
    // A run of its own: damage before the fork point must not hide the commits after it.
    if (first && first.begin < fork) await dump({ segments: [first], from: first.begin, to: fork })
    const complaints: string[] = []
    let readTo = fork
    for (const run of runs) {
      const complaint = await dump(run)
      if (complaint === null) readTo = run.to
      else complaints.push(complaint)
    }
    const end = maxLsn(wal.knownEnd, runs.at(-1)?.segments.at(-1)?.begin)
    return { tally, error: unreadPart(tally, { readTo, end }, complaints) }
  })
}

/** pg_waldump has the same words for damage as for the end of the WAL: only the position tells them apart. */
function unreadPart(
  { gap, last }: CommitTally,
  { readTo, end }: { readonly readTo: Lsn; readonly end: Lsn },
  complaints: readonly string[],
): string | null {
  const failure = complaints.find((text) => !END_OF_WAL.test(text))
  if (failure !== undefined) return failure
  if (gap) return `the WAL from ${printLsn(gap.from)} to ${printLsn(gap.to)} is recycled or unreadable`
  // A record takes a little more than its length: alignment, and a header on each page.
  const reached = Math.max(readTo, last ? last.lsn + last.bytes * 1.01 + 48 : 0)
  if (reached >= end) return null
  return `the WAL after ${printLsn(maxLsn(last?.lsn, readTo))} is unreadable (${complaints.at(-1) ?? 'its segments are missing'})`
}
