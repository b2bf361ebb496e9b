/**
 * Crash recovery makes all commits in a primary's WAL visible, also those that still waited for a standby. If that primary opened at once and were
 * then lost, clients would have seen commits that vanish. So it may start read-only, and wait for its standbys as a new leader does (rule.ts).
 */
import { EMPTY_VIEW } from '../../cluster/keys/view.ts'
import type { StartOutcome } from '../../ports/postgres.ts'
import type { MeasuredWal } from '../../ports/postgres-recovery.ts'
import { hasCrashed } from '../data/recovery-plan.ts'
import { setStandbyCatchUp } from '../sync/memory.ts'
import type { Ha } from '../world.ts'
import { askStandbys, catchUpWaitOf } from './catch-up.ts'
import { type CatchUpVerdict, GRACE_MS, judgeCatchUp, mustAwaitStandbys, type Standby } from './rule.ts'

export type StoppedPrimary = Pick<
  Ha,
  'name' | 'memory' | 'clock' | 'journal' | 'log' | 'peers' | 'dataDirectory' | 'recovery' | 'fence' | 'lifecycle'
>

/** Up to this many unarchived segments are no backlog, because even an archiver that keeps up can be at work on one. */
const UNARCHIVED_MAX = 1

/**
 * Starts a crashed primary as a hot standby if the standbys lack its WAL. It keeps the lock, and is promoted when they have caught up. No
 * acknowledged commit depends on this read-only phase, so it is skipped in two cases in which it would do harm. After a clean shutdown, a start as a
 * standby would empty the unlogged tables. With an archive backlog, that backlog would have to be copied before the start.
 * @param wal where the WAL of the stopped server ends; `null`: it was not measured
 * @returns `null`: the caller starts it as a primary, on its timeline
 */
export async function startReadOnlyIfAhead(
  ha: StoppedPrimary,
  wal: MeasuredWal | null,
  timeoutMs: number | null,
  signal: AbortSignal,
): Promise<StartOutcome | null> {
  const { memory, name } = ha
  const leader = {
    name,
    view: memory.store.view ?? memory.store.lastLeaderView ?? EMPTY_VIEW,
    settings: memory.settings,
  }
  // There is nothing to protect unless a failover could go to a member that lacks this leader's WAL.
  if (!mustAwaitStandbys(leader)) return null
  if (!hasCrashed(await ha.dataDirectory.controlData(signal))) return null
  if ((await ha.recovery.countUnarchived(signal)) > UNARCHIVED_MAX) return null
  const end = wal && { lsn: wal.lsn, timeline: wal.timeline, timelineSwitches: null }
  const judge = (standbys: readonly Standby[], waitedMs: number): CatchUpVerdict =>
    judgeCatchUp({ ...leader, end, standbys, waitedMs, stalledMs: waitedMs })
  // The standbys get `GRACE_MS` to report their positions. The wait ends earlier once the answers show that they have this server's WAL.
  const answered = await askStandbys(
    { ...ha, ...leader, signal },
    GRACE_MS,
    (some) => judge(some, 0).kind === 'replicated',
  )
  const { kind, because } = judge(answered, GRACE_MS)
  if (kind !== 'wait') return null
  // Crash recovery runs in single-user mode first, because that ends with a shutdown checkpoint. Without that checkpoint, subtransactions that were
  // open at the crash can keep a hot standby from ever accepting connections.
  if ((await ha.recovery.recoverSingleUser(signal)) === 'failed') return null
  if (signal.aborted) return 'failed'
  if (memory.settings.paused) return null
  ha.log.warning(`PostgreSQL starts read-only: ${because}`)
  // A server in recovery takes no writes, so it needs no watchdog or lease guard.
  await ha.fence.disable()
  const outcome = await ha.lifecycle.follow({ upstream: null, role: 'replica', timeoutMs, reload: false }, signal)
  // Record that the wait for standbys has begun, so that in a pause this leader is promoted instead of losing its lock.
  setStandbyCatchUp(memory, catchUpWaitOf(ha))
  return outcome
}
