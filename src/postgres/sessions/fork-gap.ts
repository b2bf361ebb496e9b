/*
 * A standby can report WAL that it lacks. Suppose that it has the first part of a record on timeline N-1, and that this record breaks off beyond the
 * end of a segment. Timeline N forks before that record. The standby then asks for the WAL of N from the next segment on, and reports what it gets
 * as written and flushed.
 *
 * But it lacks the WAL of N between the fork and that segment, so a promotion would stop at the fork. Its replay position stays exactly at the fork
 * until it has that WAL.
 */
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import { LEAST_SEGMENT_BYTES } from '../../cluster/wal/wal-segment.ts'
import type { Observation, WalSender } from '../../ports/postgres-sql.ts'
import type { Context } from '../context.ts'
import { readTimelineHistory } from '../data-directory.ts'

/** Corrects the positions of such standbys in a primary's observations, so that none counts as having WAL that it may lack. */
export class ForkGapCorrector {
  readonly #context: Pick<Context, 'config'>
  /** The positions are cached, so that an observation of the server does not depend on its disk. */
  #known: { readonly run: string; readonly positions: readonly Lsn[] } | null = null

  constructor(context: Pick<Context, 'config'>) {
    this.#context = context
  }

  /**
   * If a standby's replay position is exactly at a fork and it reports WAL in a later segment, lowers its write and flush positions to the fork. For
   * a standby that does have the WAL in between, they are too low until it replays its next record.
   */
  async correct(seen: Observation): Promise<Observation> {
    const segmentOf = (position: Lsn | null): number =>
      Math.floor((position ?? 0) / (seen.archiver?.segmentBytes ?? LEAST_SEGMENT_BYTES))
    const receivesAhead = ({ writeLsn, replayLsn }: WalSender): boolean => segmentOf(writeLsn) > segmentOf(replayLsn)
    if (seen.inRecovery || seen.timeline <= 1 || !seen.walSenders.some(receivesAhead)) return seen
    const forks = await this.#positions(seen.timeline, `${seen.postmasterStartTime}/${seen.timeline}`)
    const walSenders = seen.walSenders.map((sender) => {
      const fork = forks.find((position) => position === sender.replayLsn)
      return fork !== undefined && receivesAhead(sender)
        ? { ...sender, writeLsn: fork, flushLsn: fork, mayLackFork: true }
        : sender
    })
    return { ...seen, walSenders }
  }

  async #positions(timeline: Timeline, run: string): Promise<readonly Lsn[]> {
    if (this.#known?.run === run) return this.#known.positions
    const history = await readTimelineHistory(this.#context.config().postgresql.dataDir, timeline)
    const positions = history?.switches.map(({ switchpoint }) => switchpoint) ?? []
    if (history) this.#known = { run, positions }
    return positions
  }
}
