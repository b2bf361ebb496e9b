import type { WalBacklog } from '../cluster/wal/archiving.ts'
import type { Timeline } from '../cluster/wal/timeline.ts'

/**
 * What a standby needs its WAL archive for.
 * - `only source`: the standby gets all its WAL from the archive, or the agent does not manage the standby.
 * - `missing WAL`: no other member leads, and the standby lacks WAL that the last primary acknowledged, or the DCS does not tell.
 * - `beside a leader`: the standby can stream instead, unless the leader has removed the WAL.
 * - `nothing`: according to the DCS, the standby has every acknowledged commit.
 */
export type ArchiveNeed = 'only source' | 'missing WAL' | 'beside a leader' | 'nothing'

/**
 * Which timelines of the archive are the cluster's.
 * - `any`: another cluster creates the timelines, as in a standby cluster, or the DCS has no record of a primary.
 * - `unknown`: the DCS cannot be read now.
 */
export type ClusterTimelines =
  | 'any'
  | 'unknown'
  | {
      readonly current: Timeline
      /** `current` forked from this timeline. The numbers between the two were skipped. */
      readonly parent: Timeline
      /** The leader is a primary, and has published `current`. */
      readonly hasPrimary: boolean
    }

/** What the agent knows of its cluster at the moment of the call. */
export interface ArchiveFacts {
  readonly need: () => ArchiveNeed
  readonly timelines: () => ClusterTimelines
  /** The owner of the leader lock. */
  readonly leader: () => string | null
}

/** Keeps a `restore_command` that hangs or fails from blocking a standby. It also looks for newer timelines in the archive, as a promotion would. */
export interface ArchiveWatch {
  /** Works beside the cycle until the signal aborts. Never throws. */
  run(facts: ArchiveFacts, signal: AbortSignal): Promise<void>
  /** The agent has read the DCS, so the facts may have changed. */
  notice(): void
  /** Asks the archive now for the history file of a promotion that may follow. */
  expectSwitchover(timeline: Timeline): void
  /**
   * This standby is about to begin `timeline`. The promotion does without the archive as soon as that is known to lack both files.
   * @param lastSegment the segment in which its WAL ends; `null`: no later WAL was written
   */
  expectPromotion(timeline: Timeline, lastSegment: string | null): void
  /** The highest timeline beyond this standby's own that the archive was seen to have. */
  newestTimeline(): Timeline | null
  /** Begins to archive, from this standby's `pg_wal`, the segments that the last primary may have left unarchived. */
  inherit(backlog: WalBacklog): void
}
