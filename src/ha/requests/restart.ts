/**
 * Restarts PostgreSQL in its present role. A standby first waits (`awaitSyncStandbyRelease`) for the primary to stop counting on it as a synchronous
 * standby. A primary keeps the lock, and routers hold its clients meanwhile.
 */
import { longAction } from '../../cluster/reports/long-action.ts'
import type { StartOutcome } from '../../ports/postgres.ts'
import { type AbsenceScope, awaitSyncStandbyRelease } from '../demotion/absence.ts'
import { missingRouters, objectionToStop } from '../demotion/gentle-stop.ts'
import { stopStallLimitMs } from '../demotion/handover.ts'
import { whileClientsWait } from '../demotion/waiting-clients.ts'
import type { Begun } from '../long-action.ts'
import { permissionToLaunch, recordStartRequested } from '../recovery/start.ts'
import type { RestartConditions } from '../state/scheduled-restart.ts'
import { type Ha, journalAction } from '../world.ts'
import { unmetConditions } from './orders.ts'

/** @returns the reasons to refuse a restart (`unmet`), and the REST API's `answer` for that refusal; `answer` is `null` if there is no reason */
export function restartObjections(
  { postgres: { role }, sql, configuration, memory, routers }: RestartScope,
  conditions: RestartConditions,
): { readonly unmet: readonly string[]; readonly answer: string | null } {
  const needsRestart = Object.keys(configuration.pendingRestart).length > 0
  const unmet = unmetConditions(conditions, { role, version: sql.serverVersion, needsRestart })
  if (unmet.length > 0) return { unmet, answer: 'restart conditions are not satisfied' }
  // With `routing.required`, a primary restarts only if routers are present to hold its clients. `false` means that no gentle stop was asked for.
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
    // `permissionToLaunch` arms the watchdog or the lease guard for a primary. Without that permission the server is not even stopped.
    const permission = await permissionToLaunch(ha)
    if (!permission) return 'failed'
    // With `routing.required`, the routers must confirm now that they hold their clients.
    const objection = await objectionToStop(ha, { because: 'restart', isGentle: false }, signal)
    if (objection === null)
      return whileClientsWait(ha, 'restart', (hook) =>
        lifecycle.restart(
          {
            timeoutMs: limitMs,
            stallLimitMs: stopStallLimitMs(memory.settings),
            ...permission,
            ...hook,
          },
          signal,
        ),
      )
    log.warning(`restart: PostgreSQL goes on as it is: ${objection}`)
    journalAction(ha, 'dismiss request', { because: objection })
    return 'failed'
  })
  if (begun.kind === 'begun') {
    // The cycles allow the start this long before they consider a failover.
    recordStartRequested(memory, limitMs)
  }
  return begun
}
