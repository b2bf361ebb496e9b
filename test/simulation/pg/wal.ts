import { type Lsn, lsn } from '../../../src/cluster/wal/lsn.ts'
import type { Timeline, TimelineSwitch } from '../../../src/cluster/wal/timeline.ts'

/**
 * The WAL that one primary wrote from its promotion on. A branch is identified by this object, not by its timeline number, so the checks can detect
 * two different branches that have the same number.
 */
export interface Branch {
  readonly systemIdentifier: string
  readonly timeline: Timeline
  /** The host that writes it. */
  readonly owner: string
  readonly parent: Branch | null
  /** The position at which it forked from its parent. */
  readonly forkLsn: Lsn
  /** How far its writer has flushed. No WAL beyond this was ever sent to a standby. */
  end: Lsn
  readonly createdAt: number
}

/** The end of the WAL in a data directory. It is flushed up to `lsn`, which lies on `branch`. */
export interface WalPosition {
  readonly branch: Branch
  readonly lsn: Lsn
}

export const FIRST_LSN = lsn(0x1000000)

/** The LSN up to which the history of `position` contains `branch`. `null`: the branch is not part of that history. */
export function sharedUpTo(position: WalPosition, branch: Branch): Lsn | null {
  let limit = position.lsn
  for (let at: Branch | null = position.branch; at !== null; at = at.parent) {
    if (at === branch) return limit
    if (at.forkLsn < limit) limit = at.forkLsn
  }
  return null
}

/** Whether everything up to `wanted` is in the history of `position`. */
export function includes(position: WalPosition, wanted: WalPosition): boolean {
  const shared = sharedUpTo(position, wanted.branch)
  return shared !== null && shared >= wanted.lsn
}

/** The branch in the history of `tip` that contains the record which ends at `at`. */
export function branchAt(tip: Branch, at: Lsn): Branch {
  let branch = tip
  while (branch.parent !== null && at <= branch.forkLsn) branch = branch.parent
  return branch
}

export function branchOf(tip: Branch, wanted: Timeline): Branch | null {
  for (let at: Branch | null = tip; at !== null; at = at.parent) if (at.timeline === wanted) return at
  return null
}

/** The last position that two histories have in common. */
export function commonPoint(a: WalPosition, b: WalPosition): WalPosition | null {
  for (let at: Branch | null = a.branch, limit = a.lsn; at !== null; at = at.parent) {
    const other = sharedUpTo(b, at)
    if (other !== null) return { branch: at, lsn: other < limit ? other : limit }
    if (at.forkLsn < limit) limit = at.forkLsn
  }
  return null
}

/** The entries of the history file of `tip`'s timeline, oldest first. */
export function historyOf(tip: Branch): TimelineSwitch[] {
  const switches: TimelineSwitch[] = []
  for (let at = tip; at.parent !== null; at = at.parent)
    if (at.parent.timeline !== at.timeline)
      switches.unshift({
        timeline: at.parent.timeline,
        switchpoint: at.forkLsn,
        reason: 'no recovery target specified',
      })
  return switches
}
