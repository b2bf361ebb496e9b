import type { WalBacklog } from '../cluster/wal/archiving.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'

/**
 * What a standby needs its WAL archive for.
 * - `only source`: it lives on the archive, or the agent leaves it alone.
 * - `missing WAL`: no other member leads, and it lacks WAL that the last primary acknowledged, or the DCS does not tell.
 * - `beside a leader`: it can stream instead, unless the leader has removed the WAL.
 * - `nothing`: by the DCS, it has every acknowledged commit.
 */
export type ArchiveNeed = 'only source' | 'missing WAL' | 'beside a leader' | 'nothing'

/**
 * Which timelines of the archive are the cluster's.
 * - `any`: they are made elsewhere (a standby cluster), or the DCS has no record of a primary.
 * - `unknown`: the DCS cannot be read now.
 */
export type ClusterTimelines =
  | 'any'
  | 'unknown'
  | {
      readonly current: Timeline
      /** From which `current` branched off. The numbers between them were passed over. */
      readonly parent: Timeline
      /** The leader is a primary, and has published `current`. */
      readonly hasPrimary: boolean
    }

/** What the agent knows of its cluster at the moment of the call. */
export interface ArchiveFacts {
  readonly need: () => ArchiveNeed
  readonly timelines: () => ClusterTimelines
}

/** Keeps a `restore_command` that hangs or fails from holding up a standby, and knows what a promotion would have asked it. */
export interface ArchiveWatch {
  /** Works beside the cycle until the signal aborts. Never throws. */
  run(facts: ArchiveFacts, signal: AbortSignal): Promise<void>
  /** The highest timeline beyond this standby's own that the archive was seen to have. */
  newestTimeline(): Timeline | null
  /** Begins to archive what the last primary may not have, from this standby's `pg_wal`. */
  inherit(backlog: WalBacklog): void
}
