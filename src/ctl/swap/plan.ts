/**
 * Plans `swap-clusters`, which exchanges the roles of a primary cluster (the source) and its standby cluster (the target) without losing a commit.
 * The two may share no DCS, so each (a `Side`) keeps a record of the swap in its own dynamic configuration. The command reads both, takes the one
 * step that `nextStep` returns, and repeats, so it can be resumed at any point. The phases in the records are:
 * 1. Both are `prepared`.
 * 2. The source is `demoted`, and publishes its shutdown checkpoint.
 * 3. The target is `promoted` once it has that checkpoint.
 *
 * Invariant: at most one of them takes writes. One compare-and-set makes the target either `promoted` or `aborted`, and only after `aborted` is the
 * source promoted again.
 */

import { type ClusterSwap, withClusterSwap } from '../../cluster/keys/cluster-swap.ts'
import type { JsonObject } from '../../cluster/text/json.ts'
import { type Lsn, printLsn } from '../../cluster/wal/lsn.ts'
import {
  describeSwapServer,
  missingCheckpoint,
  rollbackLoss,
  swapBlockers,
  whySwapIsNotReady,
  whyTargetLags,
} from './checks.ts'
import {
  type Address,
  addressOfMembers,
  demotedSource,
  finishedSource,
  preparedSource,
  preparedTarget,
  promotedTarget,
  restoredSource,
  restoredTarget,
  withoutSwap,
} from './documents.ts'
import type { Side, Sides } from './facts.ts'

/**
 * What one run of the command remembers between its steps. This state keeps concurrent runs from undoing each other's steps forever. The safety of a
 * swap does not depend on it, but only on what the two DCSs hold.
 */
export interface Run {
  /** The ID of the swap, if this run begins one. */
  readonly newId: string
  /** The address that the source will replicate from. If it is `null`, the members of the target are used. */
  readonly address: Address | null
  /** True until the run sees a swap that promotes the wanted cluster. It keeps the run from beginning a second swap after a rollback. */
  readonly mayBegin: boolean
  /** The ID of the swap that this run rolls back, because that swap goes in the opposite direction or has timed out. */
  readonly abortsId: string | null
  /** The versions of both configurations at the last read, or `null` before the first. */
  readonly versions: string | null
  /**
   * The WAL position that the standby cluster has to reach: the target before the source is demoted, and the source after the target is promoted. It
   * is the primary's position when the run first read it after `versions` last changed.
   */
  readonly mark: Lsn | null
}

export function newRun(newId: string, address: Address | null): Run {
  return { newId, address, mayBegin: true, abortsId: null, versions: null, mark: null }
}

/** Updates the run's state after each read of both clusters. `wanted` is the cluster that the user wants as the primary. */
export function runAfterRead(run: Run, { wanted, other }: Sides): Run {
  const versions = `${wanted.view.config?.version} ${other.view.config?.version}`
  const [position = null] = [wanted, other].flatMap(({ leader }) => (leader.kind === 'primary' ? [leader.lsn] : []))
  const wantedRecord = wanted.settings.clusterSwap
  const otherRecord = other.settings.clusterSwap
  return {
    ...run,
    mayBegin: run.mayBegin && !(wantedRecord?.role === 'target' && wantedRecord.phase !== 'aborted'),
    // A swap in the opposite direction is rolled back only if it was there at the first read. A later one belongs to another run.
    abortsId: run.versions === null && otherRecord?.role === 'target' ? otherRecord.id : run.abortsId,
    versions,
    mark: (versions === run.versions ? run.mark : null) ?? position,
  }
}

export type Step =
  /** A compare-and-set against the configuration that was read. */
  | { readonly kind: 'write'; readonly side: Side; readonly document: JsonObject; readonly text: string }
  | Wait
  | { readonly kind: 'refuse'; readonly reasons: readonly string[] }
  | { readonly kind: 'rolled back' }
  | { readonly kind: 'done' }

export interface Wait {
  readonly kind: 'wait'
  readonly reason: string
  /**
   * Which time limit applies: `--max-lag` while the target catches up (`lag`), `--timeout` for slow work such as a shutdown or a promotion (`step`),
   * and a short fixed limit for what should follow at once (`answer`).
   */
  readonly limit: 'lag' | 'answer' | 'step'
  /** The swap to roll back on a timeout. If this is `null`, the command fails and leaves things as they are. */
  readonly abortsId: string | null
}

/**
 * Returns the next step that makes `wanted` the primary cluster, from any state. A rollback is a run in which `wanted` is the old primary cluster.
 */
export function nextStep(sides: Sides, run: Run): Step {
  const { wanted, other } = sides
  const [target, source] = wanted.settings.clusterSwap?.role === 'target' ? [wanted, other] : [other, wanted]
  const swap = target.settings.clusterSwap
  const swapsWithThird = [[wanted, other] as const, [other, wanted] as const].find(
    ([one, peer]) => one.settings.clusterSwap && one.settings.clusterSwap.peer !== peer.scope,
  )?.[0]
  if (swapsWithThird)
    return refuse(
      `${swapsWithThird.name} has an unfinished swap with cluster ${swapsWithThird.settings.clusterSwap?.peer}`,
    )
  if (!isStandby(wanted) && !isStandby(other))
    return refuse(
      `neither ${wanted.name} nor ${other.name} is a standby cluster; if both hold the same data, that is split-brain: demote one with demote-cluster`,
    )
  if (swap?.role !== 'target') return beginOrEnd(sides, run)
  const recordInSource = source.settings.clusterSwap
  const pair = {
    source,
    target,
    swap,
    own: recordInSource?.role === 'source' && recordInSource.id === swap.id ? recordInSource : null,
  }
  // The target has been promoted, so only the cleanup is left.
  if (!isStandby(target)) return finish(pair, run)
  if (swap.phase === 'aborted') return rollBack(pair)
  if (swap.phase !== 'prepared')
    return refuse(
      `${target.name} was demoted by hand during the swap; remove cluster_swap from both clusters with edit-config`,
    )
  // The source's record and its role contradict each other or belong to another swap, as after a change by hand.
  const isInconsistent = pair.own
    ? (pair.own.phase === 'demoted') !== isStandby(source)
    : recordInSource !== null || isStandby(source)
  if (isInconsistent || run.abortsId === swap.id)
    return write(
      target,
      withClusterSwap(target.document, { ...swap, phase: 'aborted' }),
      `Roll back: bar ${target.name} from promotion`,
    )
  if (target !== wanted) return refuse(`another run has begun a swap to ${target.name}`)
  return advance(pair, run)
}

interface Pair {
  readonly source: Side
  readonly target: Side
  /** The target's record of the swap. */
  readonly swap: ClusterSwap
  /** The source's record of the same swap, or `null` before it is written and after it is removed. */
  readonly own: ClusterSwap | null
}

/** The step while neither cluster is the target of a swap: clean up after an earlier one, report the outcome, or begin. */
function beginOrEnd({ wanted, other }: Sides, run: Run): Step {
  const withStaleRecord = [wanted, other].find(({ settings }) => settings.clusterSwap)
  if (isStandby(wanted) && isStandby(other))
    // Neither cluster is promoted here: a demoted source is promoted again only after its target has recorded that the swap is aborted.
    return refuse(`both ${wanted.name} and ${other.name} are standby clusters, and no swap between them is in progress`)
  if (withStaleRecord)
    return write(
      withStaleRecord,
      withoutSwap(withStaleRecord),
      `Remove what an earlier swap left in ${withStaleRecord.name}`,
    )
  if (!isStandby(wanted))
    // The wanted cluster is the primary already. A standby cluster has the system identifier of its primary.
    return wanted.view.initialize === other.view.initialize
      ? (awaitPrimary(wanted) ?? { kind: 'done' })
      : refuse(`${other.name} is no copy of ${wanted.name}`)
  if (!run.mayBegin) return { kind: 'rolled back' }
  const reasons = swapBlockers(other, wanted)
  if (reasons.length > 0) return { kind: 'refuse', reasons }
  const behind = whyTargetLags(wanted, run.mark)
  return behind
    ? wait(behind, 'lag')
    : write(wanted, preparedTarget(wanted, other, run.newId), `Prepare ${wanted.name}`)
}

/** The next step of a swap that goes ahead: prepare the source, demote it, wait for its checkpoint, promote the target. */
function advance({ source, target, swap, own }: Pair, run: Run): Step {
  const { id } = swap
  if (!own) return write(source, preparedSource(source, target, id), `Prepare ${source.name}`)
  if (own.phase !== 'demoted') {
    const address = run.address ?? addressOfMembers(target)
    const obstacle = swapBlockers(source, target)[0] ?? whySwapIsNotReady(source, target, id)
    if (obstacle !== null || !address)
      return wait(obstacle ?? `no member of ${target.name} has an address`, 'answer', id)
    const behind = whyTargetLags(target, run.mark)
    return behind
      ? wait(behind, 'lag', id)
      : write(source, demotedSource(source, own, address), `Demote ${source.name}`)
  }
  if (!own.shutdown) {
    const { kind } = source.leader
    const reason = `${source.name} has not published its shutdown checkpoint: ${describeSwapServer(source.leader)}`
    return wait(reason, kind === 'primary' || kind === 'down' ? 'step' : 'answer', id)
  }
  const missing = missingCheckpoint(target, own.shutdown)
  if (missing) return wait(missing, 'answer', id)
  // In maintenance mode the lock holder would not be promoted.
  if (target.settings.paused) return wait(`${target.name} is paused`, 'answer', id)
  const text = `Promote ${target.name}, which has the shutdown checkpoint at ${printLsn(own.shutdown.lsn)}`
  return write(target, promotedTarget(target, swap, own.shutdown), text)
}

/** Removes the swap's record from both clusters. The source's goes first, because the target's record holds the outcome of the swap. */
function finish({ source, target, swap, own }: Pair, { mark }: Run): Step {
  const promoting = awaitPrimary(target)
  if (promoting) return promoting
  if (!own) return write(target, withoutSwap(target), `Finish in ${target.name}`)
  const { leader } = source
  // The source's record stays until its leader streams from the target and has reached `mark`.
  if (leader.kind !== 'standby' || !leader.isStreaming || leader.lsn < (mark ?? swap.shutdown?.lsn ?? 0))
    return wait(
      `${target.name} takes writes, but ${source.name} does not stream from it yet: ${describeSwapServer(leader)}`,
      'step',
    )
  return write(source, finishedSource(source, own), `Finish in ${source.name}, which streams from ${target.name}`)
}

/** The steps after the target has recorded `aborted`: promote a demoted source again, and then remove both records, the source's first. */
function rollBack({ source, target, swap, own }: Pair): Step {
  if (own?.phase === 'demoted' && isStandby(source)) {
    // The rollback waits while the member that it would promote lacks WAL of the source's last primary.
    const loss = rollbackLoss(source, own)
    return loss ? wait(loss, 'step') : write(source, restoredSource(source), `Roll back: promote ${source.name} again`)
  }
  if (own) return write(source, withoutSwap(source), `Roll back in ${source.name}`)
  return (
    (isStandby(source) ? null : awaitPrimary(source)) ??
    write(target, restoredTarget(target, swap), `Roll back in ${target.name}`)
  )
}

function awaitPrimary({ name, leader }: Side): Wait | null {
  return leader.kind === 'primary' ? null : wait(`${name} takes no writes yet: ${describeSwapServer(leader)}`, 'step')
}

function isStandby({ settings }: Side): boolean {
  return settings.standbyCluster !== null
}

function write(side: Side, document: JsonObject, text: string): Step {
  return { kind: 'write', side, document, text }
}

function wait(reason: string, limit: Wait['limit'], abortsId: string | null = null): Wait {
  return { kind: 'wait', reason, limit, abortsId }
}

function refuse(reason: string): Step {
  return { kind: 'refuse', reasons: [reason] }
}
