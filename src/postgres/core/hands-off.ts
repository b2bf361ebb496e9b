/*
 * Decides which configuration files the agent may write during a pause or a recovery by the DBA.
 * Invariant: the agent changes no configuration file of a recovery that it did not start, unless it takes that server over to follow a leader or to
 * be promoted. If a rewrite removed restore_command, PostgreSQL would assume the end of the archive, and open for writes without the remaining
 * commits.
 */

export interface RecoveryFacts {
  readonly isPaused: boolean
  readonly isRunning: boolean
  /** The server takes writes. It may still have a recovery.signal, if it was promoted with both signal files. */
  readonly isPrimary: boolean
  /** The signal file in the data directory. If there are both, `standby` wins, as it does in PostgreSQL. */
  readonly signal: 'standby' | 'recovery' | null
  readonly hasTarget: boolean
  /** This postmaster was in a manual recovery when it was last checked. */
  readonly wasManual: boolean
  /** PostgreSQL has paused replay, as it does at the target. */
  readonly isReplayPaused: boolean
}

/** Outside a bootstrap the agent starts only primaries, and standbys without a target. So any other recovery is the DBA's. */
export function isManualRecovery(facts: RecoveryFacts): boolean {
  const { isPaused, isRunning, signal, hasTarget, wasManual, isReplayPaused } = facts
  if (facts.isPrimary) return false
  // Once the cluster's pause has ended, the agent takes the server over again, but only if the server is stopped or its WAL replay has paused at the
  // recovery target.
  if (!isPaused && (!isRunning || isReplayPaused)) return false
  return signal === 'recovery' || (signal === 'standby' && hasTarget && (isPaused || wasManual))
}

/**
 * Why the agent writes the configuration files:
 * - `takeover`: the server is to follow an upstream or to be promoted.
 * - `start`: the agent starts the server as it is.
 * - `change`: the wanted configuration has changed, or a reload was requested.
 * - `repair`: the wanted configuration is the same, but the files or the server's settings differ from it.
 */
export type WriteReason = 'takeover' | 'start' | 'change' | 'repair'

/** `own files` leaves out postgresql.auto.conf, which holds what the DBA has set. */
export type WriteScope = 'nothing' | 'own files' | 'all files'

export function writeScope(
  reason: WriteReason,
  facts: { readonly isPaused: boolean; readonly isManualRecovery: boolean },
): WriteScope {
  if (reason === 'takeover') return 'all files'
  if (facts.isManualRecovery) return 'nothing'
  if (!facts.isPaused || reason === 'start') return 'all files'
  return reason === 'change' ? 'own files' : 'nothing'
}

/** What the data directory of a standby shows of a promotion, by `pg_ctl promote` and `pg_promote()` alike. */
export interface PromotionSigns {
  /** The file `promote` is there. PostgreSQL removes it when it takes up the request, and at each start. */
  readonly isRequested: boolean
  /** `standby.signal` is gone. Sessions show the end of the recovery only later. */
  readonly hasLeftRecovery: boolean
}

/**
 * Whether the DBA is promoting this standby, which the files show before the agent's last query does. Outside a pause such a promotion is not
 * respected, because a primary needs the leader lock.
 */
export function isPromotedByHand(signs: PromotionSigns, isPaused: boolean): boolean {
  return isPaused && (signs.isRequested || signs.hasLeftRecovery)
}
