/**
 * Restarts PostgreSQL in its present role. A standby first waits (`awaitSyncStandbyRelease`) for the primary to stop counting on it as a synchronous
 * standby. A primary keeps the lock, and routers hold its clients meanwhile.
 */
import { longAction } from '../../cluster/reports/long-action.ts'
import type { StartOutcome } from '../../ports/postgres.ts'
import { stopStallLimitMs } from '../demotion/handover.ts'
import { type AbsenceScope, awaitSyncStandbyRelease } from '../demotion/shutdown.ts'
import { missingRouters, objectionToStop, whileClientsWait } from '../demotion/waiting-clients.ts'
import { observeServer } from '../local-server.ts'
import type { Begun } from '../long-action.ts'
import type { Memory, RestartConditions, ScheduledRestart } from '../memory.ts'
import { type CycleResult, result } from '../messages.ts'
import { permissionToLaunch, recordStartRequested } from '../recovery/start.ts'
import { type Cycle, type Ha, journalAction } from '../world.ts'
import { unmetConditions } from './orders.ts'
import { scheduleOrder } from './schedule.ts'

/** @returns the reasons to refuse a restart (`unmet`), and the REST API's `answer` for that refusal; `answer` is `null` if there is no reason */
export function restartObjections(
  { postgres: { role }, sql, configuration, memory, routers }: RestartScope,
  conditions: RestartConditions,
): { readonly unmet: readonly string[]; readonly answer: string | null } {
  const needsRestart = Object.keys(configuration.pendingRestart).length > 0
  const unmet = unmetConditions(conditions, { role, version: sql.serverVersion, needsRestart })
  if (unmet.length > 0) return { unmet, answer: 'restart conditions are not satisfied' }
  // With `routing.required`, a primary restarts only if routers are present to hold its clients.
  const missing = role === 'primary' ? missingRouters(memory.settings, false, routers.present) : null
  return { unmet: missing ? [missing] : [], answer: missing && `restart is not possible: ${missing}` }
}

/** What a restart needs. */
export type RestartScope = AbsenceScope & Pick<Ha, 'coordinator' | 'dataDirectory' | 'fence'>

/** Begins a restart as the long action, so that the cycles go on renewing the leader lock. The caller must hold the cycle's mutex. */
export function beginRestart(ha: RestartScope, timeoutMs: number | null): Begun<StartOutcome | undefined> {
  const { memory, lifecycle, log } = ha
  const limitMs = timeoutMs ?? memory.settings.primaryStartTimeoutMs
  const begun = ha.actions.begin(longAction('restart'), async (signal) => {
    journalAction(ha, 'restart')
    await awaitSyncStandbyRelease(ha, signal)
    // Without a permission to start again, the server is not even stopped.
    const permission = await permissionToLaunch(ha)
    if (!permission) return 'failed'
    // With `routing.required`, the routers must confirm now that they hold their clients.
    const objection = await objectionToStop(ha, { because: 'restart', isGentle: false }, signal)
    const request = { timeoutMs: limitMs, stallLimitMs: stopStallLimitMs(memory.settings), ...permission }
    if (objection === null)
      return whileClientsWait(ha, 'restart', (hook) => lifecycle.restart({ ...request, ...hook }, signal))
    log.warning(`restart: PostgreSQL goes on as it is: ${objection}`)
    journalAction(ha, 'dismiss request', { because: objection })
    return 'failed'
  })
  // The cycles allow the start this long before they consider a failover.
  if (begun.kind === 'begun') recordStartRequested(memory, limitMs)
  return begun
}

/** @param plan `null` removes the scheduled restart */
export function setScheduledRestart(memory: Pick<Memory, 'scheduledRestart'>, plan: ScheduledRestart | null): void {
  memory.scheduledRestart = plan
}

/** Carries out a scheduled restart when it is due. The plan is removed before the restart begins, so that it runs once whatever its outcome. `null`: no restart has begun. */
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
