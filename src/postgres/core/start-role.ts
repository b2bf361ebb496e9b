/*
 * The role of a server that the agent finds or starts, and when a start counts as failed.
 * `ServerStatus` decides which state may follow which.
 */
import type { Role } from '../../cluster/instance.ts'

export interface FoundServer {
  /** The role according to the data directory, or to the running server itself. */
  readonly role: Role
  readonly isAlive: boolean
  /** An earlier agent has asked this postmaster to promote. */
  readonly wasToldToPromote: boolean
}

/**
 * A stopped primary counts as demoted, because another member may have been promoted meanwhile.
 * A server that is being promoted is still in recovery, but must not be taken for a replica: it will soon accept writes.
 */
export function adoptedRole({ role, isAlive, wasToldToPromote }: FoundServer): Role {
  if (role === 'replica' && wasToldToPromote) return 'promoted'
  return role === 'primary' && !isAlive ? 'demoted' : role
}

/**
 * Chooses the role for a start whose caller gives none. The files decide, even if a promotion was pending, because a promotion request ends with
 * the postmaster that got it. Only a standby leader keeps the role that the agent remembers (`believed`), because its files look like a replica's.
 */
export function roleAtStart(ofFiles: Role, believed: Role): Role {
  return ofFiles === 'replica' && believed === 'standby_leader' ? believed : ofFiles
}

const PG_CTL_TIMEOUT_MS = 60_000

/** How long the caller of a start waits for the server to open. */
export function startLimitMs(requestedMs: number | null, pgCtlTimeoutMs: number | null): number {
  return requestedMs ?? (pgCtlTimeoutMs || PG_CTL_TIMEOUT_MS)
}

/**
 * The state of a server that accepts no connections at the time limit of its start. Recovery may take any time, so the start fails only if the
 * caller set the limit, or postmaster.pid has no status yet.
 */
export function overdueStart(requestedMs: number | null, hasStatus: boolean): 'starting' | 'failed' {
  return hasStatus && requestedMs === null ? 'starting' : 'failed'
}
