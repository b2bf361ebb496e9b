import type { ControlData } from '../../ports/postgres-data.ts'
import type { CrashRecovery } from '../state/server-start.ts'

/** A server that is down although it should run. */
export interface RecoveryFacts {
  /** This member is the leader, and has just renewed its lock. */
  readonly holdsLock: boolean
  readonly primaryStartTimeoutMs: number
  /** PostgreSQL ended while it was promoted. */
  readonly promotionFailed: boolean
  /** It ended less than `ttl` ago, and this member reports a full disk. */
  readonly lacksRoom: boolean
  /** Another member could take over now. Asked only where it decides. */
  readonly hasSuccessor: boolean
  /** `null`: not read, or not readable. */
  readonly control: ControlData | null
  /** This agent saw it running as a primary, and nobody has made a standby of it since. */
  readonly wasRunningPrimary: boolean
  /** PostgreSQL 15 and later recovers a backup that was interrupted by itself. */
  readonly recoversBackupItself: boolean
  readonly crashRecovery: CrashRecovery
  /** Another member leads. */
  readonly isLocked: boolean
  readonly canRewind: boolean
}

export type RecoveryStep = 'fail over' | 'pass the lock on' | 'wait for room' | 'start in place' | 'rejoin'

/** For a server that is not running. */
export function hasCrashed(control: Pick<ControlData, 'clusterState'> | null): boolean {
  return control !== null && ['in production', 'in crash recovery', 'shutting down'].includes(control.clusterState)
}

/** What is done about a server that is down: the first that applies. */
export function planRecovery(facts: RecoveryFacts): RecoveryStep {
  const { holdsLock, primaryStartTimeoutMs, hasSuccessor, promotionFailed, control } = facts
  if (holdsLock && hasSuccessor && primaryStartTimeoutMs === 0) return 'fail over'
  // A server that ended while it was promoted, for want of space for example, would do so again and again.
  if (holdsLock && hasSuccessor && promotionFailed) return 'pass the lock on'
  // Each attempt uses up the number of a timeline.
  if (holdsLock && promotionFailed && facts.lacksRoom) return 'wait for room'
  const canGoOn = hasCrashed(control) || control?.clusterState === 'shut down'
  // Its timeline stays. Any other one might lack what a primary after it has acknowledged.
  if (holdsLock && primaryStartTimeoutMs > 0 && canGoOn && facts.wasRunningPrimary) return 'start in place'
  return 'rejoin'
}

/** pg_rewind wants a clean shutdown. Where this member may have to be rewound, PostgreSQL has to make one first. */
export function needsCrashRecovery(facts: RecoveryFacts): boolean {
  const isOfUse = facts.crashRecovery === 'untried' && (!facts.isLocked || facts.canRewind)
  return hasCrashed(facts.control) && !facts.recoversBackupItself && isOfUse
}
