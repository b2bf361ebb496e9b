/**
 * The old primary may have died while it sent a WAL record that begins in segment N and continues in N+1. The new timeline then forks before that
 * incomplete (torn) record, in segment N. A standby that has received the record's first part asks for the new timeline only from segment N+1 on,
 * so it lacks the new WAL in segment N (src/postgres/wal/fork-gap.ts). It still confirms commits, and PostgreSQL would count that.
 *
 * Invariant: after a promotion at a torn record, a placeholder in `synchronous_standby_names` blocks commits until the agent has seen standbys stream
 * without that gap.
 */

import { LEAST_SEGMENT_BYTES } from '../../cluster/wal/wal-segment.ts'
import { withBudget } from '../../ports/clock.ts'
import { observeServer } from '../local-server.ts'
import { cappedCycleWaitMs } from '../waiting.ts'
import type { Cycle } from '../world.ts'
import type { SyncScope } from './scope.ts'

const MEASURE_MS = 500

/**
 * Whether the WAL of a standby that is about to be promoted may end in an incomplete record. Replay lag can cause a false positive, which only
 * delays the first commits by one cycle.
 */
export async function mayEndInTornRecord(c: SyncScope & Pick<Cycle, 'recovery'>): Promise<boolean> {
  const seen = await observeServer(c)
  // A clean shutdown of the old primary rules out a torn record only if this standby has all of its WAL. The standby may lack some, as when
  // `wal_sender_shutdown_timeout` has expired.
  const { shutdownLsn = Number.POSITIVE_INFINITY } = c.view.status
  if (!seen || Math.max(seen.receivedLsn, seen.replayedLsn) >= shutdownLsn) return false
  const segmentOf = (position: number): number =>
    Math.floor(position / (seen.archiver?.segmentBytes ?? LEAST_SEGMENT_BYTES))
  if (seen.receivedLsn > 0) return segmentOf(seen.receivedLsn) > segmentOf(seen.replayedLsn)
  // The standby has not streamed since its start, so the WAL on disk is read. `pagesEnd` is where its pages end, and `lsn` its last whole record.
  const wal = await withBudget(c.clock, cappedCycleWaitMs(c, MEASURE_MS), c.signal, ({ signal }) =>
    c.recovery.measureWal(seen.replayedLsn, signal),
  )
  return wal === null || segmentOf(wal.pagesEnd) > segmentOf(wal.lsn - 1)
}
