import { isVoter } from '../../cluster/keys/sync-state.ts'
import { isNosync } from '../../cluster/keys/tags.ts'
import { lockOwner } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { syncMode } from '../../cluster/settings/settings.ts'
import { later } from '../../cluster/time.ts'
import type { StartOutcome } from '../../ports/postgres.ts'
import { missingRouters, objectionToStop } from '../demotion/gentle-stop.ts'
import { stopStallLimitMs } from '../demotion/handover.ts'
import { whileClientsWait } from '../demotion/waiting-clients.ts'
import type { Begun } from '../long-action.ts'
import { type OwnMember, publishMember } from '../member-key.ts'
import { noteStartOrdered, permissionToLaunch } from '../recovery/start.ts'
import type { RestartConditions } from '../state/scheduled-restart.ts'
import { noteSteppingDown } from '../sync/readiness.ts'
import { loadView, type StoreReader } from '../view-loading.ts'
import { deadlineEvent } from '../waiting.ts'
import { did, type Ha } from '../world.ts'

/** Why a restart's conditions are not met; `null`: they are. The last reason counts. */
export function restartObstacle(
  ha: Pick<Ha, 'configuration' | 'log' | 'memory' | 'postgres' | 'routers' | 'sql'>,
  conditions: RestartConditions,
): string | null {
  const { postgres, sql, configuration, log, memory, routers } = ha
  const reasons: string[] = []
  if (conditions.role !== null && conditions.role !== postgres.role) reasons.push('host role mismatch')
  if (
    conditions.postgresVersion !== null &&
    (serverVersionNumber(conditions.postgresVersion) ?? 0) <= sql.serverVersion
  )
    reasons.push('postgres version mismatch')
  if (conditions.restartPending && Object.keys(configuration.pendingRestart).length === 0)
    reasons.push('pending restart flag is not set')
  const last = reasons.at(-1)
  if (last === undefined) {
    const missing = postgres.role === 'primary' ? missingRouters(memory.settings, false, routers.present) : null
    return missing && `restart is not possible: ${missing}`
  }
  log.info(`not proceeding with the restart: ${last}`)
  return 'restart conditions are not satisfied'
}

/** `15.2` -> 150002, `9.6.24` -> 90624; `null` when it is not a version. */
export function serverVersionNumber(text: string): number | null {
  if (!/^\d+(\.\d+){1,2}$/.test(text)) return null
  const [major = 0, second = 0, third = 0] = text.split('.').map(Number)
  return major >= 10 ? major * 10000 + second : major * 10000 + second * 100 + third
}

/** What stepping down as a synchronous standby takes. */
export type LeavingSync = OwnMember & StoreReader & Pick<Ha, 'lifecycle'>

/** What a restart takes. */
export type RestartScope = LeavingSync & Pick<Ha, 'coordinator' | 'dataDirectory' | 'fence'>

/** Begins a restart beside the loop; the loop keeps the lock meanwhile. Call it under the mutex. */
export function beginRestart(ha: RestartScope, timeoutMs: number | null): Begun<StartOutcome | undefined> {
  const { memory, lifecycle, log } = ha
  const limitMs = timeoutMs ?? memory.settings.primaryStartTimeoutMs
  const begun = ha.actions.begin(longAction('restart'), (signal) => {
    did(ha, 'restart')
    return asAsynchronous(ha, signal, async () => {
      const permission = await permissionToLaunch(ha)
      if (!permission) return 'failed'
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
      did(ha, 'dismiss request', { because: objection })
      return 'failed'
    })
  })
  if (begun.kind === 'begun') {
    noteStartOrdered(memory, limitMs)
  }
  return begun
}

/** Steps down as a synchronous standby first, so that no commit waits for a server that is away. */
export async function asAsynchronous<T>(ha: LeavingSync, signal: AbortSignal, work: () => Promise<T>): Promise<T> {
  const { memory, name, identity } = ha
  const view = memory.store.view
  const leader = view && lockOwner(view)
  if (syncMode(memory.settings) === 'off' || leader === name || isNosync(identity().tags)) return work()
  noteSteppingDown(memory, 1)
  try {
    await leaveSync(ha, leader, signal)
    return await work()
  } finally {
    noteSteppingDown(memory, -1)
  }
}

/** How often the store is asked even if no event came. */
const LOOK_AGAIN_MS = 2000

/** @param leader who is to release this member */
async function leaveSync(ha: LeavingSync, leader: string | null, signal: AbortSignal): Promise<void> {
  const { memory, clock, log, name } = ha
  if ((await publishMember(ha, signal)) !== 'done') {
    log.warning('Updating member state failed, skipping synchronous standby disable')
    return
  }
  const deadline = later(clock.now(), 2 * memory.settings.loopWaitMs)
  while (clock.now() < deadline && !signal.aborted) {
    const view = await loadView(ha, signal)
    if (!view) {
      log.warning('Could not get cluster state, skipping synchronous standby disable')
      return
    }
    if (!isVoter(view.sync, name)) return
    // In pause a primary goes on without the lock, and its standbys with it.
    if (lockOwner(view) !== leader && !memory.settings.paused) return leaveFormerLeader(ha, leader, signal)
    log.info('Waiting for primary to release us from synchronous standby')
    await deadlineEvent(ha, LOOK_AGAIN_MS, signal, ['sync'])
  }
}

/**
 * While this member waits no cycle tells it whom to follow. The old leader A has lost its lock and may not know it yet: each commit
 * that this member went on confirming would be acknowledged to a client, and be missing on the next primary.
 */
async function leaveFormerLeader(
  { log, lifecycle }: Pick<Ha, 'lifecycle' | 'log'>,
  leader: string | null,
  signal: AbortSignal,
): Promise<void> {
  log.info(`${leader ?? 'The leader'} has lost the lock: it is not waited for, and not followed any more`)
  await lifecycle.follow({ upstream: null, role: 'replica', timeoutMs: null, reload: true }, signal)
}
