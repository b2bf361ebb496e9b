/**
 * Detects two cases in which a standby replays up to the fork of its leader's timeline and then waits for ever, although it has not diverged. A
 * restart of the standby ends both. In both, a server on timeline 1 has fetched the history file of timeline 2, and so has made timeline 2 its
 * recovery target. Timeline 2 is then abandoned, and the new leader's timeline 3 forks from timeline 1 at a lower LSN than timeline 2 did.
 *
 * - The new leader had timeline 2 as its target before its promotion. Its history file then says that timeline 1 goes on to the fork of timeline 2,
 *   so it sends its standbys the empty pages between the two forks as WAL. A standby then believes that it has received more WAL, fails to read it,
 *   and never connects again.
 * - The standby has timeline 2 as its target. PostgreSQL changes the target only to a descendant of the present one, which timeline 3 is not.
 */
import { clusterTimeline, isSkippedTimeline, sharedWalEnd } from '../../cluster/keys/history.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import { observeServer, type ServerScope, streamedTimeline } from '../local-server.ts'
import type { Cycle } from '../world.ts'

/** Whether this standby has to be restarted to follow its leader. That is tried only once for each timeline of the cluster. */
export async function isStuckAtFork(
  c: ServerScope & Pick<Cycle, 'view' | 'settings' | 'dataDirectory'>,
): Promise<boolean> {
  const { memory, dataDirectory } = c
  const { history } = c.view
  const [ownTimeline, leaderTimeline] = [memory.position.timeline, clusterTimeline(history)]
  if (
    c.settings.paused ||
    ownTimeline === null ||
    leaderTimeline <= ownTimeline + 1 ||
    leaderTimeline === memory.divergence.restartedFor
  )
    return false
  const seen = await observeServer(c)
  if (!seen?.inRecovery || streamedTimeline(seen) !== null || seen.replayDelayed || seen.replayPaused) return false
  const fork = seen.replayedLsn
  // Only a standby that has replayed exactly up to the fork is concerned. The two checks after this one are the header's two cases, in order.
  if (sharedWalEnd(history, ownTimeline, lsn(fork + 1)) !== fork) return false
  if (seen.receivedLsn > fork) return true
  for (let other = ownTimeline + 1; other < leaderTimeline; other++) {
    const target = await dataDirectory.timelineHistory(timeline(other))
    const ownTimelineEnd = target?.switches.find((line) => line.timeline === ownTimeline)
    if (ownTimelineEnd && (ownTimelineEnd.switchpoint > fork || isSkippedTimeline(history, other))) return true
  }
  return false
}
