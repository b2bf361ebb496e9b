/*
 * A pg_rewind that fails or is interrupted can leave the data half rewound, as a mixture of two histories that must never start. These functions
 * decide whether the rewind is postponed, repeated or given up.
 *
 * Invariants:
 * - Data are given up only while the source of the rewind is a healthy primary. Otherwise an outage could cause the removal of the last copy.
 * - Half-rewound data are finished only from the timeline on which the rewind began. Any other would mix in a third history.
 * - A pg_rewind that finds nothing to do has not finished half-rewound data, although it exits with 0.
 */
import type { Recovery, RewindOutcome, RewindSource } from '../../ports/postgres-recovery.ts'

export type RemovalSettings = Pick<Recovery, 'removeOnRewindFailure' | 'removeOnDivergedTimelines'>

export interface RewindVerdict {
  readonly outcome: Exclude<RewindOutcome, { kind: 'done' }>
  /**
   * With `give up` and `move aside`, the data are half rewound and cannot be repaired. After `give up` the HA cycle replaces them with a new copy.
   * `move aside` renames them first, because no setting permits their removal.
   */
  readonly data: 'keep' | 'give up' | 'move aside'
}

/** What the marker of an interrupted rewind says. */
export interface EarlierRewind {
  readonly timeline: number
  /** A second pg_rewind cannot finish the rewind, for example after a reboot, which may have lost its unsynced writes. */
  readonly isLost: boolean
}

export interface InterruptedRewind {
  /** The host is known not to have rebooted since pg_rewind began. */
  readonly isSameBoot: boolean
  readonly hasChangedFiles: boolean
  readonly hasBackupLabel: boolean
  /** The `Database cluster state` of the control file. pg_rewind sets it to `in archive recovery` at its very end. */
  readonly clusterState: string | null
}

/**
 * Judges an interrupted rewind. It is `resumable` if a second pg_rewind can finish it. It is `lost` after a reboot, because any unsynced write may
 * be missing. It is also `lost` once pg_rewind has written `backup_label` or the control file, because a second run would then find nothing to do.
 */
export function judgeInterruption(found: InterruptedRewind): 'untouched' | 'resumable' | 'lost' {
  if (!found.isSameBoot) return 'lost'
  if (!found.hasChangedFiles) return 'untouched'
  return found.hasBackupLabel || found.clusterState === 'in archive recovery' ? 'lost' : 'resumable'
}

/** A rewind waits unless its source is a primary of the same database. */
export function judgeSource(
  source: RewindSource,
  ownIdentifier: string | null,
): Extract<RewindSource, { kind: 'primary' }> | Extract<RewindOutcome, { kind: 'postponed' }> {
  if (source.kind === 'in-recovery') return { kind: 'postponed', reason: 'it is in recovery' }
  if (source.kind === 'unreachable') return { kind: 'postponed', reason: source.reason }
  if (source.systemIdentifier === ownIdentifier) return source
  return { kind: 'postponed', reason: `its system identifier, ${source.systemIdentifier}, is not that of these data` }
}

/** @returns `null` if pg_rewind may run again, against a source on `timeline` */
export function judgeResumption(
  earlier: EarlierRewind,
  timeline: number,
  settings: RemovalSettings,
): RewindVerdict | null {
  if (earlier.isLost) return giveUp('an interrupted pg_rewind cannot be resumed', settings)
  if (earlier.timeline === timeline) return null
  return giveUp('it was half rewound to a server that is no longer the primary', settings)
}

/**
 * Judges a pg_rewind that has exited with 0. pg_rewind decides by the control files and the WAL alone, so it can answer "no rewind required" for
 * half-rewound data. A missing `backup_label` reveals that answer.
 * @returns `null` if the data are whole
 */
export function judgeCompletion(
  { wasHalfDone, hasBackupLabel }: { readonly wasHalfDone: boolean; readonly hasBackupLabel: boolean },
  settings: RemovalSettings,
): RewindVerdict | null {
  return wasHalfDone && !hasBackupLabel ? giveUp('a second pg_rewind found nothing to do', settings) : null
}

export interface FailedRewind {
  readonly reason: string
  /** The source's timeline when pg_rewind began. */
  readonly timeline: number
  /** What the source answers now, or the passing outage that pg_rewind itself has reported. */
  readonly source: RewindSource | { readonly kind: 'outage'; readonly reason: string }
  readonly isHalfDone: boolean
  readonly isCancelled: boolean
  /** A second pg_rewind could be run on what this one has left. */
  readonly isRewindable: boolean
}

/**
 * Judges a pg_rewind that has failed. A passing outage postpones the rewind. Half-rewound data are given up if the source is still the primary of the
 * same timeline and the run was not cancelled. In any other case the data are kept.
 */
export function judgeFailure(failed: FailedRewind, settings: RemovalSettings): RewindVerdict {
  const { reason, source } = failed
  if (source.kind === 'outage') return { outcome: { kind: 'postponed', reason: source.reason }, data: 'keep' }
  const sourceHealthy = source.kind === 'primary' && source.timeline === failed.timeline
  if (failed.isHalfDone && sourceHealthy && !failed.isCancelled) return giveUp(reason, settings)
  // The source was lost, and pg_rewind has left data that a second run will not accept.
  const isFinal = !sourceHealthy && !failed.isRewindable && !failed.isCancelled
  return { outcome: { kind: 'failed', reason, sourceHealthy, ...(isFinal && { isFinal }) }, data: 'keep' }
}

/** With either `remove_data_directory_*` setting the HA cycle replaces the data, even where there is no room to keep them. */
function giveUp(reason: string, settings: RemovalSettings): RewindVerdict {
  const isReplaced = settings.removeOnRewindFailure || settings.removeOnDivergedTimelines
  return { outcome: { kind: 'failed', reason, sourceHealthy: true }, data: isReplaced ? 'give up' : 'move aside' }
}
