import { observation, streamedTimeline } from './local-server.ts'
import { isSyncActive } from './sync/active.ts'
import { chooseUpstream } from './upstream.ts'
import type { Cycle } from './world.ts'

type Standby = Parameters<typeof chooseUpstream>[0] &
  Pick<Cycle, 'actions' | 'lifecycle' | 'postgres' | 'signal' | 'sql'>

/**
 * A standby that could not reach its upstream sleeps for `wal_retrieve_retry_interval` (5 s), and synchronous commits on a restarted
 * primary wait as long. A reload wakes it, once for each restart.
 */
export async function reconnectAfterRestart(c: Standby): Promise<void> {
  const { memory, postgres } = c
  const upstream = chooseUpstream(c)
  const member = upstream?.kind === 'member' ? upstream.member : null
  const hasReturned = member?.data.state === 'running' && member.name === memory.stoppedUpstream
  memory.stoppedUpstream = member && member.data.state !== 'running' ? member.name : null
  if (!hasReturned || !isSyncActive(c) || c.settings.paused || c.actions.running) return
  if (postgres.state !== 'running' || postgres.role !== 'replica') return
  const seen = await observation(c)
  if (seen?.inRecovery && streamedTimeline(seen) === null)
    await c.lifecycle.follow({ upstream, role: 'replica', timeoutMs: null, reload: true }, c.signal)
}
