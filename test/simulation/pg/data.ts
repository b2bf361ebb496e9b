import { type Lsn, ZERO_LSN } from '../../../src/cluster/wal/lsn.ts'
import type { Timeline } from '../../../src/cluster/wal/timeline.ts'
import type { IncompleteWalMarker } from '../../../src/cluster/wal/wal-end.ts'
import type { ControlData } from '../../../src/ports/postgres-data.ts'
import { type Branch, FIRST_LSN, type WalPosition } from './wal.ts'

export type ClusterState =
  | 'shut down'
  | 'shut down in recovery'
  | 'in crash recovery'
  | 'in archive recovery'
  | 'in production'
  | 'shutting down'

/** What is on the disk of one server. It outlives the postmaster, the agent and the host. */
export interface DataFiles {
  readonly systemIdentifier: string
  /** The end of the flushed WAL. */
  position: WalPosition
  /** A standby accepts connections from here on, and replays the rest of its WAL afterwards. */
  minRecoveryLsn: Lsn
  /**
   * A standby stays `starting` until it gets WAL beyond this position or on another branch. It streams meanwhile. That happens after
   * a rewind under load, and after a restart during a transaction with more than 64 subtransactions.
   */
  opensAfter: WalPosition | null
  state: ClusterState
  checkpoint: { readonly start: Lsn; readonly end: Lsn; readonly timeline: Timeline }
  standbySignal: boolean
  /** `primary_conninfo`: the member to stream from. */
  upstream: string | null
  /** `primary_slot_name` is set. */
  usesSlot: boolean
  /** The agent's marker that this member's WAL may be incomplete. */
  doubt: IncompleteWalMarker | null
  synchronousStandbyNames: string
  /** The highest timeline whose history file is known here. */
  newestTimeline: Timeline
  /** A rewind was interrupted, so this directory cannot be started. */
  damaged: { readonly timeline: Timeline; readonly isSameBoot: boolean } | false
  /** `recovery.signal`, with the archive that the DBA restores from. */
  restore: Restore | null
}

export interface Restore {
  readonly archiveEnd: Lsn
  readonly bytesPerSecond: number
  /** postgresql.auto.conf still has the `restore_command`. */
  hasCommand: boolean
}

export function newDataFiles(branch: Branch): DataFiles {
  return {
    systemIdentifier: branch.systemIdentifier,
    position: { branch, lsn: branch.end },
    minRecoveryLsn: branch.end,
    opensAfter: null,
    state: 'shut down',
    checkpoint: { start: FIRST_LSN, end: branch.end, timeline: branch.timeline },
    standbySignal: false,
    usesSlot: true,
    doubt: null,
    upstream: null,
    synchronousStandbyNames: '',
    newestTimeline: branch.timeline,
    damaged: false,
    restore: null,
  }
}

/** What pg_basebackup leaves: the files of a standby that has everything up to `position`. */
export function copiedDataFiles(source: DataFiles, position: WalPosition): DataFiles {
  return {
    ...source,
    position,
    minRecoveryLsn: position.lsn,
    state: 'in archive recovery',
    standbySignal: true,
    upstream: null,
    synchronousStandbyNames: '',
    damaged: false,
    restore: null,
  }
}

export function controlData(files: DataFiles): ControlData {
  const recovering = files.state === 'in archive recovery' || files.state === 'shut down in recovery'
  return {
    systemIdentifier: files.systemIdentifier,
    clusterState: files.state,
    checkpointLsn: files.checkpoint.start,
    redoLsn: files.checkpoint.start,
    checkpointTimeline: files.checkpoint.timeline,
    minRecoveryLsn: recovering ? files.minRecoveryLsn : ZERO_LSN,
    minRecoveryTimeline: recovering ? files.position.branch.timeline : (0 as Timeline),
    walLogHints: true,
    dataChecksums: true,
    items: {},
  }
}
