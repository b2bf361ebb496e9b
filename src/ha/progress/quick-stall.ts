/**
 * Implements a `primary_stall_timeout` below 20 s, which applies only to a disk that hangs.
 *
 * Invariant: it only moves the deadline of `disk_stalled`, and only while commits wait for a voter of the `sync` key. The checks that confirm
 * the stall, the choice of the successor and the fencing are those of every stall. So a failover that comes too early loses no acknowledged
 * commit.
 */
import { isSyncLeader } from '../../cluster/keys/sync-state.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { isSyncActive } from '../sync/active.ts'
import type { Ha } from '../world.ts'
import { needsDisk, seenIn } from './signals.ts'

export const QUICK_LOOK_MS = 1000
/** A working disk flushes WAL, or completes a test write, within this time. A slower disk only causes an extra cycle. */
const SUSPECT_MS = 200

/** The time that a hung disk gets before a failover; `null`: it gets as much as any other stall. */
export function quickStallLimitMs({ name, memory }: Pick<Ha, 'name' | 'memory'>): number | null {
  const { settings, store, progress } = memory
  const { view } = store
  if (view === null || !progress.commitsAreSynchronous || !isSyncActive({ view, settings })) return null
  return isSyncLeader(view.sync, name) && view.sync.voters.length > 0 ? settings.quickStallTimeoutMs : null
}

/**
 * Whether commits wait for a synchronous standby. This goes by the server's default, although any single session may still set
 * `synchronous_commit` to `local`.
 */
export function hasSynchronousCommits({
  inRecovery,
  synchronousStandbyNames,
  synchronousCommit,
}: Observation): boolean {
  return !inRecovery && synchronousStandbyNames !== '' && !['off', 'local'].includes(synchronousCommit)
}

/**
 * Wakes the loop while a test write is late, because `loop_wait` may be longer than the whole stall timeout. It does not use the DCS, and leaves
 * all decisions to the cycle.
 * @param asleep aborts when the next cycle begins
 * @param signal cancels the queries. They do not use `asleep`, because cancelling a query closes its connection.
 */
export async function watchDiskBetweenCycles(
  ha: Pick<Ha, 'name' | 'memory' | 'clock' | 'sql' | 'probes' | 'wake'>,
  asleep: AbortSignal,
  signal: AbortSignal,
): Promise<void> {
  const { clock, sql, probes } = ha
  const pause = (ms: number): Promise<boolean> => clock.sleep(ms, asleep).then(() => !asleep.aborted)
  let open: Promise<Observation | null> | null = null
  // The query may wait for the disk too. A second one would queue behind it, and delay the health checks on that connection.
  const look = (): Promise<Observation | null> => {
    open ??= sql.look(signal).then((answer) => {
      open = null
      return seenIn({ answer })
    })
    return Promise.race([open, pause(SUSPECT_MS).then(() => null)])
  }
  const standsStill = async (): Promise<boolean> => {
    const first = await look()
    if (first === null) return true
    if (!needsDisk(first) || !(await pause(SUSPECT_MS))) return false
    const second = await look()
    return second === null || (needsDisk(second) && second.primaryLsn === first.primaryLsn)
  }
  while (quickStallLimitMs(ha) !== null && (await pause(QUICK_LOOK_MS))) {
    if (!probes.isDiskTestPending()) {
      if (!(await standsStill()) || asleep.aborted) continue
      probes.testDisk()
      if (!(await pause(SUSPECT_MS))) return
    }
    if (probes.isDiskTestPending()) return ha.wake()
  }
}
