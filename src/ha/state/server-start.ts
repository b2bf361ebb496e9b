import type { Instant } from '../../cluster/time.ts'
import type { WalOnDisk } from '../../ports/control.ts'

/**
 * Single-user crash recovery since the last good start. `declined`: the check of the WAL forbade it. That check is repeated if the start
 * as a standby fails.
 */
export type CrashRecovery = 'untried' | 'tried' | 'declined'

/** The last start of PostgreSQL that this agent ordered, and what came of it. Written only by recovery/start.ts. */
export interface ServerStart {
  /** An order stays open until a cycle has seen its result. Only a requested restart is granted a time limit of its own. */
  readonly order: { readonly grantedMs: number | null } | null
  /** The server could not be started with its data as they are: a rewind may have broken off in them. */
  readonly failed: boolean
  /** A standby that could not start is not started again before that moment. */
  readonly againAt: Instant
  readonly crashRecovery: CrashRecovery
  /** How far the WAL of a server goes that is about to be started; `null`: none is, or nobody knows. */
  readonly walOnDisk: WalOnDisk | 'unread' | null
}
