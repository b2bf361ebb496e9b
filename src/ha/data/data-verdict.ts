/*
 * A standby that cannot follow the leader is normally rewound or copied anew. But it may be the leader that has the wrong data, as after a start from
 * an old disk. These pure rules say whether the local data may be given up.
 */
import type { LocalPosition } from '../../ports/postgres-recovery.ts'
import type { HistoryComparison, LeaderHistory } from './compare-histories.ts'

/**
 * What a comparison with the leader's server says about giving up the local data.
 * - `replaceable`: the leader has all the local WAL, or has forked from it at a known point, so that the WAL after the fork can be saved.
 * - `other-system`: the system identifiers differ.
 * - `unreadable-wal`: the local WAL cannot be read, so its content is unknown.
 * - `more-wal`: the local WAL goes beyond the leader's, on its timeline or a later one.
 * - `other-wal`: the leader has other WAL at the same position of the same timeline number, so the fork is unknown.
 * - `unproven`: nothing proves that the leader has the local commits, because the timelines differ or the local server is not running.
 */
export type DataVerdict = 'replaceable' | 'other-system' | 'unreadable-wal' | 'more-wal' | 'other-wal' | 'unproven'

export interface DataFacts {
  readonly local: LocalPosition
  readonly leader: LeaderHistory
  /** How the local timeline history and WAL compare with the leader's. `because` names the case. */
  readonly found: HistoryComparison
  readonly isOtherSystem: boolean
  readonly isWalReadable: boolean
  /** The local server runs. */
  readonly isRunning: boolean
}

export function judgeData({ local, leader, found, isOtherSystem, isWalReadable, isRunning }: DataFacts): DataVerdict {
  if (isOtherSystem) return 'other-system'
  if (!isWalReadable) return 'unreadable-wal'
  if (local.timeline > leader.timeline || (local.timeline === leader.timeline && local.lsn > leader.lsn))
    return 'more-wal'
  if (found.because === 'other-wal') return 'other-wal'
  // The local WAL has diverged at the switchpoint where the leader left this timeline, so the fork point is known. Either it goes on past that point,
  // or a former primary's shutdown checkpoint does not end exactly there.
  if (found.because === 'past-switch' || found.because === 'shutdown-checkpoint-lost') return 'replaceable'
  // Even a member whose WAL ends before the switchpoint may have commits that the leader lacks, if the leader went on from an older disk and
  // wrote other WAL at the same positions.
  return found.because === 'same-timeline' && isRunning ? 'replaceable' : 'unproven'
}

/** Whether the data may hold commits that the leader lacks. A new copy never deletes such data. */
export function mayHoldRealData(
  verdict: DataVerdict | undefined,
): verdict is Exclude<DataVerdict, 'replaceable' | 'unproven'> {
  return verdict === 'other-system' || verdict === 'unreadable-wal' || verdict === 'more-wal' || verdict === 'other-wal'
}

/**
 * Whether the data may be replaced only if an operator asks for it. Unreadable WAL includes damage that valid WAL follows, whose commits no
 * comparison would see.
 */
export function needsOperatorToReplace(verdict: DataVerdict | undefined): boolean {
  return verdict === 'other-system' || verdict === 'unreadable-wal'
}
