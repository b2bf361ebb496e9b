/*
 * A standby gets a logical slot by copying the slot's file from the primary, which restarts PostgreSQL. These checks avoid restarts for a copy that
 * could not work, such as one whose WAL the standby lacks.
 */
import { elapsedMs, type Instant } from '../../cluster/time.ts'
import { type Lsn, printLsn } from '../../cluster/wal/lsn.ts'
import { SEGMENT_NAME, segmentStart } from '../../cluster/wal/wal-segment.ts'

/** The facts about a logical slot on the primary that decide whether a standby can copy it. */
export interface PrimarySlotState {
  readonly restartLsn: Lsn | null
  readonly confirmedFlushLsn: Lsn | null
  /** PostgreSQL has invalidated the slot. */
  readonly isLost: boolean
}

/** The most WAL that is fetched for a slot copy. Fetching more would make the member unavailable for a failover for too long. */
export const MAX_FETCHED_WAL_BYTES = 2 ** 30

/** A range of LSNs. `to` is the start of a WAL segment. */
export interface WalRange {
  readonly from: number
  readonly to: number
}

/** Where the WAL in these files of pg_wal begins; `null`: there is none. */
export function oldestWal(files: readonly string[], segmentBytes: number): number | null {
  const starts = files.filter((name) => SEGMENT_NAME.test(name)).map((name) => segmentStart(name, segmentBytes))
  return starts.length === 0 ? null : starts.reduce((a, b) => Math.min(a, b))
}

/** The segments, of any timeline, that hold some of this range. */
export function walFilesIn(files: readonly string[], { from, to }: WalRange, segmentBytes: number): readonly string[] {
  return files.filter(
    (name) =>
      SEGMENT_NAME.test(name) &&
      segmentStart(name, segmentBytes) + segmentBytes > from &&
      segmentStart(name, segmentBytes) < to,
  )
}

/**
 * Why this standby could not decode from a copy of the slot; `null`: it could. This is checked first, because making a copy restarts PostgreSQL. So a
 * standby that has dropped its copy and the WAL for it, because its disk was full, may get a new copy only when the slot's consumer has caught up.
 * @param original the slot on the primary, if that has it
 * @param oldest where this standby's WAL begins
 * @param fetchable how much WAL before `oldest` can still be fetched
 */
export function copyObstacle(
  original: PrimarySlotState | undefined,
  oldest: number | null,
  fetchable: number,
): string | null {
  if (!original) return 'the primary does not have it'
  if (original.isLost || original.restartLsn === null) return 'it is invalidated on the primary'
  if (oldest !== null && oldest - fetchable <= original.restartLsn) return null
  return `this member lacks the WAL from its restart_lsn ${printLsn(original.restartLsn)}; its consumer has to catch up`
}

const FIRST_PAUSE_MS = 10_000
const LONGEST_PAUSE_MS = 1_800_000

/** A backoff, so that slot copies that soon become unusable do not restart PostgreSQL again and again. */
export class SlotCopyBackoff {
  readonly #last = new Map<string, { readonly at: Instant; readonly pauseMs: number }>()

  isPaused(name: string, now: Instant): boolean {
    const last = this.#last.get(name)
    return last !== undefined && elapsedMs(last.at, now) < last.pauseMs
  }

  /** @param wasCostly the attempt fetched WAL or restarted the server; any other attempt does not lengthen the pause */
  recordAttempt(name: string, at: Instant, wasCostly: boolean): void {
    const before = this.#last.get(name)?.pauseMs
    const pauseMs = before ? Math.min((wasCostly ? 2 : 1) * before, LONGEST_PAUSE_MS) : FIRST_PAUSE_MS
    this.#last.set(name, { at, pauseMs })
  }

  /** A copy that is still ready at the end of its backoff has worked, so the backoff is reset. */
  recordReady(name: string, now: Instant): void {
    if (!this.isPaused(name, now)) this.#last.delete(name)
  }
}

/*
 * Whether a standby's copy of a logical slot would work after a promotion. The copy needs the catalog rows from its `catalog_xmin` on.
 *
 * Invariant: while the standby's physical slot on the primary retains those rows, the primary removes none of them. Before the physical slot did so,
 * only the original logical slot retained catalog rows, and VACUUM may have removed older ones. So the copy is ready once it has reached the
 * `catalog_xmin` that the original had when the physical slot was first seen to retain the copy's rows.
 */

/** Each is a `catalog_xmin`; `null`: the slot is missing, or has none. */
interface Horizons {
  readonly copy: string | null
  readonly original: string | null
  readonly physical: string | null
}

/** `goal` is the `catalog_xmin` that the copy has to reach; `null`: the physical slot does not retain the copy's catalog rows yet. */
export type Readiness = 'ready' | { readonly goal: string | null }

export function readinessOf({ copy, original, physical }: Horizons, earlierGoal: string | null): Readiness {
  if (copy === null || physical === null || precedes(copy, physical)) return { goal: null }
  const goal = earlierGoal ?? original
  return goal === null || precedes(copy, goal) ? { goal } : 'ready'
}

/** Transaction IDs wrap around at 2^32. */
function precedes(one: string, other: string): boolean {
  return ((Number(one) - Number(other)) | 0) < 0
}
