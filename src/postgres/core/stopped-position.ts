import type { ControlData } from '../../ports/postgres-data.ts'
import type { LocalPosition } from '../../ports/postgres-recovery.ts'

/** Where a stopped server stands, by its control file; `null`: that cannot be told. */
export function stoppedPosition(control: ControlData | null): LocalPosition | null {
  if (!control) return null
  const { clusterState, minRecoveryLsn, minRecoveryTimeline, checkpointLsn, checkpointTimeline } = control
  const inRecovery = clusterState === 'shut down in recovery' || clusterState === 'in archive recovery'
  if (!inRecovery && clusterState !== 'shut down') return null
  // no minimum recovery point: a primary that was demoted after a crash
  if (inRecovery && minRecoveryLsn && minRecoveryTimeline)
    return { timeline: minRecoveryTimeline, lsn: minRecoveryLsn, inRecovery: true }
  return checkpointLsn && checkpointTimeline
    ? { timeline: checkpointTimeline, lsn: checkpointLsn, inRecovery: false }
    : null
}
