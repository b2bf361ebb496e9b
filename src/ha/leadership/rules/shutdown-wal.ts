// An election rule. A primary that shuts down cleanly records the end of its WAL in the DCS, as `shutdown_lsn`. A member that has not received all of
// that WAL does not take over by itself, because it would discard commits that still exist on the stopped primary.

import { clusterTimeline } from '../../../cluster/keys/history.ts'
import { printLsn } from '../../../cluster/wal/lsn.ts'
import type { Timeline } from '../../../cluster/wal/timeline.ts'
import { bytesShortOf, type ClusterFacts, isSyncActive, type RaceFacts, type WalPosition } from '../facts/facts.ts'
import { type Rule, waitWithoutEnd, warning } from './rule.ts'

/**
 * How much a member lacks of the WAL of a primary that was shut down cleanly. That WAL still exists, so `maximum_lag_on_failover`
 * does not apply. With synchronous replication the `sync` key already says which members have every acknowledged commit.
 */
export function bytesShortOfShutdown(facts: ClusterFacts, at: WalPosition): number {
  const { shutdownLsn } = facts.view.status
  return shutdownLsn === undefined || isSyncActive(facts) ? 0 : Math.max(0, bytesShortOf(facts.view, at, shutdownLsn))
}

export const hasShutdownWal: Rule<RaceFacts> = {
  name: 'after a clean shutdown of the primary only a member with all of its WAL leads',
  // Example: leader A releases the lock for B, which has all WAL. B dies. C lags, and is up before A.
  prevents: 'A switchover, a restart or the shutdown of an agent loses acknowledged commits.',
  judge(facts) {
    const bytes = facts.position === null ? 0 : bytesShortOfShutdown(facts, facts.position)
    if (bytes === 0 || timelineOfPitr(facts) !== null) return null
    const because = `it lacks ${bytes} bytes of WAL that the last primary wrote before its clean shutdown at ${printLsn(facts.view.status.lastLsn)}; start that member, or accept the loss with a manual failover`
    return waitWithoutEnd('acknowledged commits', because, warning(`This member does not take over: ${because}`))
  },
}

/** How PostgreSQL names a recovery target in a timeline history file. It does not translate these words. */
const RECOVERY_TARGET = /^(before |after |at restore point |reached consistency)/

/**
 * Returns this member's timeline if it was the last leader, shut down cleanly, and was then restored by a manual PITR;
 * otherwise `null`. A timeline that the DCS does not know usually means that the DCS is outdated. But an agent's
 * promotion never stops at a recovery target, so a timeline that began at one is the DBA's work, and the WAL after the
 * target was given up on purpose.
 */
export function timelineOfPitr({
  view,
  name,
  position,
}: Pick<RaceFacts, 'view' | 'name' | 'position'>): Timeline | null {
  const { status, history } = view
  if (status.shutdownLsn === undefined || status.leader?.name !== name || !position?.timeline) return null
  const isNew = position.timeline > Math.max(status.timeline ?? 1, clusterTimeline(history))
  return isNew && RECOVERY_TARGET.test(position.timelineSwitches?.at(-1)?.reason ?? '') ? position.timeline : null
}
