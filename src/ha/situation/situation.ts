/**
 * In each cycle a member is in exactly one situation, for which duties.ts says what the agent does. It follows from the facts below and from nothing
 * else, so an agent that has just started acts like one that has run for a year.
 *
 * Invariant: outside a pause, a server that takes writes, or is about to, is left running only while the DCS confirms this member's lock. Without
 * this rule two primaries could accept commits (split-brain). Every other such server is `deposed` or a `primary cut off`, unless a rule above
 * `deposed` gives it another duty, such as `site closed`. The one exception is a lock that this member has just taken, and that the next read of the
 * DCS did not show (`unconfirmed`).
 */

/** What the agent finds on its host. It needs no SQL for this, because a server that hangs must not delay the renewal of the lock. */
export const SERVER_CONDITIONS = [
  /** Killed processes hang in I/O and have not exited. */
  'unkillable',
  /** A long action runs, such as a start, a rewind or a promotion. */
  'busy',
  /** This member is creating a new cluster. */
  'bootstrapping',
  /** The server is starting, and it either belongs to the lock's owner or will take writes when it is up. */
  'opening',
  /** The agent has ordered a start, and the server is down again. */
  'failed to start',
  /** The data directory is empty, unreadable or another cluster's. */
  'unusable',
  /** The partner site (this cluster's standby cluster) was promoted, or may have been, while this site was away. No primary may run here. */
  'closed',
  /** This site rejoins its partner as a standby cluster, and this member has not given up its old data yet. */
  'rejoining',
  /** Fast failover has suspended this leader's server, and keeps it so until every member has said that it was not promoted. */
  'suspended',
  'stopped',
  /** The server is in a recovery that the DBA has started, such as a PITR. */
  'restoring',
  /** This includes a standby that is still starting, because it may need a new upstream before it can open. */
  'running',
] as const

export interface ProcessFacts {
  /** Killed processes have not exited. */
  readonly isStuck: boolean
  readonly isBusy: boolean
  /**
   * The state of this member's bootstrap. It is `beaten` if another member has the data or the lock, and must then end even in the middle of a step.
   */
  readonly bootstrap: 'under way' | 'beaten' | null
  /**
   * The server is starting as the leader or as a primary. A starting standby does not count, because it may need a new upstream in order to
   * open.
   */
  readonly isOpening: boolean
  /** The server is down again after the agent has started it. A server that is down because it awaits a rewind does not count. */
  readonly isDownAgain: boolean
}

/** The conditions that the processes alone decide. `null`: the condition depends on the data directory. */
export function conditionOfProcess(f: ProcessFacts): Facts['server'] | null {
  if (f.isStuck) return 'unkillable'
  if (f.bootstrap !== 'beaten' && (f.isBusy || f.isOpening)) return f.isBusy ? 'busy' : 'opening'
  if (f.bootstrap !== null) return 'bootstrapping'
  return f.isDownAgain ? 'failed to start' : null
}

/** Where this member stands with the leader lock, after it has renewed the lock or run for it. */
export const LOCK_STANDINGS = [
  /** The DCS did not answer. */
  'unknown',
  'renewed',
  'won',
  /** The key has this member's name, but the member has no server that could lead, and did not renew it. */
  'idle',
  /** The DCS refused the renewal. */
  'lost',
  'held by another',
  /** No member has the lock, and this member's server is in no condition to run for it. */
  'free',
  /** `primary_race_backoff` has put the election off. */
  'deferred',
  /** The rules of the election prefer another member, or none. */
  'stood back',
  /** Another member took the lock first. */
  'beaten',
  /** This member took the lock, but the next read of the DCS did not show that. */
  'unconfirmed',
] as const

/** A promotion cannot be taken back, so a `promoting` server is as dangerous as a primary. */
export const SERVER_ROLES = ['standby', 'promoting', 'primary'] as const

export interface Facts {
  readonly server: (typeof SERVER_CONDITIONS)[number]
  readonly lock: (typeof LOCK_STANDINGS)[number]
  readonly role: (typeof SERVER_ROLES)[number]
  readonly isPaused: boolean
  readonly isStandbyCluster: boolean
}

/** Whether the DCS has confirmed in this cycle that this member holds the lock. */
export function isLockConfirmed({ lock }: Pick<Facts, 'lock'>): boolean {
  return lock === 'renewed' || lock === 'won'
}

/** Whether the server takes writes or soon may: it is a primary, is being promoted, or is starting as the leader or as a primary. */
function mayWrite({ server, role }: Facts): boolean {
  return server === 'opening' || role !== 'standby'
}

/**
 * The first rule that applies names the situation, so each rule may assume that none above it applies. If none does, the member is a working
 * `primary`. docs/development/situations.md describes each situation.
 */
const RULES = [
  ['primary cut off', (f) => f.lock === 'unknown' && mayWrite(f) && !f.isPaused],
  ['cut off', (f) => f.lock === 'unknown'],
  ['suspended', (f) => f.server === 'suspended' && isLockConfirmed(f)],
  ['unkillable', (f) => f.server === 'unkillable'],
  ['bootstrapping', (f) => f.server === 'bootstrapping'],
  ['without data', (f) => f.server === 'unusable'],
  ['site closed', (f) => f.server === 'closed'],
  ['rejoining site', (f) => f.server === 'rejoining'],
  ['failed leader', (f) => f.server === 'failed to start' && f.lock === 'idle'],
  ['failed to start', (f) => f.server === 'failed to start'],
  ['manual recovery', (f) => f.server === 'restoring'],
  ['stopped in a pause', (f) => f.server === 'stopped' && f.isPaused],
  ['stopped leader', (f) => f.server === 'stopped' && isLockConfirmed(f)],
  ['stopped', (f) => f.server === 'stopped'],
  ['deposed', (f) => mayWrite(f) && !isLockConfirmed(f) && f.lock !== 'unconfirmed' && !f.isPaused],
  ['busy leader', (f) => f.server === 'busy' && isLockConfirmed(f)],
  ['busy', (f) => f.server === 'busy'],
  ['starting leader', (f) => f.server === 'opening' && isLockConfirmed(f)],
  ['idle lock', (f) => f.lock === 'idle'],
  ['undecided', (f) => f.lock === 'deferred' || f.lock === 'unconfirmed' || f.lock === 'lost'],
  ['unlocked primary', (f) => mayWrite(f) && !isLockConfirmed(f)],
  ['following', (f) => !isLockConfirmed(f)],
  ['misplaced primary', (f) => f.isStandbyCluster && mayWrite(f)],
  ['standby leader', (f) => f.isStandbyCluster],
  ['elected', (f) => f.role === 'standby'],
  ['promoting', (f) => f.role === 'promoting'],
] as const satisfies readonly (readonly [string, (facts: Facts) => boolean])[]

export type Situation = (typeof RULES)[number][0] | 'primary'

export function situationOf(facts: Facts): Situation {
  return RULES.find(([, applies]) => applies(facts))?.[0] ?? 'primary'
}
