/**
 * The ways in which a member replaces its data with a new copy, as for `reinit` or where a rewind is impossible. The old data may hold the only
 * copy of some commits. So the source is checked first, diverged WAL is saved, and the data are set aside where needed (docs/data-safety.md).
 */

import { leaderMember } from '../../cluster/keys/view.ts'
import { longAction } from '../../cluster/reports/long-action.ts'
import { later } from '../../cluster/time.ts'
import { divergedCommitsText, savedWalText } from '../../cluster/wal/diverged-wal.ts'
import { type Upstream, upstreamName } from '../../ports/upstream.ts'
import { forgetDivergence, recordFailedRepair, recordRefusedCopy, recordRepairObstacle } from '../data/divergence.ts'
import { askLeaderHistory } from '../data/examine.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import { isSourceReplaced } from '../upstream.ts'
import { type Cycle, type Ha, journalAction } from '../world.ts'
import { type CopyScope, cloneAndFollow, fateOfOldData, obstacleToCopy } from './clone.ts'

const DAY_MS = 86_400_000

type ReplaceScope = CopyScope & Pick<Ha, 'recovery'>

interface ReplaceOptions {
  /** The copy is made with pg_basebackup, whatever other replica methods are configured. */
  readonly basebackupOnly?: boolean
  /** The old data are set aside, and the agent never deletes them. If they cannot be kept, no copy is made. */
  readonly keepsOldData?: boolean
  /** This is asked just before the server is stopped, because the checks before that may take as long as a base backup. */
  readonly isStillDue?: () => Promise<boolean>
}

export type Replacement =
  | { readonly kind: 'copied' | 'copy failed' | 'called off' }
  /** The data are unchanged. `refused`: the copy was ruled out by a check that is too costly to be repeated in each cycle. */
  | { readonly kind: 'obstacle' | 'refused'; readonly reason: string }

/**
 * Replaces the data with a new copy, unless the source cannot deliver one or the old data must stay (docs/data-safety.md). It checks the source,
 * decides what becomes of the old data, stops the server, saves the diverged WAL, sets the old data aside if they stay, and copies.
 */
export async function replaceData(
  ha: ReplaceScope,
  source: Upstream,
  signal: AbortSignal,
  { basebackupOnly = false, keepsOldData = false, isStillDue }: ReplaceOptions,
): Promise<Replacement> {
  const obstacle = await obstacleToCopy(ha, source, { basebackupOnly }, signal)
  if (obstacle !== null) return { kind: 'obstacle', reason: obstacle }
  const fate = await fateOfOldData(ha, source, { basebackupOnly, keepsOldData }, signal)
  // A refusal does not count if another member has become the primary meanwhile (`isSourceReplaced`).
  if (signal.aborted || (fate.kind === 'refused' && isSourceReplaced(ha, source))) return { kind: 'called off' }
  if (fate.kind === 'refused') return fate
  // A directory that could not be read just now counts as having nothing to keep, and the copy would empty it.
  if (keepsOldData && fate.kind !== 'kept') return { kind: 'obstacle', reason: 'the old data cannot be set aside' }
  // `fateOfOldData` may test the source with a whole base backup. That test and the saving of WAL below can take long, so the source is asked again
  // after each.
  const sourceObstacle = async (): Promise<string | null> =>
    fate.kind === 'overwritten' ? obstacleToCopy(ha, source, { basebackupOnly, destroysData: true }, signal) : null
  const beforeStop = await sourceObstacle()
  if (beforeStop !== null) return { kind: 'obstacle', reason: beforeStop }
  if (isStillDue && (!(await isStillDue()) || signal.aborted)) return { kind: 'called off' }
  const stop = { mode: 'immediate', checkpoint: false, limitMs: ha.memory.settings.retryTimeoutMs } as const
  // A repair of a divergence must not stop a server that has been promoted since the divergence was found. `reinit` still stops a primary that has
  // no lock, because only standbys are checked for divergence.
  const stopOutcome = await ha.lifecycle.stop(
    { ...stop, unlessPromoted: ha.memory.divergence.finding !== null },
    signal,
  )
  if (stopOutcome !== 'stopped') return { kind: 'obstacle', reason: 'PostgreSQL did not stop' }
  // The diverged WAL is judged against the leader, because the source of the copy may be a replica that is still on the old timeline.
  const member = ha.memory.store.view && leaderMember(ha.memory.store.view)
  const leader: Upstream = member ? { kind: 'member', member } : source
  await saveDivergedWal(ha, leader, 'new copy', signal)
  const beforeCopy = await sourceObstacle()
  if (signal.aborted) return { kind: 'called off' }
  if (beforeCopy !== null) return { kind: 'obstacle', reason: beforeCopy }
  if (fate.kind !== 'overwritten') await ha.copies.setOldDataAside(fate.kind, leader, signal)
  return { kind: (await cloneAndFollow(ha, source, signal, { basebackupOnly })) ? 'copied' : 'copy failed' }
}

/**
 * Makes a new copy, and keeps the old data, if those are suspect: they have a file that a crash may have left, and must be neither started nor
 * rewound.
 * @returns `null`: no copy can be made now. The start that follows is refused, and reports why
 */
export async function replaceSuspectData(
  c: ReplaceScope & Pick<Cycle, 'signal' | 'actions'>,
  source: Upstream,
  because: string,
): Promise<CycleResult | null> {
  const { memory, clock, log } = c
  const leader = await askLeaderHistory(c, source)
  const own = await c.dataDirectory.systemIdentifier(c.signal)
  // The source must answer as a primary of the same database system. One that does not tell its identifier counts as the same.
  if (leader.kind !== 'primary' || (leader.systemIdentifier ?? own) !== own) return null
  log.warning(`${because}. This member is reinitialized, and its old data are kept`)
  const action = longAction('reinitialize')
  return beginOrBusy(c, action, result('action-in-progress', action.text), async (signal) => {
    const outcome = await replaceData(c, source, signal, { keepsOldData: true })
    if ('reason' in outcome) {
      reportDataKept(c, outcome.reason)
      recordFailedRepair(memory, outcome.reason, clock.now())
    } else if (outcome.kind === 'copied' && (await c.recovery.suspectFile(signal)) !== null)
      // Even the new copy has a file that looks left over from a crash, so a replica method has delivered a cold backup. Repeating that would
      // fill the disk with kept data.
      recordFailedRepair(memory, 'the reinitialized data have a suspect file too', later(clock.now(), DAY_MS))
    return outcome.kind === 'copied'
  })
}

/** Makes room for the copy that the next cycle takes, because the setting `permittedBy` permits that. */
export async function discardData(
  c: ReplaceScope,
  source: Upstream,
  permittedBy: string,
  signal: AbortSignal,
): Promise<void> {
  const fate = await fateOfOldData(c, source, {}, signal)
  const refuse = (reason: string): void => {
    reportDataKept(c, reason)
    recordFailedRepair(c.memory, reason, c.clock.now())
  }
  if (fate.kind === 'refused') return refuse(fate.reason)
  await saveDivergedWal(c, source, permittedBy, signal)
  const obstacle = fate.kind === 'overwritten' ? await obstacleToCopy(c, source, { destroysData: true }, signal) : null
  if (obstacle !== null) return refuse(obstacle)
  c.log.warning(`${permittedBy} is set, so this member is reinitialized`)
  journalDiscardedWal(c, permittedBy)
  await (fate.kind === 'overwritten' ? c.dataDirectory.remove() : c.copies.setOldDataAside(fate.kind, source, signal))
  forgetDivergence(c.memory)
}

function reportDataKept(ha: Pick<Ha, 'memory' | 'journal' | 'log'>, because: string): void {
  ha.log.error(`Keeping the data directory: ${because}`)
  journalAction(ha, 'keep the data', { because })
  recordRepairObstacle(ha.memory, because)
}

/**
 * Makes a new copy for `reinit`, or for data that have left the leader's history.
 * @returns whether no backoff is needed: the copy has succeeded, or its source is no longer the primary
 */
export async function reinitializeFrom(
  ha: ReplaceScope,
  source: Upstream,
  signal: AbortSignal,
  basebackupOnly = false,
): Promise<boolean> {
  const outcome = await replaceData(ha, source, signal, { basebackupOnly })
  if ('reason' in outcome) reportDataKept(ha, outcome.reason)
  if (outcome.kind === 'refused') recordRefusedCopy(ha.memory, outcome.reason, ha.clock.now())
  return outcome.kind === 'copied' || isSourceReplaced(ha, source)
}

/** Journals which WAL is about to be discarded, and by which step. */
export function journalDiscardedWal(c: Pick<Ha, 'memory' | 'journal'>, by: string): void {
  const loss = c.memory.divergence.finding?.loss
  if (loss) journalAction(c, 'throw away WAL', { ...loss, by })
}

/**
 * Saves and reports the commits that only this stopped server has, before its data are overwritten. The rejoin goes on even if that fails, because a
 * cluster without its replica risks more commits than these. It runs before a rewind, before a new copy, and for both `remove_data_directory_*`
 * settings.
 * @param by the step or setting that discards the WAL, for the report
 * @param isUnreplayed no divergence is known, so WAL is saved only if the leader names a fork that this standby's control file has not passed
 */
export async function saveDivergedWal(
  ha: Pick<Ha, 'memory' | 'recovery' | 'journal' | 'log'>,
  leader: Upstream,
  by: string,
  signal: AbortSignal,
  isUnreplayed = false,
): Promise<void> {
  const { finding } = ha.memory.divergence
  // A fork counts only if it was found in a comparison with this leader.
  const found = finding?.name === upstreamName(leader) ? finding : null
  const known = { knownFork: found?.fork ?? null, numberUsedTwice: found?.numberUsedTwice ?? false }
  const report = await ha.recovery.saveDivergedWal(
    { leader, by, ...known, ...(isUnreplayed && { isUnreplayed }) },
    signal,
  )
  if (!report) return
  journalAction(ha, 'save diverged WAL', report)
  const level = report.save_error === null ? 'warning' : 'error'
  ha.log[level](`Diverged WAL: ${divergedCommitsText(report)}. ${savedWalText(report)}`)
}
