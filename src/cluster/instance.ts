/**
 * The role of this member's PostgreSQL (spec postgres.md 1.2). `promoted` means that a promotion was requested, but the agent has not yet
 * seen recovery end.
 */
export const ROLES = ['uninitialized', 'replica', 'primary', 'promoted', 'demoted', 'standby_leader'] as const
export type Role = (typeof ROLES)[number]

/** `/metrics` shows a state as its index in this list, so the order must never change (spec rest-api.md 8.1). */
export const INSTANCE_STATES = [
  'initializing new cluster',
  'initdb failed',
  'running custom bootstrap script',
  'custom bootstrap failed',
  'creating replica',
  'running',
  'starting',
  'starting after custom bootstrap',
  'start failed',
  'restarting',
  'restart failed',
  'stopping',
  'stopped',
  'stop failed',
  'crashed',
] as const
export type InstanceState = (typeof INSTANCE_STATES)[number]

export function isStarting(state: InstanceState): boolean {
  return state === 'starting' || state === 'starting after custom bootstrap'
}

/** Parses the role that another member publishes. Patroni before 4.0 says `master`. An unknown word gives `null`, and decides nothing. */
export function parseRole(value: unknown): Role | null {
  if (value === 'master') return 'primary'
  return (ROLES as readonly unknown[]).includes(value) ? (value as Role) : null
}

/** Returns the name that role-specific configuration and callbacks use for this role. */
export function roleClass(role: Role): 'primary' | 'replica' | 'standby_leader' | null {
  switch (role) {
    case 'primary':
    case 'promoted':
      return 'primary'
    case 'replica':
    case 'demoted':
      return 'replica'
    case 'standby_leader':
      return 'standby_leader'
    case 'uninitialized':
      return null
  }
}
