import { isPrimary, observation } from '../local-server.ts'
import { noteCheckpoint } from '../recovery/divergence.ts'
import type { Cycle } from '../world.ts'

/** The checkpoint saturates the disk, and the first commits would wait behind it. */
const CHECKPOINT_DELAY_MS = 300

/**
 * After a promotion the control file still shows the old timeline until the first checkpoint; others must not rewind
 * from this server before. So one is made in the background.
 */
export async function checkpointAfterPromotion(
  c: Pick<Cycle, 'memory' | 'clock' | 'signal' | 'dataDirectory' | 'log' | 'postgres' | 'sql' | 'wake'>,
): Promise<void> {
  const { memory, sql, dataDirectory, clock } = c
  const { state, checkpoint } = memory.divergence
  if (state === 'checkpointed' || !(await isPrimary(c)) || checkpoint === 'running') return
  const seen = checkpoint === 'done' ? null : await observation(c)
  const control = seen && (await dataDirectory.controlData(c.signal))
  if (checkpoint === 'done' || (control && control.checkpointTimeline === seen.timeline))
    return noteCheckpoint(memory, 'confirmed')
  noteCheckpoint(memory, 'running')
  const forever = new AbortController().signal
  const isWanted = (): boolean => memory.divergence.checkpoint === 'running'
  void clock.sleep(CHECKPOINT_DELAY_MS, forever).then(async () => {
    const outcome = isWanted() ? await sql.checkpoint(forever) : null
    if (outcome === null || !isWanted()) return
    noteCheckpoint(memory, outcome)
    if (outcome === 'done') c.wake()
  })
}
