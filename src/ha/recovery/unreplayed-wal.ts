/*
 * A stopped standby can have much more WAL than its control file shows as replayed. If the leader's history forks between those two positions,
 * the standby needs no rewind: PostgreSQL may turn to the leader's timeline at the fork, and later recycles the WAL that it has skipped. That WAL can
 * hold the last copy of some commits, as after a recovery from a backup, so it is saved before the start.
 */
import { switchesIn } from '../../cluster/keys/history.ts'
import { controlTimeline } from '../../cluster/wal/timeline.ts'
import type { MeasuredWal } from '../../ports/postgres-recovery.ts'
import { divergenceSource } from '../upstream.ts'
import type { RepairScope } from './repair.ts'
import { saveDivergedWal } from './replace-data.ts'

/** Saves the standby's WAL beyond the fork, if it may have any. `wal` is the measured end of its WAL, or `null` if that is unknown. */
export async function saveUnreplayedWal(c: RepairScope, wal: MeasuredWal | null, signal: AbortSignal): Promise<void> {
  const source = divergenceSource(c)
  const { finding, lastRepair } = c.memory.divergence
  // Nothing is saved here if a divergence has been found or just repaired, because a rewind or a new copy saves the WAL itself.
  if (source?.kind !== 'member' || source.member.data.role !== 'primary' || finding || lastRepair) return
  const control = await c.dataDirectory.controlData(signal)
  if (!control || !['in archive recovery', 'shut down in recovery'].includes(control.clusterState)) return
  const own = controlTimeline(control)
  const fork = switchesIn(c.view.history).find(({ timeline }) => timeline === own)?.switchpoint
  const isInLeadersHistory =
    own === source.member.data.timeline || (wal !== null && fork !== undefined && wal.lsn <= fork)
  // The leader is not contacted if all the WAL is on the control file's timeline and in the leader's history, or if the data are a fresh backup.
  if ((isInLeadersHistory && (wal?.timeline ?? own) === own) || (await c.dataDirectory.hasBackupLabel())) return
  await saveDivergedWal(c, source, 'start as a standby', signal, true)
}
