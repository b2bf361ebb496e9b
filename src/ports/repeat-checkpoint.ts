import { elapsedMs } from '../cluster/time.ts'
import type { Clock } from './clock.ts'

const MOST_ROUNDS = 8
/** Little is dirtied during a checkpoint of this length. */
const SHORT_MS = 60
/** A round that is not this much shorter than the one before shows that the disk or the write rate sets the limit. */
const SHRINKS_TO = 0.8

/**
 * Clients wait for the shutdown checkpoint, which writes what they dirtied during the CHECKPOINT before it. So that one is
 * repeated while it gets shorter.
 */
export async function repeatCheckpoint(
  clock: Pick<Clock, 'now'>,
  checkpoint: () => Promise<'done' | 'failed'>,
): Promise<'done' | 'failed'> {
  let lastMs = Number.POSITIVE_INFINITY
  for (let round = 1; ; round += 1) {
    const since = clock.now()
    if ((await checkpoint()) === 'failed') return 'failed'
    const tookMs = elapsedMs(since, clock.now())
    if (tookMs <= SHORT_MS || tookMs > lastMs * SHRINKS_TO || round === MOST_ROUNDS) return 'done'
    lastMs = tookMs
  }
}
