/**
 * A primary that gives up its role must stop quickly if it may be a second primary, and cleanly if a successor is to get all its WAL. This pure plan
 * says for each kind of demotion how the server stops, what becomes of the leader lock, and how the server starts again. A swap is a planned exchange
 * of roles between a primary cluster and its standby cluster.
 *
 * Invariant: the leader key is given away only when the server takes no more writes. That is after the stop, or during it once a
 * successor has the shutdown checkpoint. An immediate stop writes no such checkpoint, so it never releases early.
 */
import { isDemotedBySwap } from '../../cluster/keys/cluster-swap.ts'
import { type ClusterSettings, primaryStopLimitMs } from '../../cluster/settings/settings.ts'
import type { StopRequest } from '../../ports/postgres.ts'
import type { ShutdownPositions } from '../../ports/postgres-data.ts'
import { stopStallLimitMs } from './handover.ts'

/**
 * Why and how one member stops being the primary.
 * - `graceful`: on an operator's request. A fast shutdown, after which the lock is released.
 * - `offline`: the DCS cannot be reached. A fast shutdown, and the lock is left to expire.
 * - `immediate`: the server has failed, or cannot be fenced. An immediate shutdown, after which the lock is released.
 * - `immediate-nolock`: an immediate shutdown of a server whose lock is already lost or out of reach.
 */
export type DemotionMode = 'offline' | 'graceful' | 'immediate' | 'immediate-nolock'

export type DemotionFacts =
  | { readonly mode: DemotionMode; readonly settings: ClusterSettings }
  /** The whole cluster becomes a standby cluster. */
  | { readonly mode: 'demote-cluster'; readonly settings: ClusterSettings; readonly isArchiving: boolean }

export interface DemotionPlan {
  readonly mode: DemotionFacts['mode']
  /** `checkpoint`: run CHECKPOINT before the stop. `limitMs` limits the whole stop, and `stallLimitMs` the time without progress. */
  readonly stop: Pick<StopRequest, 'mode' | 'checkpoint' | 'limitMs' | 'stallLimitMs'>
  /**
   * Whether routers hold their clients during the stop, as in a switchover or a swap. Other demotions are urgent, or leave no primary to wait for.
   */
  readonly holdsClients: boolean
  /**
   * What happens once the shutdown checkpoint is written, while the postmaster may still be archiving. `publish for swap`: the checkpoint's position
   * is written to the DCS, so that the other cluster is promoted only once it has all WAL.
   */
  readonly atCheckpoint: 'release lock' | 'publish for swap' | 'nothing'
  /**
   * Which WAL position is written to the DCS as the leader's last one. `checkpoint`: the shutdown checkpoint. `previous`: the WAL switch record just
   * before it, if archiving has written one, and otherwise that checkpoint. `null`: none is read.
   */
  readonly lastPosition: keyof ShutdownPositions | null
  /** What happens to the lock after the stop, unless it was released at the checkpoint. `leave`: it is lost or out of reach already. */
  readonly lock: 'release' | 'keep' | 'leave'
  /**
   * Whether the demotion runs beside the cycles. It then takes their mutex before it touches the leader key, so that no cycle overlaps that write.
   */
  readonly isLongAction: boolean
  /**
   * How the server starts again. `after divergence check`: only after its WAL was compared with the new leader's. `unless past the fork`: at once,
   * unless its WAL goes on after the end of its timeline in the `history` key. `without upstream`: it follows no server, and the DCS is not read to
   * find one.
   */
  readonly restart: 'after divergence check' | 'unless past the fork' | 'without upstream'
}

export function demotionPlan(facts: DemotionFacts): DemotionPlan {
  const { mode, settings } = facts
  const limits = { limitMs: primaryStopLimitMs(settings), stallLimitMs: stopStallLimitMs(settings) }
  if (facts.mode === 'demote-cluster')
    return clusterPlan(facts.isArchiving, isDemotedBySwap(settings), limits.stallLimitMs)
  if (mode === 'graceful') {
    return {
      mode,
      stop: { mode: 'fast', checkpoint: true, ...limits },
      holdsClients: true,
      atCheckpoint: 'release lock',
      lastPosition: 'previous',
      lock: 'release',
      isLongAction: true,
      restart: 'after divergence check',
    }
  }
  return {
    mode,
    stop: { mode: mode === 'offline' ? 'fast' : 'immediate', checkpoint: false, ...limits },
    holdsClients: false,
    atCheckpoint: 'nothing',
    lastPosition: null,
    lock: mode === 'immediate' ? 'release' : 'leave',
    isLongAction: false,
    restart: mode === 'offline' ? 'without upstream' : 'unless past the fork',
  }
}

/** The plan for the primary of a cluster that becomes a standby cluster, with or without a swap. */
function clusterPlan(isArchiving: boolean, isSwap: boolean, stallLimitMs: number | null): DemotionPlan {
  // A standby cluster needs a leader too, and any member with all WAL may take the lock while this server restarts. A server that archives keeps the
  // lock, because the segment with its shutdown checkpoint is archived only after the stop.
  const withoutSwap = isArchiving ? 'nothing' : 'release lock'
  return {
    mode: 'demote-cluster',
    // A cluster that follows through the archive alone needs all WAL archived, so the stop has no time limit.
    stop: { mode: 'fast', checkpoint: isSwap, limitMs: null, stallLimitMs },
    holdsClients: isSwap,
    // In a swap the lock stays with this member, the only one that certainly has all WAL, in case the swap is rolled back.
    atCheckpoint: isSwap ? 'publish for swap' : withoutSwap,
    lastPosition: 'checkpoint',
    lock: 'keep',
    isLongAction: true,
    restart: 'after divergence check',
  }
}
