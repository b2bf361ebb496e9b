/** Plans how a server gets new recovery settings, so that it follows a new upstream or none. */
import type { Role } from '../../cluster/instance.ts'
import type { CallbackName, FollowRequest } from '../../ports/postgres.ts'

export interface TurnFacts {
  readonly isAlive: boolean
  readonly role: Role
  /** Whether this agent has already fired a callback, and so has told the DBA's scripts the server's role. */
  readonly isRoleKnown: boolean
}

export interface FollowMethod {
  readonly means: 'start' | 'restart' | 'reload'
  readonly callback: CallbackName
}

const SETTLED_ROLES: readonly Role[] = ['primary', 'demoted', 'standby_leader', 'replica']

/**
 * Decides whether a start, a restart or a reload applies new recovery settings, and which callback fires. Only one fires, because a second callback
 * would kill the script of the first.
 */
export function planFollowMethod(server: TurnFacts, wanted: Pick<FollowRequest, 'role' | 'reload'>): FollowMethod {
  const whileRunning = wanted.reload ? 'reload' : 'restart'
  const means = server.isAlive ? whileRunning : 'start'
  const isNewRole = server.isRoleKnown && SETTLED_ROLES.includes(server.role) && server.role !== wanted.role
  return { means, callback: isNewRole ? 'on_role_change' : `on_${means}` }
}
