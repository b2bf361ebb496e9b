import { printNames } from '../cluster/text/values.ts'

/**
 * The result line of a cycle, by the rule that gave it. The rule names are stable, because the journal and `why` refer to them. The texts
 * are an interface that outside tools match literally (docs/spec/ha.md), so no other code builds or parses them.
 */
const TEXTS = {
  busy: (wanted: string, running: string) => `Failed to run ${wanted}, ${running} is already in progress`,
  // a long action is running
  'kept-lock-during-action': (action: string) => `updated leader lock during ${action}`,
  'action-in-progress': (action: string) => `${action} in progress`,
  'promotion-cancelled-lock-lost': () => 'lost leader before promote',
  'lock-lost-during-action': (action: string) => `lost leader lock during ${action}`,
  'crash-recovery-too-slow': () => 'terminated crash recovery because of startup timeout',
  // PostgreSQL is still starting
  'lock-lost-while-starting': () => 'stopped PostgreSQL while starting up because leader key was lost',
  'start-too-slow': () => 'stopped PostgreSQL because of startup timeout',
  'start-too-slow-alone': () => 'primary start has timed out, but continuing to wait because failover is not possible',
  'still-starting': (seconds: number) => `PostgreSQL is still starting up, ${seconds} seconds until timeout`,
  // after a recovery attempt
  'lock-removed-start-failed': () => 'removed leader key after trying and failing to start postgres',
  'promotion-waits-for-room': () => 'the promotion has failed and the disk is full, waiting before the next attempt',
  'start-failed': () => 'failed to start postgres',
  // data directory
  'lock-released-directory-empty': () => 'released leader key voluntarily as data dir empty and currently leader',
  'lock-released-directory-inaccessible': () =>
    'released leader key voluntarily as data dir not accessible and currently leader',
  'directory-inaccessible': (reason: string) => `data directory is not accessible: ${reason}`,
  'paused-directory-empty': () => 'running with empty data directory',
  'site-closed': (reason: string) => `not starting PostgreSQL: ${reason}`,
  'stop-failed': () => 'PostgreSQL must not run on this data directory, and could not be stopped',
  // system identifier
  'system-id-invalid': () =>
    'data dir for the cluster is not empty, but system ID is invalid; consider doing reinitialize',
  'lock-released-system-id': () => 'released leader key voluntarily due to the system ID mismatch',
  'system-id-mismatch': () => 'system ID mismatch',
  'join-aborted': () => 'No initialize key in DCS and PostgreSQL is running as replica, aborting start',
  // PostgreSQL is not running
  'paused-lock-removed-not-running': () => 'removed leader lock because postgres is not running',
  suspended: (who: string) => `PostgreSQL stays suspended, and waits for ${who}`,
  'killed-processes-remain': () => 'waiting for killed PostgreSQL processes to exit',
  'paused-not-running': () => 'postgres is not running',
  'copying-slots': (slots: readonly string[]) => `Copying logical slots ${printNames(slots)} from the primary`,
  // errors
  unexpected: () => 'Unexpected exception raised, please report it as a BUG',
  // bootstrap
  bootstrap: () => 'trying to bootstrap a new cluster',
  'bootstrap-standby-leader': () => 'trying to bootstrap a new standby leader',
  'initialize-lost': () => 'failed to acquire initialize lock',
  clone: (from: string) => `trying to bootstrap ${from}`,
  'wait-for-leader': () => 'waiting for leader to bootstrap',
  'wait-for-standby-leader': () => 'waiting for standby_leader to bootstrap',
  'bootstrap-recovering': () => 'waiting for end of recovery after bootstrap',
  'post-bootstrap': () => 'running post_bootstrap',
  initialized: () => 'initialized a new cluster',
  'bootstrap-failed': () => 'Failed to bootstrap cluster',
  // recover
  'crashed-fail-over': () => 'stopped PostgreSQL to fail over after a crash',
  'start-in-place': () => 'starting primary after failure',
  'single-user-recovery': () => 'doing crash recovery in a single user mode',
  rewind: (from: string) => `running pg_rewind from ${from}`,
  'reinitialize-diverged': () => 'reinitializing due to diverged timelines',
  rebuild: () => 'reinitializing due to missing WAL',
  'start-readonly-with-lock': () => 'starting as readonly because i had the session lock',
  'start-standby-leader-with-lock': () => 'starting as a standby leader because i had the session lock',
  'follow-remote-unhealthy': () => 'trying to follow a remote member because standby cluster is unhealthy',
  'start-secondary': () => 'starting as a secondary',
  // race
  'race-backoff': (name: string, seconds: number) =>
    `My (${name}) wal position moved since last heart beat loop, ${seconds} seconds until leader race`,
  'acquired-lock': () => 'acquired session lock as a leader',
  'promote-by-acquiring': () => 'promoted self to leader by acquiring session lock',
  'standby-leader-by-acquiring': () => 'promoted self to a standby leader by acquiring session lock',
  'demoted-race-lost': () => 'demoted self after trying and failing to obtain lock',
  'follow-race-lost': () => 'following new leader after trying and failing to obtain lock',
  'demote-not-allowed': () => 'demoting self because I am not allowed to become primary',
  'follow-not-allowed': () => 'following a different leader because I am not allowed to promote',
  'demote-not-healthiest': () => 'demoting self because i am not the healthiest node',
  'follow-not-healthiest': () => 'following a different leader because i am not the healthiest node',
  // locked
  'waiting-to-become-primary': () => 'waiting to become primary after promote...',
  'paused-lock-removed-not-primary': () => 'removed leader lock because postgres is not running as primary',
  'paused-keep-primary-without-renewal': () => 'continue to run as primary after failing to update leader lock in DCS',
  'demoted-renewal-refused': () => 'demoted self because failed to update leader lock in DCS',
  'not-promoting-renewal-refused': () => 'not promoting because failed to update leader lock in DCS',
  'leader-with-lock': (name: string) => `no action. I am (${name}), the leader with the lock`,
  'standby-leader-with-lock': (name: string) => `no action. I am (${name}), the standby leader with the lock`,
  'promote-with-lock': () => 'promoted self to leader because I had the session lock',
  'standby-leader-had-lock': () => 'promoted self to a standby leader because i had the session lock',
  'following-leader': (name: string, leader: string) =>
    `no action. I am (${name}), a secondary, and following a leader (${leader})`,
  'following-standby-leader': (name: string, leader: string) =>
    `no action. I am (${name}), a secondary, and following a standby leader (${leader})`,
  'demote-no-lock': () => 'demoting self because I do not have the lock and I was a leader',
  'not-primary-in-standby-cluster': () => 'cannot be a real primary in a standby cluster',
  'not-primary-following-remote': () => 'cannot be a real primary in standby cluster',
  'demote-fence': () => 'Demoting self because watchdog could not be activated',
  'not-promoting-fence': () => 'Not promoting self because watchdog could not be activated',
  'pre-promote-failed': () => 'Promotion cancelled because the pre-promote script failed',
  'promotion-postponed-sync': () =>
    'Postponing promotion because synchronous replication state was updated by somebody else',
  'promotion-postponed-standbys': (reason: string) => `Postponing promotion: ${reason}`,
  'promotion-postponed-votes': (reason: string) => `Postponing promotion: ${reason}`,
  'lock-released-votes': (reason: string) => `released the leader key before the promotion: ${reason}`,
  'promotion-postponed-timeline': (reason: string) => `Postponing promotion because ${reason}`,
  'lock-passed-on': (reason: string) => `released the leader key for a member with the same WAL, because ${reason}`,
  'stuck-promotion-handed-over': () =>
    'stopped PostgreSQL because its promotion is stuck and another member has the same WAL',
  'lock-released-promotion': () => 'released leader key voluntarily as PostgreSQL ended while it was promoted',
  'lock-released-swap': (reason: string) => `released the leader key: ${reason}`,
  'lock-released-found': (reason: string) => `released the leader key, which was not of our taking: ${reason}`,
  'stopped-stalled-primary': () => 'stopped PostgreSQL because it made no progress as the primary',
  'waiting-for-disk': () => 'waiting for the disk of the data directory',
  'stopped-idle-primary': () => 'stopped PostgreSQL because it holds the lock and serves no clients',
  'paused-primary-without-lock': () => 'continue to run as primary without lock',
  'no-action': (name: string) => `no action. I am (${name})`,
  'old-standby-leader': () => 'continue following the old known standby leader',
  // requests
  'demoting-for-request': (action: string) => `${action}: demoting myself`,
  'restart-initiated': () => 'restart initiated',
  // DCS outage
  'failsafe-primary': () =>
    'continue to run as a leader because failsafe mode is enabled and all members are accessible',
  'demoted-store-inaccessible': () => 'demoted self because DCS is not accessible and I was a leader',
  'store-inaccessible': () => 'DCS is not accessible',
} as const

export type RuleId = keyof typeof TEXTS
export const RULES = Object.keys(TEXTS) as readonly RuleId[]

/** How a cycle ended: which rule decided, and the line that says so. */
export interface CycleResult {
  readonly rule: RuleId
  readonly text: string
  /** The agent has to run its shutdown procedure, and exit with this code. */
  readonly exit?: number
}

/** Builds a cycle's result. `facts` are the values that the rule's text shows, such as a member's name. */
export function result<R extends RuleId>(rule: R, ...facts: Parameters<(typeof TEXTS)[R]>): CycleResult {
  const text = TEXTS[rule] as (...facts: readonly unknown[]) => string
  return { rule, text: text(...facts) }
}

/** Ends the agent after this cycle. */
export function fatal<R extends RuleId>(rule: R, ...facts: Parameters<(typeof TEXTS)[R]>): CycleResult {
  return { ...result(rule, ...facts), exit: 1 }
}

/** Whether the line only says that nothing has happened. The log may thin out such lines. */
export function isNoActionRule(rule: RuleId): boolean {
  return [
    'leader-with-lock',
    'standby-leader-with-lock',
    'following-leader',
    'following-standby-leader',
    'no-action',
  ].includes(rule)
}
