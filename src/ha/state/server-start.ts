import type { Instant } from '../../cluster/time.ts'
import type { WalOnDisk } from '../../ports/control.ts'

/**
 * Whether a single-user crash recovery has run since the last successful start. `declined`: the agent has checked the WAL and decided against such
 * a recovery. It checks the WAL again if the start as a standby fails.
 */
export type CrashRecovery = 'untried' | 'tried' | 'declined'

/** The last start of PostgreSQL that this agent ordered, and what came of it. Written only by recovery/start.ts. */
export interface ServerStart {
  /** The start that was ordered, until a cycle has seen its result. Only a requested restart has a time limit of its own (`grantedMs`). */
  readonly order: { readonly grantedMs: number | null } | null
  /** The server could not be started with its data as they are, perhaps because a rewind was interrupted. */
  readonly failed: boolean
  /** A standby that could not start is not started again before this time. */
  readonly againAt: Instant
  readonly crashRecovery: CrashRecovery
  /** Where the WAL of a server that is about to start ends; `null`: no start is due, or the end is unknown. */
  readonly walOnDisk: WalOnDisk | 'unread' | null
}
