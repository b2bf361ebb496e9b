/**
 * A standby that has WAL beyond the point where the cluster left its timeline is on a dead timeline: it cannot stream, and shows rows that the
 * cluster has lost. This file detects that, and reports the problem `cannot_rewind`, which tells the operator why the agent has not repaired it. A
 * repair is a rewind, or a new copy of the data.
 */
import { clusterTimeline, isSkippedTimeline, sharedWalEnd } from '../../cluster/keys/history.ts'
import { leaderMember } from '../../cluster/keys/view.ts'
import type { Observed } from '../../cluster/reports/member-problem.ts'
import { printLsn } from '../../cluster/wal/lsn.ts'
import { type Timeline, UNKNOWN_TIMELINE } from '../../cluster/wal/timeline.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { streamedTimeline, walPosition } from '../local-server.ts'
import type { Ha } from '../world.ts'
import { awaitsRepair } from './comparison-plan.ts'
import { mayHoldRealData } from './data-verdict.ts'
import { clearFailedRepair, repairAwaitsResume } from './divergence.ts'

const DISK_ERROR = /input\/output error|i\/o error|read-only file system|no space left|structure needs cleaning/i

/**
 * Whether this standby has diverged: it has WAL beyond the point where the cluster left its timeline. No leader can stream to it any more, and its
 * readers see rows that the cluster does not have. Example: the cluster left timeline 1 at 0/5000000, and this standby is on timeline 1 at 0/5000060.
 * At 0/5000000 it would only have to follow, as all standbys do in the first second after a failover.
 * If the standby streams the cluster's timeline, the call also forgets a failed repair, which then no longer matters.
 * @returns `null`: the DCS has no timeline history
 */
export function hasWalPastFork(
  { memory }: Pick<Ha, 'memory'>,
  seen: Observation,
  timeline: Timeline | null,
): boolean | null {
  const position = walPosition(seen)
  const history = memory.store.view?.history ?? null
  if (!history) return null
  const streamsClusterTimeline = (streamedTimeline(seen) ?? UNKNOWN_TIMELINE) >= clusterTimeline(history)
  if (streamsClusterTimeline) clearFailedRepair(memory)
  // A timeline ID that the cluster has skipped was never part of its history.
  if (!streamsClusterTimeline && isSkippedTimeline(history, timeline)) return true
  return timeline !== null && position > sharedWalEnd(history, timeline, position)
}

/** Whether this server has diverged from the cluster's history, so that readers must not be sent to it. */
export function isOnDeadTimeline({ memory }: Pick<Ha, 'memory'>): boolean {
  return memory.report.isPastFork || awaitsRepair(memory.divergence)
}

/** Tells in the log and in the member key why a server whose data have left the cluster's history is not repaired. */
export function reportDeadTimeline(ha: Pick<Ha, 'name' | 'memory' | 'log' | 'postgres' | 'problems'>): void {
  const { log, problems, postgres } = ha
  const problem = postgres.role === 'primary' || postgres.role === 'promoted' ? null : whyUnrepaired(ha)
  problems.report('cannot_rewind', problem, (text) => log.error(`This member is not repaired: ${text}`))
}

/** The first case that applies, or `null` if there is nothing to report. */
function whyUnrepaired(ha: Pick<Ha, 'name' | 'postgres' | 'memory' | 'problems'>): Observed<'cannot_rewind'> | null {
  const { divergence, position, start, store, settings } = ha.memory
  const hasDiverged = isOnDeadTimeline(ha) || divergence.lastRepair === 'failed'
  const verdict = divergence.lastVerdict?.verdict
  if (awaitsRepair(divergence) && divergence.obstacle === null && repairAwaitsResume(ha)) return { case: 'paused' }
  if (divergence.obstacle === null || !(hasDiverged || start.failed)) return null
  const error = divergence.obstacle
  const leader = store.view && leaderMember(store.view)
  // In a standby cluster, `reinit` is advised only if another member leads and runs.
  const hasCopySource = !settings.standbyCluster || (leader?.data.state === 'running' && leader.name !== ha.name)
  const facts = { error, risk: verdict === 'replaceable' ? null : (verdict ?? 'unproven'), hasCopySource }
  const reasons = verdict === 'replaceable' && hasCopySource ? (['new_copy_helps'] as const) : []
  const diskError = DISK_ERROR.exec(error)?.[0]
  if (diskError) return { case: 'disk_error', diskError, error }
  // Without a comparison, as after a refused login, the error matters more than the position.
  if (mayHoldRealData(verdict) || (hasDiverged && verdict === undefined)) return { case: 'cannot_follow', ...facts }
  if (hasDiverged) {
    const { timeline, lsn } = position
    const end = timeline === null || lsn === null ? null : { timeline, lsn: printLsn(lsn) }
    return { case: 'diverged', end, ...facts, reasons }
  }
  // A failed start alone proves no divergence, least of all if it is known to have another cause.
  const failure = ha.problems.list.find(({ code }) => code === 'cannot_start')
  if (failure && !failure.reasons?.includes('cause_in_log') && !failure.text.includes('timeline')) return null
  return { case: 'cannot_start', ...facts, reasons }
}
