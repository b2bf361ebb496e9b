import type { Instant } from '../../cluster/time.ts'
import type { Timeline } from '../../cluster/wal/timeline.ts'
import type { Divergence } from '../state/divergence.ts'
import { awaitsRepair } from './comparison-plan.ts'
import { staysOut } from './data-verdict.ts'

/** A member whose WAL is not all in the history of its leader, and what could be done about it. */
export interface RepairFacts {
  readonly divergence: Divergence
  readonly now: Instant
  /** Of this member's cluster: its leader follows a primary on another site. */
  readonly isStandbyCluster: boolean
  readonly holdsLock: boolean
  /** As the leader has published it. */
  readonly leaderTimeline: Timeline | null
  /** The server cannot be started with its data as they are. */
  readonly startFailed: boolean
  /** Valid WAL follows a missing or damaged part. */
  readonly hasWalGap: boolean
}

/** The means that there are. */
export interface RepairMeans {
  /** Why pg_rewind cannot be used; `null`: it can. */
  readonly rewindObstacle: string | null
  /** pg_rewind would refuse the data: the server was killed while it replayed, and no crash recovery has been tried since. */
  readonly needsCrashRecovery: boolean
  /** `remove_data_directory_on_diverged_timelines` */
  readonly removesDivergedData: boolean
}

export type Repair =
  | { readonly kind: 'crash recovery' | 'pg_rewind' | 'new copy' }
  | { readonly kind: 'none'; readonly because: string }

/** Whether the data are to be repaired now. */
export function isRepairDue(facts: RepairFacts): boolean {
  const { divergence, now } = facts
  return awaitsRepair(divergence) && !standbyLeaderGoesFirst(facts) && now >= divergence.retryAt
}

/** How the data are taken back into the history of the leader: the mildest means that works. */
export function planRepair({ divergence, isStandbyCluster, hasWalGap }: RepairFacts, means: RepairMeans): Repair {
  const { rewindObstacle, needsCrashRecovery, removesDivergedData } = means
  const verdict = divergence.judged?.verdict
  if (verdict === 'other-system') return { kind: 'none', because: 'the leader is another database system' }
  // pg_rewind would undo only the changes before the gap, and delete the WAL after it together with the note of the doubt.
  if (rewindObstacle === null && !hasWalGap && !divergence.finding?.numberUsedTwice)
    return { kind: needsCrashRecovery ? 'crash recovery' : 'pg_rewind' }
  if (hasWalGap || staysOut(verdict)) return { kind: 'none', because: 'pg_waldump cannot read all of its WAL' }
  // Old leader A and new leader B both call their history timeline 5: pg_rewind compares numbers, and would see nothing to do on A.
  // An operator who lets pg_rewind throw away what B never had wants the same of a copy.
  if ((removesDivergedData || rewindObstacle === null) && !isStandbyCluster) return { kind: 'new copy' }
  return { kind: 'none', because: rewindObstacle ?? 'a standby cluster makes no new copy by itself' }
}

/**
 * A rewind that breaks off leaves nothing of use. The members of a standby cluster all rewind from the same site: should that
 * be lost meanwhile, only one copy may be lost with it. So the others wait until their leader has the site's timeline;
 * before that they could not stream from it anyway. Data that are of no use as they are have nothing to wait for.
 */
function standbyLeaderGoesFirst(facts: RepairFacts): boolean {
  const { divergence, isStandbyCluster, holdsLock, startFailed, leaderTimeline } = facts
  if (!isStandbyCluster || holdsLock || !divergence.finding || startFailed) return false
  return leaderTimeline === null || leaderTimeline < divergence.finding.timeline
}
