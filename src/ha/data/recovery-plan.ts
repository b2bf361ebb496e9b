/**
 * Decides what the data of a stopped or diverged server need next: crash recovery, pg_rewind, a new copy, or nothing. The agent takes that step,
 * records its outcome, and asks again. The source is the primary that a rewind or copy would use. `divergence` holds the result of comparing the WAL
 * history with that source, and `isComparisonPending` there means that the comparison is still outstanding.
 * Invariants:
 * - Only a stopped server is rewound, only from a primary that is ready, and only after its diverged WAL is saved.
 * - A diverged server shows rows that the cluster has lost, so it stops even if its source is not ready.
 * - Half-rewound data get a second pg_rewind while they still diverge, and are otherwise moved aside for a copy. A history that seems to match the
 * leader's says nothing about their pages. The cycle considers such data only if a leader can deliver that copy (bootstrap/directory.ts).
 * - `remove_data_directory_on_*` applies only to a failure that has just happened. Since an older failure the leader may have changed.
 */
import { isVersionBelow } from '../../cluster/keys/member.ts'
import { isLocked, leaderMember, lockOwner } from '../../cluster/keys/view.ts'
import type { Instant } from '../../cluster/time.ts'
import { isWalUnreadable } from '../../cluster/wal/wal-end.ts'
import type { ControlData } from '../../ports/postgres-data.ts'
import type { Upstream } from '../../ports/upstream.ts'
import type { Cycle } from '../world.ts'
import { awaitsRepair } from './comparison-plan.ts'
import { needsOperatorToReplace } from './data-verdict.ts'

/**
 * These steps follow each other inside one long action. `wait`: the source of the rewind is not ready. `move aside` gives up half-rewound data. If
 * the data could not be repaired, `discard` makes room for a new copy, and `keep` leaves them in place.
 */
export type ActionStep = 'stop' | 'wait' | 'save WAL' | 'rewind' | 'move aside' | 'discard' | 'keep'
/**
 * These steps begin in the cycle. `end crash` is crash recovery in single-user mode. `compare` compares the timeline histories, and `inspect` gathers
 * the `FileFacts`. `copy and keep` makes a new copy and sets the old data aside. `report` tells the operator why no repair is possible.
 */
export type CycleStep = 'end crash' | 'compare' | 'inspect' | 'copy' | 'copy and keep' | 'report'

export interface RepairNeed {
  /** `start`: no repair is needed, or none is possible now. A running server keeps running. */
  readonly step: CycleStep | ActionStep | 'start'
  /** The reason, for the log. With `discard` it is the setting that permits the removal. */
  readonly because: string
}

/** What the agent has found and done since this cycle began to repair the data. */
export interface RepairProgress {
  readonly source: Upstream | null
  readonly done: readonly RepairNeed['step'][]
  /** This member has the lock and will be promoted, so there is no leader whose history it could compare. */
  readonly leads?: boolean
  /** This is set for a former primary that has crashed. A restored backup looks alike, but it needs its archive and does not count. */
  readonly crash: { readonly canRewind: boolean } | null
  /** `null` until the step `inspect`, which is too costly for each cycle of a healthy standby. */
  readonly files: FileFacts | null
}

interface FileFacts {
  readonly isHalfRewound: boolean
  /** A relation file that may be left over from a crash, and that makes the data unsafe to start or rewind. */
  readonly suspect: string | null
  /** Why pg_rewind cannot be used; `null`: it can. */
  readonly rewindObstacle: string | null
  /** The server was killed while it replayed WAL as a standby. */
  readonly wasReplaying: boolean
}

type Removals = Pick<Cycle['recovery'], 'removeOnRewindFailure' | 'removeOnDivergedTimelines'>

interface RecoveryFacts extends RepairProgress, Pick<Cycle, 'name' | 'view' | 'settings'> {
  readonly memory: Readonly<Pick<Cycle['memory'], 'divergence' | 'start' | 'wal'>>
  readonly recovery: Removals
  readonly now: Instant
  readonly isRunning: boolean
  /** The cluster is paused, and no requested switchover or failover needs the repair. */
  readonly isLeftToDba: boolean
}

const need = (step: RepairNeed['step'], because: string): RepairNeed => ({ step, because })
const START = need('start', 'no repair is due')

/** The answer is valid only for a server that is not running. */
export function hasCrashed(control: Pick<ControlData, 'clusterState'> | null): boolean {
  return control !== null && ['in production', 'in crash recovery', 'shutting down'].includes(control.clusterState)
}

/** The setting that permits a removal after a failed rewind. */
export function removalSetting({ removeOnRewindFailure, removeOnDivergedTimelines }: Removals): string | null {
  if (removeOnRewindFailure) return 'remove_data_directory_on_rewind_failure'
  return removeOnDivergedTimelines ? 'remove_data_directory_on_diverged_timelines' : null
}

/** Returns the next step of the repair. It never names a step twice, so a step that changes nothing cannot keep the agent in a loop. */
export function nextNeed(f: RecoveryFacts): RepairNeed {
  const next = f.done.includes('rewind') || f.done.includes('move aside') ? nextAfterFailure(f) : nextBeforeRewind(f)
  return f.done.includes(next.step) ? START : next
}

/**
 * The next step while neither pg_rewind nor a move of the data has been tried. The questions come in this order:
 * 1. Has a rewind begun, which must go on?
 * 2. Does a crashed primary need crash recovery?
 * 3. Are facts missing: the comparison with the source, or the state of the files?
 * 4. Does a suspect file call for a new copy, or a divergence for a repair?
 * 5. Are the data half rewound, with no repair left but to move them aside?
 */
function nextBeforeRewind(f: RecoveryFacts): RepairNeed {
  const { divergence, start } = f.memory
  // Once the server has been stopped for a rewind, the repair goes on. Otherwise a pause that begins now would leave the server down.
  if (f.done.includes('stop') || f.done.includes('save WAL')) return nextRewindStep(f)
  // A crashed primary gets one attempt at crash recovery in single-user mode, if pg_rewind may follow or the lock is free.
  if (f.crash && start.crashRecovery === 'untried' && (f.crash.canRewind || !isLocked(f.view)))
    return need('end crash', 'pg_rewind and an election need a shutdown checkpoint')
  if (!f.leads && !f.done.includes('compare')) return need('compare', 'the leader or the data may have changed')
  // A repair is due if a comparison has found a divergence, and the backoff after the last attempt has ended.
  const isDue = awaitsRepair(divergence) && f.now >= divergence.retryAt && !mustAwaitStandbyLeader(f)
  if (!f.source || f.isLeftToDba || (f.isRunning && !isDue)) return START
  if (!f.files) return need('inspect', 'the files may rule out a start or a rewind')
  // No setting has to allow this copy, because the old data are kept.
  if (f.files.suspect !== null)
    return mayReplaceData(f) ? need('copy and keep', `${f.files.suspect} may be left over from a crash`) : START
  const repair = isDue ? mildestRepair(f, f.files) : START
  // Only half-rewound data for which no repair was found go on below, because they can never be started.
  if (!f.files.isHalfRewound || (repair.step !== 'start' && repair.step !== 'report')) return repair
  // A standby leader must give up the lock before its half-rewound data are moved aside, or it would keep the lock for ever if the move failed. So it
  // gets `start`: the start of such data is refused, and that releases the lock.
  if (lockOwner(f.view) === f.name && !divergence.isComparisonPending && !awaitsRepair(divergence)) return START
  // If the source answers, a comparison shows the divergence again, and a second pg_rewind can finish the work. So a silent source first leads to
  // `start`, which is refused (`start.failed`). The data are moved aside only if the source is still silent after that, although it counts as ready.
  const mayStillAnswer = divergence.isComparisonPending && !(isReadyForRewind(f.source) && start.failed)
  return mayStillAnswer ? START : need('move aside', 'no second pg_rewind can finish the half-rewound data')
}

/** Chooses the repair that destroys least: pg_rewind, else a new copy, else only a report. */
function mildestRepair(f: RecoveryFacts, { rewindObstacle, wasReplaying, isHalfRewound }: FileFacts): RepairNeed {
  const { divergence, start, wal } = f.memory
  const [verdict, hasWalGap] = [divergence.lastVerdict?.verdict, isWalUnreadable(wal.incomplete)]
  if (verdict === 'other-system') return need('report', 'the leader is another database system')
  // A killed standby needs one attempt at crash recovery before pg_rewind. Half-rewound data must not get it.
  const isUnclean = wasReplaying && !isHalfRewound && start.crashRecovery === 'untried'
  // pg_rewind would leave wrong data if two histories share a timeline number, or if it would misread the history of a PITR.
  const wouldRewindWrongly = divergence.finding?.numberUsedTwice || divergence.finding?.misleadsRewind
  // pg_rewind would undo only the changes before a gap in the WAL, and would delete the WAL after the gap together with the marker that records
  // it.
  if (rewindObstacle === null && !hasWalGap && !wouldRewindWrongly)
    return isUnclean ? need('end crash', 'pg_rewind needs a clean shutdown') : nextRewindStep(f)
  if (hasWalGap || needsOperatorToReplace(verdict)) return need('report', 'pg_waldump cannot read all of its WAL')
  // Example: old leader A and new leader B both call their history timeline 5. pg_rewind compares only the numbers, and would see nothing to do
  // on A. A new copy is made instead, because an operator who allows pg_rewind has accepted the loss of what B never had.
  if ((f.recovery.removeOnDivergedTimelines || rewindObstacle === null) && !f.settings.standbyCluster)
    return need('copy', 'pg_rewind cannot repair the diverged data')
  return need('report', rewindObstacle ?? 'a standby cluster reinitializes no member by itself')
}

function nextRewindStep({ isRunning, source, done }: RecoveryFacts): RepairNeed {
  if (isRunning) return need('stop', 'it shows rows that the cluster has lost')
  if (!isReadyForRewind(source)) return need('wait', 'that member has not finished its first checkpoint as the primary')
  return need(done.includes('save WAL') ? 'rewind' : 'save WAL', "its WAL is not all in the leader's history")
}

/** The next step if the rewind has not repaired the data, or if they could not be moved aside, as on a mount point. */
function nextAfterFailure(f: RecoveryFacts): RepairNeed {
  const [{ lastRepair, lastVerdict }, setting] = [f.memory.divergence, removalSetting(f.recovery)]
  // `mayRemove` matters only after a failed `move aside`. If it is false, the result is `start`, which adds no step, so the long action ends as
  // failed and gets a backoff. Without that backoff the next cycle would try the move again at once.
  const mayRemove =
    setting !== null && mayReplaceData(f) && isReadyForRewind(f.source) && !needsOperatorToReplace(lastVerdict?.verdict)
  // A failure that is the source's fault is not recorded, and a later cycle repeats the rewind.
  const hasRepairFailed = f.done.includes('rewind') ? lastRepair === 'failed' : mayRemove
  if (!hasRepairFailed) return START
  if (setting === null) return need('keep', 'no setting permits a removal')
  if (needsOperatorToReplace(lastVerdict?.verdict))
    return need('keep', `${setting} is set, but these may be the real data`)
  return need('discard', setting)
}

/** Whether the agent may replace the data unasked: not in a pause, in a standby cluster, with unreadable WAL, or during a backoff. */
function mayReplaceData({ settings: { paused, standbyCluster }, memory, now }: RecoveryFacts): boolean {
  return !paused && !standbyCluster && !isWalUnreadable(memory.wal.incomplete) && now >= memory.divergence.retryAt
}

/**
 * pg_rewind reads the source's timeline from its control file. Very old agents and remote primaries do not say when that file shows the new
 * timeline.
 */
function isReadyForRewind(source: Upstream | null): boolean {
  const data = source?.kind === 'member' ? source.member.data : null
  if (!data || isVersionBelow(data.agentVersion, [1, 5, 7])) return true
  // `checkpointAfterPromote` is `false` while the source's first checkpoint is pending, and is absent afterwards.
  return data.role === 'primary' && data.checkpointAfterPromote === null
}

/**
 * An interrupted rewind leaves useless data. All members of a standby cluster rewind from the same remote site, and if that site is lost
 * meanwhile, only one copy may be lost with it. So the other members wait until their standby leader is on the remote site's timeline; before
 * that they could not stream from it anyway. A member whose data are already useless has no reason to wait.
 */
function mustAwaitStandbyLeader({ name, view, settings, memory, files }: RecoveryFacts): boolean {
  if (!settings.standbyCluster || lockOwner(view) === name || memory.start.failed || files?.isHalfRewound) return false
  return (leaderMember(view)?.data.timeline ?? 0) < (memory.divergence.finding?.timeline ?? 0)
}
