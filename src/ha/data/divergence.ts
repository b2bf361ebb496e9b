/**
 * A member whose WAL has diverged from the leader's needs pg_rewind or a new copy, and finding and repairing that takes
 * several cycles. This file writes the state between them (state/divergence.ts):
 *
 *   comparison pending -> no divergence: the member may follow that leader (`clearedFor`)
 *                      -> a `finding` -> repaired: cleared as above
 *                                     -> failed: another comparison and repair after a backoff
 *
 * The source of a comparison is the leader, or in a standby cluster the remote primary. `reuse` is a sign that two
 * histories have the same timeline ID; such a standby does not stream until its WAL has been compared.
 */
import { leaderMember } from '../../cluster/keys/view.ts'
import { type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import { UNKNOWN_TIMELINE } from '../../cluster/wal/timeline.ts'
import { type Upstream, upstreamName } from '../../ports/upstream.ts'
import type { Memory } from '../memory.ts'
import type { Divergence, DivergenceFinding, LeaderTimeline } from '../state/divergence.ts'
import type { Cycle, Ha } from '../world.ts'
import {
  awaitsRepair,
  awaitsWalComparison,
  isComparisonDue,
  isValidForSource,
  type LocalServerState,
} from './comparison-plan.ts'

const NOTHING_TO_REPAIR = { obstacle: null, failures: 0, awaitsReinitPermission: false, retryAt: LONG_AGO } as const
const COMPARISON_DUE = { isComparisonPending: true, clearedFor: null, finding: null } as const
const NOTHING_FOUND = { finding: null, isComparisonPending: false, lastRepair: null } as const

export const NO_DIVERGENCE: Divergence = {
  clearedFor: null,
  lastVerdict: null,
  reuse: null,
  silence: null,
  ...NOTHING_FOUND,

  ...NOTHING_TO_REPAIR,
}

/** After a failed repair the next one waits for `loop_wait`, then for twice that, and so on up to this multiple of `loop_wait`. */
const BACKOFF_MAX_LOOPS = 32

type Known = Pick<Memory, 'divergence'>
type Scope = Pick<Cycle, 'memory' | 'recovery' | 'clock' | 'signal'>

export function updateDivergence(memory: Known, changes: Partial<Divergence>): void {
  memory.divergence = { ...memory.divergence, ...changes }
}

/** Forgets a divergence that was found, because the data directory may have been replaced since that comparison of timeline histories. */
export function forgetDivergence(memory: Known): void {
  updateDivergence(memory, { ...NOTHING_FOUND, reuse: null })
}

/**
 * Forgets a divergence and also a clearance. A member that leads has no other history to compare with, and must compare anew when it follows again.
 */
export function endComparison({ memory }: { readonly memory: Known }): void {
  updateDivergence(memory, { ...NOTHING_FOUND, clearedFor: null, reuse: null })
}

/**
 * Forgets the results of comparisons with another leader or an earlier timeline than that of `source`, and marks a new comparison as due if one is
 * needed.
 * @param mayRemove a `remove_data_directory_*` setting allows the data to be replaced by a new copy
 */
export async function refreshComparisonState(
  c: Scope,
  source: Upstream | null,
  server: LocalServerState,
  mayRemove: boolean,
): Promise<void> {
  const { memory } = c
  const { finding, lastVerdict, awaitsReinitPermission } = memory.divergence
  const isPaused = memory.settings.paused
  const current = source && sourceAndTimelineOf(source)
  if (current && lastVerdict && lastVerdict.leader !== current.name) updateDivergence(memory, { lastVerdict: null })
  if (current && finding && awaitsRepair(memory.divergence) && !isValidForSource(finding, current))
    markComparisonDue(memory)
  // If a setting now allows the data to be replaced by a new copy, the backoff ends. The histories are compared again first, because data are never
  // removed on the strength of an old comparison.
  if (awaitsReinitPermission && mayRemove && !isPaused)
    updateDivergence(memory, { ...COMPARISON_DUE, awaitsReinitPermission: false, retryAt: LONG_AGO })
  const facts = { server, leader: source?.kind === 'member' ? current : null, isPaused, now: c.clock.now() }
  if (isComparisonDue(memory.divergence, facts)) await requestComparison(c, source)
}

/**
 * Marks a new comparison with the leader as due, but only if a repair could follow it or a sign of reuse holds the standby back until then. Otherwise
 * the source is cleared without a comparison, and the reason is kept as the `obstacle`. After a failed repair, that repair's error remains the
 * obstacle to report.
 */
export async function requestComparison({ memory, recovery, signal }: Scope, source: Upstream | null): Promise<void> {
  if (mayNeedRepair(memory)) return
  const skipsRewindCheck = recovery.removeOnDivergedTimelines || memory.divergence.failures > 0
  const obstacle =
    skipsRewindCheck || awaitsWalComparison(memory.divergence) ? null : await recovery.rewindObstacle(signal)
  if (obstacle === null) markComparisonDue(memory)
  else recordNoDivergence(memory, source && sourceAndTimelineOf(source), obstacle)
}

/** The source's name and the timeline that it has published, for which a comparison counts. */
export function sourceAndTimelineOf(source: Upstream): LeaderTimeline {
  const published = source.kind === 'member' ? source.member.data.timeline : null
  return { name: upstreamName(source), timeline: published ?? UNKNOWN_TIMELINE }
}

/** Marks a comparison with the leader as due, and drops the result of the last one. */
export function markComparisonDue(memory: Known): void {
  updateDivergence(memory, COMPARISON_DUE)
}

export function recordDivergence(memory: Known, finding: DivergenceFinding): void {
  updateDivergence(memory, { ...NOTHING_FOUND, finding })
}

/** @param obstacle why no repair would be possible, if the histories were not compared for that reason */
export function recordNoDivergence(
  memory: Known,
  clearedFor: LeaderTimeline | null,
  obstacle: string | null = null,
): void {
  updateDivergence(memory, { ...NOTHING_FOUND, ...NOTHING_TO_REPAIR, clearedFor, obstacle })
}

export function recordRepairObstacle(memory: Known, obstacle: string): void {
  updateDivergence(memory, { obstacle })
}

/** Records that a rewind or a new copy has replaced the data, so that the divergence that was found no longer applies. */
export function resetForNewData(memory: Known, lastRepair: 'rewound' | null = null): void {
  // The new data come from the leader that the finding names, so they are cleared for that leader.
  recordNoDivergence(memory, memory.divergence.finding ?? memory.divergence.clearedFor)
  updateDivergence(memory, { lastRepair, lastVerdict: null, reuse: null })
}

/** Records a failed repair and sets a backoff, because each attempt stops the server and so interrupts its read-only clients. */
export function recordFailedRepair(memory: Known & Pick<Memory, 'settings'>, obstacle: string, now: Instant): void {
  const { failures } = memory.divergence
  const loops = Math.min(2 ** failures, BACKOFF_MAX_LOOPS)
  const retryAt = later(now, loops * memory.settings.loopWaitMs)
  updateDivergence(memory, {
    lastRepair: 'failed',
    isComparisonPending: false,
    obstacle,
    failures: failures + 1,
    retryAt,
  })
}

/**
 * Records that a new copy was refused. The repair stays due, but only after the longest backoff, because the check that refused the copy may have
 * made the source read all its files.
 */
export function recordRefusedCopy(memory: Known & Pick<Memory, 'settings'>, obstacle: string, now: Instant): void {
  updateDivergence(memory, { obstacle, retryAt: later(now, BACKOFF_MAX_LOOPS * memory.settings.loopWaitMs) })
}

/** Records that a rewind has failed and no setting allows a new copy in its place, so that the repair resumes when one does. */
export function recordRemovalForbidden(memory: Known): void {
  updateDivergence(memory, { awaitsReinitPermission: true })
}

/** The repaired server has been started. */
export function recordStartAfterRepair(memory: Known): void {
  if (memory.divergence.lastRepair === 'rewound') updateDivergence(memory, { lastRepair: null })
}

/** The standby streams the leader's timeline after all, so a failed repair no longer matters. */
export function clearFailedRepair(memory: Known): void {
  if (memory.divergence.lastRepair === 'failed') updateDivergence(memory, { ...NOTHING_FOUND, obstacle: null })
}

/**
 * Whether a repair has to wait for the end of the pause. In a pause a rewind runs only to complete a requested switchover or failover. After
 * a promotion or a PITR by hand, a diverged member may have data that the DBA still needs.
 */
export function repairAwaitsResume({ memory, postgres }: Pick<Ha, 'memory' | 'postgres'>): boolean {
  // The role `demoted` shows that the agent itself has stopped this former primary, so it also finishes the repair.
  if (!memory.settings.paused || postgres.role === 'demoted') return false
  const { view } = memory.store
  const isRequested = view !== null && leaderMember(view)?.data.raw['promoted_in_pause'] === true
  // If no divergence was found, a server that is down was stopped by the DBA.
  return !isRequested || !awaitsRepair(memory.divergence)
}

export function mayNeedRepair({ divergence }: Known): boolean {
  return divergence.isComparisonPending || awaitsRepair(divergence)
}
