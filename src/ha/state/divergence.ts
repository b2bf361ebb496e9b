import type { Instant } from '../../cluster/time.ts'
import type { Lsn } from '../../cluster/wal/lsn.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { Loss } from '../recovery/compare-histories.ts'
import type { DataVerdict } from '../recovery/data-verdict.ts'

/**
 * What this member knows of its own history beside that of its leader. Written only by recovery/divergence.ts.
 *
 * Example: old leader A wrote up to 0/6000 on timeline 1, and candidate B was promoted at 0/5000. A comes back: `check`. It asks
 * B: `needed`, with a loss of 0x1000 bytes. pg_rewind takes A back to 0/5000: `done`. A streams from B: `idle`.
 */
export interface Divergence {
  /** `checkpointed`: a primary whose first checkpoint after its promotion is done. `check`: ask when the leader can be asked. */
  readonly state: 'idle' | 'checkpointed' | 'check' | 'needed' | 'not-needed' | 'done' | 'failed'
  /** The leader whose history was compared, its timeline then, and where it left the local timeline. */
  readonly source: { readonly name: string; readonly timeline: Timeline; readonly fork?: Lsn | null } | null
  /** The histories differ though their timelines have one number. */
  readonly numberUsedTwice: boolean
  /** What the comparison found that the leader never had. */
  readonly loss: Loss | null
  /** Whether the local data may be given up, by the last comparison with that leader. */
  readonly judged: { readonly leader: string; readonly verdict: DataVerdict; readonly at: Instant } | null
  /** Why the histories could not be compared or repaired at the last attempt; `null`: nothing is known to stand in the way. */
  readonly obstacle: string | null
  /** Failed attempts to repair, one after the other. */
  readonly failures: number
  /** The last rewind failed, and no setting allowed a new copy in its place. */
  readonly awaitsRemoval: boolean
  /** No further attempt before that moment. */
  readonly retryAt: Instant
  /** When the timeline of a starting standby was last compared with the leader's. */
  readonly startCheckedAt: Instant
  /** Background checkpoint after a promotion. */
  readonly checkpoint: 'none' | 'running' | 'done' | 'failed'
}
