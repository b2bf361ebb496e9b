// Carries out the restart that an operator has scheduled for this member, once its time has come and its conditions are met.

import { observeServer } from '../local-server.ts'
import type { Memory } from '../memory.ts'
import { type CycleResult, result } from '../messages.ts'
import type { ScheduledRestart } from '../state/scheduled-restart.ts'
import type { Cycle } from '../world.ts'
import { beginRestart, type RestartScope, restartObjections } from './restart.ts'
import { scheduleOrder } from './schedule.ts'

/** @param plan `null` removes the scheduled restart */
export function setScheduledRestart(memory: Pick<Memory, 'scheduledRestart'>, plan: ScheduledRestart | null): void {
  memory.scheduledRestart = plan
}

/** The plan is removed before the restart begins, so that it runs once whatever its outcome. `null`: no restart has begun. */
export async function scheduledRestart(
  c: RestartScope & Pick<Cycle, 'settings' | 'signal' | 'alarm'>,
): Promise<CycleResult | null> {
  if (!c.memory.scheduledRestart || c.actions.running !== null) return null
  const startedAt = (await observeServer(c))?.postmasterStartTime
  // The operator may have withdrawn the scheduled restart while the server was queried.
  const plan: ScheduledRestart | null = c.memory.scheduledRestart
  if (!plan) return null
  const hasRestartedSince = Boolean(startedAt && plan.postmasterStartTime && startedAt !== plan.postmasterStartTime)
  const verdict = scheduleOrder(c, {
    what: 'restart',
    at: plan.at,
    unmet: restartObjections(c, plan).unmet,
    isFulfilled: hasRestartedSince,
  })
  if (verdict.kind === 'wait' || verdict.kind === 'hold') return null
  setScheduledRestart(c.memory, null)
  if (verdict.kind === 'drop') c.log.warning(`The scheduled restart is dropped: ${verdict.because}`)
  return verdict.kind === 'run' && beginRestart(c, plan.timeoutMs).kind === 'begun' ? result('restart-initiated') : null
}
