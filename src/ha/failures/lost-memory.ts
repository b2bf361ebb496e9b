import { elapsedMs } from '../../cluster/time.ts'
import { STALL_STEP_DOWN_INTERVAL_MS } from '../demotion/step-down.ts'
import { type CycleResult, result } from '../messages.ts'
import { recordLoginRestart } from '../progress/watch.ts'
import { beginRestart, type RestartScope } from '../requests/restart.ts'
import type { Cycle } from '../world.ts'

/**
 * Restarts a primary or replica that refuses every login because its shared memory segments were removed, as systemd's RemoveIPC does. That cures it,
 * and unlike a failover loses no commit. If it happens again soon, there is no second restart, and the stall leads to a failover.
 * @returns `null` if no restart has begun
 */
export function restartForLostMemory(c: RestartScope & Pick<Cycle, 'settings' | 'probes'>): CycleResult | null {
  const { memory, settings, probes, clock, log } = c
  const { stalls, loginRestartAt } = memory.progress
  const stall = stalls.find(({ cause }) => cause === 'login_fails')
  if (!stall || settings.paused || settings.primaryStallTimeoutMs === 0) return null
  if (probes.read()?.login?.fault !== 'shared memory') return null
  const now = clock.now()
  // Like failovers after a stall, these restarts are limited to one in 10 minutes.
  if (loginRestartAt !== null && elapsedMs(loginRestartAt, now) < STALL_STEP_DOWN_INTERVAL_MS) return null
  if (beginRestart(c, null).kind !== 'begun') return null
  recordLoginRestart(memory, now)
  log.warning(`Restarting PostgreSQL, which has lost its shared memory: ${stall.detail}`)
  return result('restart-initiated')
}
