/**
 * After a promotion the control file shows the old timeline until the first checkpoint, and until then other members must not rewind from this
 * server. So the agent runs that checkpoint in the background, and wakes the loop when it is written.
 */
import { isStarting } from '../../cluster/instance.ts'
import { withBudget } from '../../ports/clock.ts'
import { observeServer } from '../local-server.ts'
import type { Cycle } from '../world.ts'

/** The checkpoint after a promotion is delayed by this much, because it saturates the disk, and the first commits would wait behind it. */
const CHECKPOINT_DELAY_MS = 300
/** The first commits may wait for this cycle. A control file that is not read in time costs only a needless checkpoint. */
const CONTROL_FILE_MS = 1000

/**
 * Begins the checkpoint once for each timeline, unless the control file shows that timeline already. Its state goes from `running` to `written`,
 * and in the next cycle to `announced`, which the member key publishes to the other members.
 */
export async function checkpointAfterPromotion(
  c: Pick<Cycle, 'memory' | 'clock' | 'signal' | 'dataDirectory' | 'postgres' | 'sql' | 'wake'>,
): Promise<void> {
  const { memory, sql, dataDirectory, clock } = c
  const seen = isStarting(c.postgres.state) ? null : await observeServer(c)
  if (!seen || seen.inRecovery) return
  const { timeline } = seen
  if (memory.checkpoint?.timeline === timeline) {
    if (memory.checkpoint.state === 'written') memory.checkpoint = { timeline, state: 'announced' }
    return
  }
  const control = await withBudget(clock, CONTROL_FILE_MS, c.signal, ({ signal }) => dataDirectory.controlData(signal))
  const isAlreadyWritten = control?.checkpointTimeline === timeline
  const checkpoint = { timeline, state: isAlreadyWritten ? 'announced' : 'running' } as const
  memory.checkpoint = checkpoint
  if (isAlreadyWritten) return
  const forever = new AbortController().signal
  void clock.sleep(CHECKPOINT_DELAY_MS, forever).then(async () => {
    const isDone = c.postgres.role === 'primary' && (await sql.checkpoint(forever)) === 'done'
    if (memory.checkpoint === checkpoint) memory.checkpoint = isDone ? { timeline, state: 'written' } : null
    if (isDone) c.wake()
  })
}

export function forgetFirstCheckpoint({ memory }: Pick<Cycle, 'memory'>): void {
  memory.checkpoint = null
}
