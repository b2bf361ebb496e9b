import { type Instant, LONG_AGO, later } from '../../cluster/time.ts'
import type { Recovery } from '../../ports/postgres-recovery.ts'
import type { Memory } from '../memory.ts'
import type { Divergence } from '../state/divergence.ts'
import type { Ha } from '../world.ts'

const NOTHING_TO_REPAIR = { obstacle: null, failures: 0, awaitsRemoval: false, retryAt: LONG_AGO } as const

export const NO_DIVERGENCE: Divergence = {
  state: 'idle',
  source: null,
  numberUsedTwice: false,
  loss: null,
  judged: null,
  checkpoint: 'none',
  startCheckedAt: LONG_AGO,
  ...NOTHING_TO_REPAIR,
}

/** After a repair that failed the next one waits for `loop_wait`, then for twice that, and so on up to this many times. */
const PAUSE_MAX_LOOPS = 32

type Known = Pick<Memory, 'divergence'>

function change(memory: Known, changes: Partial<Divergence>): void {
  memory.divergence = { ...memory.divergence, ...changes }
}

/** Whoever this server follows next, nothing that was found out before counts. */
export function forgetDivergence(memory: Known): void {
  change(memory, { state: 'idle', checkpoint: 'none' })
}

/** New data take the place of those that were compared. */
export function beginNewCopy(memory: Known): void {
  change(memory, { state: 'idle', judged: null, ...NOTHING_TO_REPAIR })
}

/** Marks that the histories must be compared before this server follows a leader, if anything could be done about a difference. */
export async function requestDivergenceCheck(c: MayRepair, signal: AbortSignal): Promise<void> {
  change(c.memory, { checkpoint: 'none' })
  const { state } = c.memory.divergence
  if (state !== 'needed' && state !== 'check' && (await canRepair(c, signal))) change(c.memory, { state: 'check' })
}

/** What was found out about another leader says nothing about this one. */
export function compareAgainWith(memory: Known, source: string): void {
  const { state, source: known, judged } = memory.divergence
  if (judged && judged.leader !== source) change(memory, { judged: null })
  if (state === 'needed' && known?.name !== source) change(memory, { state: 'check' })
}

export function compareAgain(memory: Known): void {
  change(memory, { state: 'check' })
}

export function noteComparison(
  memory: Known,
  isRepairNeeded: boolean,
  found: Pick<Divergence, 'source' | 'numberUsedTwice' | 'loss'>,
): void {
  if (isRepairNeeded) change(memory, { ...found, state: 'needed' })
  else change(memory, { ...found, state: 'not-needed', ...NOTHING_TO_REPAIR })
}

export function noteStartChecked(memory: Known, startCheckedAt: Instant): void {
  change(memory, { startCheckedAt })
}

export function noteJudged(memory: Known, judged: Divergence['judged']): void {
  change(memory, { judged })
}

export function noteObstacle(memory: Known, obstacle: string): void {
  change(memory, { obstacle })
}

export function noteRepaired(memory: Known): void {
  change(memory, { state: 'done', judged: null, ...NOTHING_TO_REPAIR })
}

/** Each attempt takes the server away from its readers: one that failed is not repeated at once. */
export function noteFailedRepair(memory: Known & Pick<Memory, 'settings'>, obstacle: string, now: Instant): void {
  const { failures } = memory.divergence
  const loops = Math.min(2 ** failures, PAUSE_MAX_LOOPS)
  const retryAt = later(now, loops * memory.settings.loopWaitMs)
  change(memory, { state: 'failed', obstacle, failures: failures + 1, retryAt })
}

/** A new copy was refused, perhaps after the source has read all its files: the repair stays due, after the longest pause. */
export function noteRefusedCopy(memory: Known & Pick<Memory, 'settings'>, obstacle: string, now: Instant): void {
  change(memory, { obstacle, retryAt: later(now, PAUSE_MAX_LOOPS * memory.settings.loopWaitMs) })
}

export function noteDataKept(memory: Known): void {
  change(memory, { awaitsRemoval: true })
}

/**
 * A failed rewind is tried again after its pause, and at once when a setting has come to allow a new copy. It begins with a
 * comparison: the leader may be another one by now, and data are never removed for an old finding.
 */
export function reopenFailedRepair(memory: Known, mayRemove: boolean, now: Instant): void {
  const { state, awaitsRemoval, retryAt } = memory.divergence
  if (awaitsRemoval && mayRemove) change(memory, { state: 'check', awaitsRemoval: false, retryAt: LONG_AGO })
  else if (state === 'failed' && now >= retryAt) change(memory, { state: 'check' })
}

/** The repaired server has been started. */
export function noteStartAfterRepair(memory: Known): void {
  if (memory.divergence.state === 'done') change(memory, { state: 'idle' })
}

/** WAL of the leader's timeline comes in after all. */
export function noteFollowing(memory: Known): void {
  if (memory.divergence.state === 'failed') change(memory, { state: 'not-needed', obstacle: null })
}

/** @param checkpoint `confirmed`: the control file shows the new timeline, and others can rewind from this primary */
export function noteCheckpoint(memory: Known, checkpoint: Divergence['checkpoint'] | 'confirmed'): void {
  change(memory, checkpoint === 'confirmed' ? { state: 'checkpointed' } : { checkpoint })
}

interface MayRepair {
  readonly memory: Known
  readonly recovery: Pick<Recovery, 'removeOnDivergedTimelines' | 'rewindObstacle'>
}

async function canRepair({ recovery, memory }: MayRepair, signal: AbortSignal): Promise<boolean> {
  if (recovery.removeOnDivergedTimelines) return true
  const obstacle = await recovery.rewindObstacle(signal)
  if (obstacle !== null) noteObstacle(memory, obstacle)
  return obstacle === null
}

/** In a pause the agent rewinds only a primary that it has demoted on request. Any other member may have data that the DBA still needs. */
export function repairAwaitsResume({ memory, postgres }: Pick<Ha, 'memory' | 'postgres'>): boolean {
  return memory.settings.paused && postgres.role !== 'demoted'
}

/** Something is to be done about the local history, and it can be done. */
export async function repairIsPending(c: MayRepair, signal: AbortSignal): Promise<boolean> {
  const { state } = c.memory.divergence
  return (state === 'check' || state === 'needed') && (await canRepair(c, signal))
}
