/**
 * Decides how a deposed primary that was stopped without a shutdown checkpoint goes on. Its history can be compared with the leader's only after a
 * crash recovery or a start as a standby. A crash recovery writes WAL, so that even a server which had not diverged would then need a rewind. A start
 * as a standby writes no WAL, but if the server has diverged, it fails or shows rows that the cluster has lost. So the server gets a crash recovery
 * only if its WAL goes on past the fork, the position at which the leader left its timeline according to the DCS key `history`.
 *
 * Invariant: this choice discards nothing. A rewind still needs the comparison with the leader's server (examine.ts).
 */
import { switchesIn } from '../../cluster/keys/history.ts'
import { maxLsn, printLsn } from '../../cluster/wal/lsn.ts'
import { controlTimeline } from '../../cluster/wal/timeline.ts'
import { withBudget } from '../../ports/clock.ts'
import { requestComparison } from '../data/divergence.ts'
import { divergenceSource } from '../upstream.ts'
import type { Cycle } from '../world.ts'

type Scope = Pick<
  Cycle,
  'name' | 'view' | 'settings' | 'memory' | 'clock' | 'signal' | 'log' | 'recovery' | 'dataDirectory'
>

/** A server whose WAL cannot be read within this time starts as a standby. */
const MEASURE_LIMIT_MS = 10_000

/**
 * Whether the stopped server has WAL after the point where the leader left its timeline. If so, a comparison of the histories becomes due. This check
 * does not ask the leader and reads only the WAL after that point, so it hardly delays the start of a server that has not diverged.
 */
export async function staysDownForRepair(c: Scope): Promise<boolean> {
  const source = divergenceSource(c)
  if (source?.kind !== 'member' || source.member.data.role !== 'primary') return false
  const control = await c.dataDirectory.controlData(c.signal)
  const own = controlTimeline(control)
  const fork = switchesIn(c.view.history).find(({ timeline }) => timeline === own)?.switchpoint
  if (fork === undefined) return false
  // The WAL before the last checkpoint may have been recycled.
  const from = maxLsn(fork, control?.checkpointLsn)
  const wal = await withBudget(c.clock, MEASURE_LIMIT_MS, c.signal, ({ signal }) => c.recovery.measureWal(from, signal))
  if (wal?.timeline !== own || wal.lsn <= fork) return false
  c.log.info(
    `PostgreSQL is not started yet, because it has diverged: timeline ${own} ended at ${printLsn(fork)}, and its WAL goes on to ${printLsn(wal.lsn)}`,
  )
  await requestComparison(c, source)
  return true
}
