import type { Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Key } from '../sync/plan.ts'
import type { SenderNameState } from '../sync/sender-identity.ts'
import type { ReplicationProgress } from '../sync/standby-progress.ts'

/** What this member keeps of synchronous replication from cycle to cycle. Written only by sync/memory.ts. */
export interface SyncMemory {
  /** The `synchronous_standby_names` that the server showed last, followed by its `syncDoubt` if it had one. */
  readonly shownNames: string | null
  /** Where the WAL was when `synchronous_standby_names` last changed: every commit after that waits for the standbys of the new value. */
  readonly shownSinceLsn: Lsn | null
  /** The `synchronous_standby_names` that this agent last wrote. A reload is outstanding while the server shows another. */
  readonly requestedNames: string | null
  /**
   * Since when this primary has shown the placeholder (a name that no standby has, so that every commit waits) although the agent has requested other
   * names.
   */
  readonly reloadIgnoredSince: Instant | null
  /** The voters and the quorum of the `sync` key that this primary last accepted or tried to write. */
  readonly key: Key | null
  /** A write of the `sync` key had an unknown outcome, and can still arrive until the DCS has answered a later one. */
  readonly mayWriteStillArrive: boolean
  /** The log has said that there are too few standbys for strict mode. */
  readonly strictWarned: boolean
  /** The agent shuts down, and will stop a running standby. */
  readonly isAgentStopping: boolean
  /** The last sample of the standbys' positions, and which of them have stalled. */
  readonly progress: ReplicationProgress | null
  /** The WAL senders that use each member's name, by that name in lower case. */
  readonly sendersByName: ReadonlyMap<string, SenderNameState>
  /** When this member last began a promotion, or saw it unfinished. */
  readonly promotingAt: Instant | null
  /** The wait of this leader, which is not promoted yet, for its standbys to receive its WAL. */
  readonly catchUp: CatchUp | null
  /** Since when this new or restarted primary has been waiting for its first standby to connect. */
  readonly awaitingStandbysSince: Instant | null
  /**
   * The primary that this member has replaced, unless it had shut down cleanly. It is set only while the new primary waits for its first
   * standby.
   */
  readonly crashedLeader: string | null
  /** Since when there has been no proof that commits wait for standbys, although they should do so now or after a promotion. */
  readonly unenforcedSince: Instant | null
  /** The members that could have been this member's standbys after a change of leader, and when their keys last showed that. */
  readonly otherStandbys: { readonly names: readonly string[]; readonly seenAt: Instant } | null
}

/** A leader's wait for its standbys, before its promotion. */
export interface CatchUp {
  readonly since: Instant
  /** When a standby last appeared or received WAL. */
  readonly movedAt: Instant
  /** How far each standby has received this leader's WAL, by its name. */
  readonly reached: Readonly<Record<string, Lsn>>
}
