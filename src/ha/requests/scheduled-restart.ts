import { observation } from '../local-server.ts'
import type { Memory } from '../memory.ts'
import { type CycleResult, result } from '../messages.ts'
import type { ScheduledRestart } from '../state/scheduled-restart.ts'
import type { Cycle } from '../world.ts'
import { beginRestart, type RestartScope, restartObstacle } from './restart.ts'
import { whenDue } from './schedule.ts'

/** @param plan `null`: none any more */
export function planRestart(memory: Pick<Memory, 'scheduledRestart'>, plan: ScheduledRestart | null): void {
  memory.scheduledRestart = plan
}

/** A restart that was planned (spec ha.md 13.2). `null`: none is due. */
export async function scheduledRestart(
  c: RestartScope & Pick<Cycle, 'settings' | 'signal' | 'alarm'>,
): Promise<CycleResult | null> {
  const { memory, settings, actions, log } = c
  const scheduled = memory.scheduledRestart
  if (!scheduled || settings.paused || actions.running !== null) return null
  const seen = await observation(c)
  if (seen && scheduled.postmasterStartTime !== null && seen.postmasterStartTime !== scheduled.postmasterStartTime) {
    log.info(`Cancelling scheduled restart: postgres restart has already happened at ${seen.postmasterStartTime}`)
    planRestart(memory, null)
    return null
  }
  const due = whenDue(c, scheduled.at, 'restart')
  if (due === 'not-yet') return null
  planRestart(memory, null)
  if (due !== 'now') return null
  const obstacle = restartObstacle(c, scheduled)
  if (obstacle !== null) {
    log.warning(`Scheduled restart: ${obstacle}`)
    return null
  }
  const begun = beginRestart(c, scheduled.timeoutMs)
  if (begun.kind === 'begun') return result('restart-initiated')
  log.warning(`Scheduled restart: ${begun.running.text} already in progress`)
  return null
}
