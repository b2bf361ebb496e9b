/**
 * A leader whose server is starting renews the lock while clients cannot write. This pure rule says how much longer it may wait for that start
 * before it fails over. Without a successor the wait goes on, because stopping the server would gain nothing.
 */
import type { InstanceState } from '../../cluster/instance.ts'
import type { LongActionKind } from '../../cluster/reports/long-action.ts'

export interface SlowStartFacts {
  /** The long action that is starting the server; `null`: the server is still starting, but no action waits for it any more. */
  readonly action: LongActionKind | null
  readonly state: InstanceState
  readonly waitedMs: number
  readonly primaryStartTimeoutMs: number
  /** The time limit of a requested restart. */
  readonly grantedMs: number | null
}

export interface StartTimeLeft {
  readonly leftMs: number
  /** Fast failover may end the wait earlier. */
  readonly mayBeCutShort: boolean
}

export function startTimeLeft({
  action,
  state,
  waitedMs,
  primaryStartTimeoutMs,
  grantedMs,
}: SlowStartFacts): StartTimeLeft {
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
