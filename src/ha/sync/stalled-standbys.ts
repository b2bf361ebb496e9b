/**
 * A synchronous standby can keep its connection and confirm nothing, which blocks commits. Its position also stands still if the primary writes
 * nothing, or if the primary's own disk hangs. So the leader samples the positions, and writes WAL to test a suspect. standby-progress.ts judges
 * the samples.
 */
import { elapsedMs, later } from '../../cluster/time.ts'
import { observeServer } from '../local-server.ts'
import { type Cycle, journalSeen } from '../world.ts'
import type { SyncScope } from './key.ts'
import { updateSyncMemory } from './memory.ts'
import { standbySamples } from './observe.ts'
import { conditionOf, isStalled, judgeStandbys, type ReplicationProgress } from './standby-progress.ts'

/**
 * The delay before the standbys are sampled again after WAL was written to test them. The WAL writer flushes an asynchronous commit within
 * three times `wal_writer_delay` (200 ms).
 */
const RESAMPLE_MS = 800

/** Samples the standbys' positions once per cycle. The choice of synchronous standbys reads the verdict from memory. */
export async function watchStandbys(c: SyncScope & Pick<Cycle, 'alarm' | 'fastFailover'>): Promise<void> {
  const { memory, settings, clock } = c
  const observed = await observeServer(c)
  if (!observed || observed.inRecovery) return
  const before = memory.sync.progress
  const standbys = standbySamples(c, observed)
  const lostVoters = c.fastFailover?.lostVoters() ?? []
  const progress = judgeStandbys(before, {
    now: clock.now(),
    primaryLsn: observed.primaryLsn,
    standbys,
    members: c.view.members.map(({ name }) => name),
    lostVoters,
    replaceAfterMs: settings.retryTimeoutMs,
    removeAfterMs: settings.ttlMs,
  })
  updateSyncMemory(memory, { progress })
  reportChanges(c, before, progress)
  // A standby is suspect if `synchronous_standby_names` lists it, and it has been behind the primary without moving (`waiting`) for more than one
  // sample. One that has been removed for its stall is no longer a suspect.
  const stalledForMs = standbys.flatMap(({ name, isListed }) => {
    const { waiting, condition } = progress.standbys.get(name) ?? {}
    const isSuspect = isListed && waiting && waiting.samples > 1 && condition?.kind !== 'removed'
    return isSuspect ? [elapsedMs(waiting.since, clock.now())] : []
  })
  // A standby that misses the heartbeats of fast failover need not be awaited for `retry_timeout`.
  const mayBeLost = standbys.some(
    ({ name, isListed }) => isListed && lostVoters.includes(name) && !isStalled(conditionOf(progress, name)),
  )
  if (stalledForMs.length === 0 && !mayBeLost) return
  // Blocked clients write nothing more. New WAL shows whether the primary's disk and the other standbys still work.
  await c.sql.nudgeWal(c.signal)
  const leftMs = mayBeLost ? 0 : settings.retryTimeoutMs - Math.max(...stalledForMs)
  // An extra cycle runs when the standby is due for replacement, unless that was two `loop_wait` ago or more.
  if (leftMs > -2 * settings.loopWaitMs) c.alarm.set(later(clock.now(), Math.max(leftMs, RESAMPLE_MS)))
}

/**
 * Logs each standby that has become stalled, or has recovered, since the last sample. A stall after at most one sample can only come from
 * `lostVoters`.
 */
function reportChanges(c: SyncScope, before: ReplicationProgress | null, progress: ReplicationProgress): void {
  for (const [member, { condition, waiting, lsn }] of progress.standbys) {
    if (isStalled(condition) === isStalled(conditionOf(before, member))) continue
    if (isStalled(condition) && (waiting?.samples ?? 0) <= 1) {
      c.log.warning(
        `Synchronous standby ${member} does not answer the heartbeats of fast failover, or its WAL receiver hangs`,
      )
    } else if (isStalled(condition) && waiting) {
      const stalledMs = Math.round(elapsedMs(waiting.since, c.clock.now()))
      const lagBytes = progress.primaryLsn - lsn
      const seconds = Math.round(stalledMs / 1000)
      c.log.warning(`Synchronous standby ${member} has confirmed no WAL for ${seconds} s (${lagBytes} bytes behind)`)
      journalSeen(c, 'synchronous standby stalled', { member, stalledMs, lagBytes })
    } else {
      c.log.info(`Standby ${member} has caught up after a stall`)
      journalSeen(c, 'standby caught up', { member })
    }
  }
}
