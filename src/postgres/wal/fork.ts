/* Compares a server's timeline history with the leader's, to find where its WAL has diverged and which ranges of WAL follow that point. */
import { type Lsn, maxLsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { isPitrAfter } from '../../cluster/wal/pitr-reason.ts'
import type { Ancestry, Timeline } from '../../cluster/wal/timeline.ts'

/** A stretch of WAL on one timeline. */
export interface WalSpan {
  readonly timeline: Timeline
  readonly from: Lsn
  /** `null`: to the end of the WAL. */
  readonly to: Lsn | null
}

/** The LSN up to which two servers have the same WAL. @returns `null`: their timeline histories are the same */
export function forkPoint(local: Ancestry, leader: Ancestry): Lsn | null {
  const theirs = spansFrom(leader, ZERO_LSN)
  for (const [i, own] of spansFrom(local, ZERO_LSN).entries()) {
    const other = theirs[i]
    if (other?.timeline !== own.timeline) return own.from
    if (own.to === other.to) continue
    return own.to === null || (other.to !== null && other.to < own.to) ? other.to : own.to
  }
  return null
}

/** Whether a PITR has discarded the diverged commits on purpose. That is not so if this server went on committing after the PITR. */
export function isUndoneByPitr(leader: Ancestry, fork: Lsn, lastCommitAt: number): boolean {
  return leader.history.some(({ switchpoint, reason }) => switchpoint === fork && isPitrAfter(reason, lastCommitAt))
}

/** A server's WAL from a position on. It may have been promoted since then, even several times. */
export function spansFrom({ timeline, history }: Ancestry, start: Lsn): readonly WalSpan[] {
  return [...history, { timeline, switchpoint: null }]
    .map((line, i) => ({
      timeline: line.timeline,
      from: maxLsn(start, history[i - 1]?.switchpoint),
      to: line.switchpoint,
    }))
    .filter(({ from, to }) => to === null || from < to)
}
