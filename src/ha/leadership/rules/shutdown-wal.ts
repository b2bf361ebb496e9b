// An election rule. A primary that shuts down cleanly records the end of its WAL in the DCS, as `shutdown_lsn`. A member that has not received all of
// that WAL does not take over by itself, because it would discard commits that still exist on the stopped primary.

import { printLsn } from '../../../cluster/wal/lsn.ts'
import type { ClusterFacts, RaceFacts, WalPosition } from '../facts/facts.ts'
import { bytesShortOf } from '../facts/lost-bytes.ts'
import { timelineOfPitr } from '../facts/restored-leader.ts'
import { isSyncActive } from '../facts/sync-mode.ts'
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
