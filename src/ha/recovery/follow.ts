/**
 * The duty of a running standby. A failover, a changed tag or a restarted primary can leave it connected to the wrong server, or to none. So each
 * cycle compares its recovery settings with the upstream that it should have, and reloads, restarts or rewinds it.
 */
import { isStarting } from '../../cluster/instance.ts'
import { clusterTimeline, isSkippedTimeline, sharedWalEnd } from '../../cluster/keys/history.ts'
import { isNofailover } from '../../cluster/keys/tags.ts'
import { isLocked, leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import { lsn } from '../../cluster/wal/lsn.ts'
import { timeline } from '../../cluster/wal/timeline.ts'
import type { Upstream } from '../../ports/upstream.ts'
import { requestComparison } from '../data/divergence.ts'
import { endReuseWaitIfDue, type OwnTimeline, watchForReuse } from '../data/reused-timeline.ts'
import { isSyncActive } from '../leadership/facts/facts.ts'
import { livingPrimary } from '../leadership/facts/free-lock.ts'
import { observeServer, streamedTimeline } from '../local-server.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import type { Facts } from '../situation/situation.ts'
import { chooseUpstream, divergenceSource } from '../upstream.ts'
import { type Cycle, holdsLock } from '../world.ts'
import { type HistoryFacts, signsOfDivergence, whyKeepConnection } from './follow-plan.ts'
import { type RepairScope, repairDivergence } from './repair.ts'
import { updateStart } from './start.ts'

export type Follower = RepairScope & Pick<Cycle, 'sql' | 'configuration'>

export function followLeader(c: Follower, { lock, isPaused, isStandbyCluster }: Facts): Promise<CycleResult> {
  // The DBA may have turned a primary into a standby during the pause.
  if (isPaused && c.postgres.role !== 'standby_leader') c.postgres.setRole('replica')
  // These cases differ only in the message.
  if (lock === 'beaten') return follow(c, result('follow-race-lost'))
  if (lock === 'stood back')
    return follow(c, result(isNofailover(c.identity().tags) ? 'follow-not-allowed' : 'follow-not-healthiest'))
  return follow(
    c,
    result(isStandbyCluster ? 'following-standby-leader' : 'following-leader', c.name, lockOwner(c.view) ?? ''),
  )
}

/**
 * Makes a running standby follow the right upstream. A diverged standby is repaired first, and that repair ends with a start on that upstream.
 * @param following the cycle's result if the standby has not diverged
 * @param isBehindRemote whether the remote primary of a standby cluster is on a later timeline
 */
export async function follow(c: Follower, following: CycleResult, isBehindRemote = false): Promise<CycleResult> {
  const own = await runningTimeline(c)
  // After a restore of the DCS, the leader may have begun a timeline with the same number as this standby's (data/reused-timeline.ts). With a sign of
  // that, `chooseUpstream` gives no upstream until the WAL of the two has been compared.
  await watchForReuse(c, own, !own?.isStreaming && (await hasLeaderAsUpstream(c)))
  // `reconcile` returns `null` if the upstream has to be chosen again, and then gets one more try in this cycle.
  return (await reconcile(c, following, isBehindRemote)) ?? (await reconcile(c, following, isBehindRemote)) ?? following
}

async function hasLeaderAsUpstream(c: Follower): Promise<boolean> {
  const upstream = chooseUpstream(c)
  if (upstream?.kind !== 'member' || upstream.member.name !== lockOwner(c.view)) return false
  return (await c.configuration.recoveryDifference(upstream, c.signal)) === 'none'
}

async function runningTimeline(c: Follower): Promise<OwnTimeline | null> {
  const seen = isStarting(c.postgres.state) ? null : await observeServer(c)
  const { timeline } = c.memory.position
  return seen && timeline ? { timeline, isStreaming: streamedTimeline(seen) !== null } : null
}

/**
 * Brings the standby in line with its upstream, in three stages:
 * 1. Find how its recovery settings have to change, unless there is a reason to keep its connection.
 * 2. If there are signs of divergence, compare its history with the leader's. A repair that this begins ends the call.
 * 3. Apply the change by a reload or a restart. A standby that is stuck at the leader's fork is restarted too.
 * @returns `null` if the comparison has changed whether this standby may have an upstream, so that the one chosen before it is outdated
 */
async function reconcile(c: Follower, following: CycleResult, isBehindRemote: boolean): Promise<CycleResult | null> {
  const upstream = chooseUpstream(c)
  const keepReason = whyKeepConnection({
    upstream,
    isPaused: c.settings.paused,
    isStandbyCluster: c.settings.standbyCluster !== null,
    // No member leads, but the remote primary of this standby cluster still sends WAL.
    isFedByNonMember: !isLocked(c.view) && livingPrimary(c)?.server.kind === 'remote',
  })
  if (keepReason === 'chosen by the DBA') return result('no-action', c.name)
  const change = keepReason ? 'none' : await c.configuration.recoveryDifference(upstream, c.signal)
  const history = await historyFacts(c, isBehindRemote)
  const repair = await repairDivergence(c, signsOfDivergence({ ...history, isChangingUpstream: change !== 'none' }))
  if (repair) return repair
  if ((chooseUpstream(c) === null) !== (upstream === null)) return null
  // The wait for a comparison may have ended within this cycle, and its warning has to precede the connection.
  if (upstream) endReuseWaitIfDue(c)

  const role = upstream?.kind === 'remote' && holdsLock(c) ? 'standby_leader' : 'replica'
  const isStuck = change === 'none' && upstream?.kind === 'member' && (await isStuckAtFork(c))
  if (isStuck) {
    c.log.warning("Restarting PostgreSQL: it has replayed up to the leader's fork, and does not switch timelines")
    updateStart(c.memory, { restartedFor: clusterTimeline(c.view.history) })
  }
  const mustRestart = change === 'restart' || isStuck
  const connect = async (signal: AbortSignal): Promise<boolean> =>
    (await c.lifecycle.follow({ upstream, role, timeoutMs: null, reload: !mustRestart }, signal)) !== 'failed'
  const mustWake = needsWakeUp(c, upstream, history.isStreaming)
  if (!mustRestart && (change === 'reload' || mustWake)) await connect(c.signal)
  // The upstream changes, and may send other WAL, so the timeline histories have to be compared again.
  if (change !== 'none') await requestComparison(c, divergenceSource(c))
  if (mustRestart) return beginOrBusy(c, longAction('restart-to-follow'), following, connect)
  return keepReason === 'takes no commits' ? result('old-standby-leader') : following
}

/**
 * Whether the standby has to be woken by a reload. A standby that could not reach its upstream sleeps for `wal_retrieve_retry_interval` (5 s), and
 * synchronous commits on a restarted primary would wait as long. This returns true only once for each restart of the upstream.
 */
function needsWakeUp(c: Follower, upstream: Upstream | null, isStreaming: boolean): boolean {
  const { memory } = c
  const member = upstream?.kind === 'member' ? upstream.member : null
  const hasReturned = member?.data.state === 'running' && member.name === memory.stoppedUpstream
  memory.stoppedUpstream = member && member.data.state !== 'running' ? member.name : null
  return hasReturned && !isStreaming && isSyncActive(c) && !c.settings.paused && c.postgres.state === 'running'
}

async function historyFacts(c: Follower, isBehindRemote: boolean): Promise<Omit<HistoryFacts, 'isChangingUpstream'>> {
  const seen = await observeServer(c)
  const leaderTimeline = leaderMember(c.view)?.data.timeline ?? null
  // A promotion by hand in a standby cluster leaves the history file of a timeline that the leader does not have.
  const laterHistory =
    c.settings.standbyCluster && leaderTimeline && (await c.dataDirectory.timelineHistory(timeline(leaderTimeline + 1)))
  return {
    timeline: isStarting(c.postgres.state) ? null : c.memory.position.timeline,
    leaderTimeline,
    isStreaming: seen !== null && streamedTimeline(seen) !== null,
    mayHaveForked: isBehindRemote || Boolean(laterHistory) || (await startsOnAnotherTimeline(c)),
  }
}

/*
 * Detects two cases in which a standby replays up to the fork of its leader's timeline and then waits for ever, although it has not diverged. A
 * restart of the standby ends both. In both, a server on timeline 1 has fetched the history file of timeline 2, and so has made timeline 2 its
 * recovery target. Timeline 2 is then abandoned, and the new leader's timeline 3 forks from timeline 1 at a lower LSN than timeline 2 did.
 *
 * - The new leader had timeline 2 as its target before its promotion. Its history file then says that timeline 1 goes on to the fork of timeline 2,
 *   so it sends its standbys the empty pages between the two forks as WAL. A standby then believes that it has received more WAL, fails to read it,
 *   and never connects again.
 * - The standby has timeline 2 as its target. PostgreSQL changes the target only to a descendant of the present one, which timeline 3 is not.
 */

/** Whether this standby has to be restarted to follow its leader. That is tried only once for each timeline of the cluster. */
async function isStuckAtFork(c: Follower): Promise<boolean> {
  const { memory, dataDirectory } = c
  const { history } = c.view
  const [ownTimeline, leaderTimeline] = [memory.position.timeline, clusterTimeline(history)]
  if (
    c.settings.paused ||
    ownTimeline === null ||
    leaderTimeline <= ownTimeline + 1 ||
    leaderTimeline === memory.start.restartedFor
  )
    return false
  const seen = await observeServer(c)
  if (!seen?.inRecovery || streamedTimeline(seen) !== null || seen.replayDelayed || seen.replayPaused) return false
  const fork = seen.replayedLsn
  // Only a standby that has replayed exactly up to the fork is concerned. The two checks after this one are the two cases above, in order.
  if (sharedWalEnd(history, ownTimeline, lsn(fork + 1)) !== fork) return false
  if (seen.receivedLsn > fork) return true
  for (let other = ownTimeline + 1; other < leaderTimeline; other++) {
    const target = await dataDirectory.timelineHistory(timeline(other))
    const ownTimelineEnd = target?.switches.find((line) => line.timeline === ownTimeline)
    if (ownTimelineEnd && (ownTimelineEnd.switchpoint > fork || isSkippedTimeline(history, other))) return true
  }
  return false
}

/* A standby may be unable to open until it gets more WAL. So it has to follow a new leader, or be rewound, while it still starts. */

type StartScope = Pick<Cycle, 'view' | 'memory' | 'clock' | 'signal' | 'postgres' | 'recovery'>

/** Most starts succeed or fail within this time, and are not disturbed. */
const USUAL_START_MS = 2000
const CHECK_EVERY_MS = 5000

/**
 * If a starting standby needs another upstream, or is on another timeline than its leader, this ends the long action
 * that waits for the start. The next cycle can then make the standby follow.
 */
export async function endStartWaitIfUpstreamMoved(
  c: StartScope & Pick<Cycle, 'name' | 'settings' | 'identity' | 'actions' | 'alarm' | 'configuration' | 'lifecycle'>,
): Promise<void> {
  const { postgres, lifecycle } = c
  if (postgres.state !== 'starting' || postgres.role !== 'replica' || !postgres.isAlive()) return
  const kind = c.actions.running?.kind
  if (holdsLock(c) || c.memory.bootstrap.active || kind === 'upgrade' || kind === 'wait-for-disk') return
  const upstream = chooseUpstream(c)
  if (!upstream) return
  const differs = (await c.configuration.recoveryDifference(upstream, c.signal)) !== 'none'
  if (!differs && !(await startsOnAnotherTimeline(c))) return
  const due = later(postgres.stateSince, USUAL_START_MS)
  if (c.clock.now() < due) c.alarm.set(due)
  else lifecycle.endStartWait()
}

/**
 * Whether a starting standby is on another timeline than its leader. The check runs only every few seconds, because cycles follow each other
 * quickly during a start.
 */
async function startsOnAnotherTimeline(c: StartScope): Promise<boolean> {
  const { postgres, memory } = c
  const leaderTimeline = leaderMember(c.view)?.data.timeline ?? null
  if (postgres.state !== 'starting' || leaderTimeline === null) return false
  const now = c.clock.now()
  if ([postgres.stateSince, memory.start.timelineCheckedAt].some((at) => elapsedMs(at, now) < CHECK_EVERY_MS))
    return false
  updateStart(memory, { timelineCheckedAt: now })
  const local = await c.recovery.localPosition(c.signal)
  return local !== null && local.timeline !== leaderTimeline
}
