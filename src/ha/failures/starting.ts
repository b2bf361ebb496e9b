/**
 * What the leader does while its PostgreSQL is still starting, or in crash recovery, at the next cycle. It keeps the lock, but fails over when
 * `primary_start_timeout` has passed and another member can take over, or earlier if a failover would end the outage sooner.
 */

import type { InstanceState } from '../../cluster/instance.ts'
import type { LongAction, LongActionKind } from '../../cluster/reports/long-action.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { endOfShutdown } from '../demotion/handover.ts'
import { stepDown } from '../demotion/step-down.ts'
import { isFailoverPossible } from '../leadership/succession/successors.ts'
import { deleteLock } from '../lock/lock.ts'
import { type CycleResult, result } from '../messages.ts'
import { handleRequestAsLeader, interruptForFailover } from '../requests/failover-request.ts'
import type { Cycle } from '../world.ts'
import { failOverIfFaster } from './crash-failover.ts'

/**
 * Keeps the lock while the server starts, or fails over.
 * @param action the long action that works on the server, such as a crash recovery. It is absent during a plain start
 */
export async function waitOrFailOver(c: Cycle, { action }: { readonly action?: LongAction }): Promise<CycleResult> {
  const { postgres, clock } = c
  // The action may have ended during this cycle.
  const since = action ? c.actions.since : postgres.stateSince
  const { leftMs, mayBeCutShort } = startTimeLeft({
    action: action?.kind ?? null,
    state: postgres.state,
    waitedMs: since === null ? 0 : elapsedMs(since, clock.now()),
    primaryStartTimeoutMs: c.settings.primaryStartTimeoutMs,
    grantedMs: c.memory.start.order?.grantedMs ?? null,
  })
  const failedOver = mayBeCutShort ? await failOverIfFaster(c, since) : null
  if (failedOver) return failedOver
  if (since !== null && leftMs <= 0 && (await isFailoverPossible(c))) {
    await stepDown(c, action ? 'crash recovery too slow' : 'start too slow')
    return action ? result('crash-recovery-too-slow') : result('start-too-slow')
  }
  if (action) return (await interruptForFailover(c, action)) ?? result('kept-lock-during-action', action.text)
  // This restarts a crash recovery that has stopped making progress. A pause forbids such a repair.
  if (!c.settings.paused) c.lifecycle.repeatHungRecovery?.()
  if (leftMs <= 0) return result('start-too-slow-alone')
  return (await handleRequestAsLeader(c)) ?? result('still-starting', Math.round(leftMs / 1000))
}

/**
 * Gives up the lock after a failed start. The DBA's scripts may still send clients to this host, so a callback tells them that its server has
 * lost its role.
 */
export async function resignAfterFailedStart(c: Cycle): Promise<CycleResult> {
  const { postgres, signal } = c
  await c.fence.disable()
  if (postgres.role === 'primary' || postgres.role === 'standby_leader') {
    postgres.setRole('demoted')
    c.callbacks.fire('on_role_change', 'demoted')
  }
  // The end of the WAL is published with the release of the lock. Otherwise a restart that fails, on a bad setting for
  // example, could let a replica win that lacks the last commits.
  const end = await endOfShutdown(c, signal)
  await deleteLock(c, signal, end && end.checkpoint >= c.view.status.lastLsn ? end.previous : null)
  return result('lock-removed-start-failed')
}

/*
 * A leader whose server is starting renews the lock while clients cannot write. This pure rule says how much longer it may wait for that start
 * before it fails over. Without a successor the wait goes on, because stopping the server would gain nothing.
 */

export interface SlowStartFacts {
  /** The long action that is starting the server; `null`: the server is still starting, but no action waits for it any more. */
  readonly action: LongActionKind | null
  readonly state: InstanceState
  readonly waitedMs: number
  readonly primaryStartTimeoutMs: number
  /** The time limit of a requested restart. */
  readonly grantedMs: number | null
}

/** @returns also whether fast failover may end the wait earlier */
export function startTimeLeft(facts: SlowStartFacts): { readonly leftMs: number; readonly mayBeCutShort: boolean } {
  const { action, state, waitedMs, primaryStartTimeoutMs, grantedMs } = facts
  // The DBA expects no failover within the time limit that was given for a requested restart.
  if (action === null && grantedMs !== null) return { leftMs: grantedMs - waitedMs, mayBeCutShort: false }
  const isInPlace = action === 'start-primary'
  // A long action that has launched the postmaster ends at its own time limit. Before the launch it reads or replays WAL without any limit, so
  // `primary_start_timeout` applies to that phase.
  const isLimited = action === null || action === 'single-user-recovery' || (isInPlace && state === 'crashed')
  return {
    leftMs: isLimited ? primaryStartTimeoutMs - waitedMs : Infinity,
    mayBeCutShort: action === null || isInPlace,
  }
}
