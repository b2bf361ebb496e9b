import { elapsedMs } from '../../cluster/time.ts'
import type { Voter } from '../../cluster/vote.ts'
import { observedWalEnd, provenWalEnd } from '../../cluster/wal-end.ts'
import { withBudget } from '../../ports/clock.ts'
import type { Observation } from '../../ports/postgres-sql.ts'
import { type Look, learnTimeline, noteWalEnd, observation } from '../local-server.ts'
import { insideCycleMs } from '../waiting.ts'
import type { Cycle } from '../world.ts'
import type { WalPosition } from './lost-bytes.ts'

export type PositionSources = Look & Pick<Cycle, 'clock' | 'dataDirectory' | 'recovery'>

/** With more WAL than can be read in this time, the position is known when replay reaches the end. */
const MEASURE_LIMIT_MS = 5000

/** Where the WAL of this standby ends; how it came there is in its own files. `null`: that is not proven. */
export async function ownPosition(c: PositionSources): Promise<WalPosition | null> {
  const { memory, dataDirectory } = c
  const seen = await observation(c)
  if (!seen?.inRecovery || memory.wal.doubt !== null) return null
  const timeline = await learnTimeline(c, seen, c.signal)
  const isProven = (observedWalEnd(seen) ?? provenWalEnd(seen, memory.position.proof)) !== null
  if (!isProven) await measure(c, seen)
  const lsn = provenWalEnd(seen, memory.position.proof) ?? observedWalEnd(seen)
  if (lsn === null) return null
  const local = timeline === null ? null : await dataDirectory.timelineHistory(timeline)
  return { lsn, timeline, cameBy: local?.switches ?? null }
}

/** What this member's vote rests on, beside a fresh observation. */
export function voterFacts({ memory, clock }: Pick<Cycle, 'memory' | 'clock'>): Voter {
  const { store, settings, position, wal } = memory
  return {
    view: elapsedMs(store.viewAt, clock.now()) < settings.ttlMs ? store.view : null,
    proof: position.proof,
    isIncomplete: wal.isRead ? wal.doubt !== null : null,
  }
}

/** Replay may be slow, delayed, paused or stuck in `restore_command`. The election need not wait for it. */
async function measure(c: PositionSources, seen: Observation): Promise<void> {
  const { memory, recovery, clock } = c
  const wal = await withBudget(clock, insideCycleMs(c, MEASURE_LIMIT_MS), c.signal, (budget) =>
    recovery.measureWal(seen.replayedLsn, budget.signal),
  )
  // Other members read the position together with the timeline that replay is on.
  if (wal?.damage === null && wal.timeline === memory.position.timeline) noteWalEnd(memory, seen, wal.lsn)
}
