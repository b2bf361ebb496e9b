import { parseInteger } from '../../cluster/text/values.ts'
import type { PendingRestart } from '../../ports/postgres-settings.ts'
import { CONTROL_FILE_MINIMA } from '../control-data.ts'
import type { LifecycleParts } from './start.ts'

/** The longest wait. It allows for a restart of the leader, after which a standby reconnects within `wal_retrieve_retry_interval` (5 s). */
const LIMIT_MS = 8000
const POLL_MS = 250

/**
 * A hot standby needs at least the primary's value of settings such as `max_connections`, which its control file records as minima. Before a standby
 * restarts for a lowered one, this waits briefly until it has replayed the leader's lower value. Otherwise it would have to start with the old value
 * again, and would need another restart.
 * @param pending what the restart is for
 */
export async function awaitLoweredMinima(
  pending: PendingRestart,
  { clock, dataDirectory, log }: Pick<LifecycleParts, 'clock' | 'dataDirectory' | 'log'>,
  signal: AbortSignal,
): Promise<void> {
  const lowered = CONTROL_FILE_MINIMA.flatMap(({ name, item }) => {
    const wanted = parseInteger(pending[name]?.new_value)
    const current = parseInteger(pending[name]?.old_value)
    return wanted === undefined || current === undefined || wanted >= current ? [] : [{ name, item, wanted }]
  })
  const deadline = clock.now() + LIMIT_MS
  while (lowered.length > 0 && !signal.aborted) {
    // PostgreSQL writes the leader's settings into the control file when it replays them.
    const items = (await dataDirectory.controlData(signal))?.items ?? {}
    const above = lowered.filter(({ item, wanted }) => (parseInteger(items[item]) ?? 0) > wanted)
    if (above.length === 0) return
    if (clock.now() >= deadline) {
      const names = above.map(({ name }) => name).join(', ')
      log.warning(
        `${names} cannot be lowered yet: the leader has not been restarted with less. Restart the leader first, then this standby again`,
      )
      return
    }
    await clock.sleep(POLL_MS, signal)
  }
}
