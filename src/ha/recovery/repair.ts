import { longAction } from '../../cluster/long-action.ts'
import { printLsn } from '../../cluster/lsn.ts'
import { isVersionBelow, type Member } from '../../cluster/member.ts'
import { leaderMember } from '../../cluster/view.ts'
import { isWalUnreadable } from '../../cluster/wal-end.ts'
import { type Upstream, upstreamName } from '../../ports/upstream.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import { divergenceSource } from '../upstream.ts'
import { type Cycle, did, type Ha, holdsLock } from '../world.ts'
import { type CopyScope, fateOfOldData } from './clone.ts'
import { historyExcerpt, lossOf, lossText } from './compare-histories.ts'
import { staysOut } from './data-verdict.ts'
import {
  compareAgainWith,
  forgetDivergence,
  noteComparison,
  noteDataKept,
  noteFailedRepair,
  noteObstacle,
  noteRefusedCopy,
  noteRepaired,
  reopenFailedRepair,
} from './divergence.ts'
import { askSource, examineData, keepVerdictCurrent } from './examine.ts'
import { isRepairDue, planRepair, type RepairFacts, type RepairMeans } from './repair-plan.ts'
import { type ReplaceScope, replaceData } from './replace-data.ts'
import { saveDivergedWal } from './save-wal.ts'
import { noteCrashRecovery } from './start.ts'
import { replaceUnusableData } from './suspect-data.ts'

/** What taking back data that have left the leader's history takes. */
export type RepairScope = CopyScope & Pick<Cycle, 'view' | 'settings' | 'signal' | 'recovery' | 'postgres' | 'actions'>

/**
 * Compares histories if that is due, and begins the repair that the comparison asks for (spec ha.md 5.2).
 * @returns `null`: nothing to do, or nothing that can be done
 */
export async function repairDivergence(c: RepairScope): Promise<CycleResult | null> {
  const source = divergenceSource(c)
  if (!source) return null
  const name = upstreamName(source)
  compareAgainWith(c.memory, name)
  if (c.memory.divergence.awaitsRemoval && !c.settings.paused)
    reopenFailedRepair(c.memory, removalSetting(c) !== null, c.clock.now())
  await keepVerdictCurrent(c, source)
  if (c.memory.divergence.state === 'check') await compareWith(c, source)
  // The search reads every directory, so it waits for a refused start or a rewind that is due.
  const isStuck = !c.postgres.isAlive() && (c.memory.start.failed || c.memory.divergence.state === 'needed')
  const suspect = isStuck ? await c.recovery.suspectFile(c.signal) : null
  // No setting has to allow this copy, because the old data are kept.
  if (suspect)
    return replaceUnusableData(c, source, { because: `${suspect} may be left over from a crash`, keepsOldData: true })
  // The refused start has tried to move them aside, which fails on a mount point.
  const setting = isStuck && c.memory.divergence.state !== 'needed' ? removalSetting(c) : null
  if (setting && (await c.recovery.isRewindLost?.()))
    return replaceUnusableData(c, source, {
      because: `The data are half rewound, and ${setting} is set`,
      keepsOldData: false,
    })
  const facts = repairFacts(c)
  if (!isRepairDue(facts)) return null
  const repair = planRepair(facts, await repairMeans(c))
  switch (repair.kind) {
    case 'crash recovery':
      return startSingleUserRecovery(c)
    case 'pg_rewind':
      noteLoss(c, repair.kind)
      return beginOrBusy(c, longAction('pg_rewind', name), result('rewind', name), (signal) =>
        rewind(c, source, signal),
      )
    case 'new copy':
      noteLoss(c, repair.kind)
      return beginOrBusy(c, longAction('reinitialize-diverged'), result('reinitialize-diverged'), (signal) =>
        reinitializeFrom(c, source, signal),
      )
    case 'none':
      noteObstacle(c.memory, repair.because)
      return null
  }
}

function repairFacts(c: Pick<Cycle, 'name' | 'view' | 'settings' | 'memory' | 'clock'>): RepairFacts {
  const { memory, settings, view, clock } = c
  return {
    divergence: memory.divergence,
    now: clock.now(),
    isStandbyCluster: settings.standbyCluster !== null,
    holdsLock: holdsLock(c),
    leaderTimeline: leaderMember(view)?.data.timeline ?? null,
    startFailed: memory.start.failed,
    hasWalGap: isWalUnreadable(memory.wal.doubt),
  }
}

async function repairMeans({
  memory,
  recovery,
  postgres,
  dataDirectory,
  signal,
}: Pick<Cycle, 'memory' | 'signal' | 'dataDirectory' | 'postgres' | 'recovery'>): Promise<RepairMeans> {
  const rewindObstacle = await recovery.rewindObstacle(signal)
  const mayAsk = rewindObstacle === null && !postgres.isAlive() && !memory.start.crashRecoveryDone
  const control = mayAsk ? await dataDirectory.controlData(signal) : null
  const needsCrashRecovery = control?.clusterState === 'in archive recovery'
  return { rewindObstacle, needsCrashRecovery, removesDivergedData: recovery.removeOnDivergedTimelines }
}

/** Asks the leader for its history, and remembers how the local one stands beside it. */
async function compareWith(
  c: Pick<Cycle, 'memory' | 'clock' | 'signal' | 'dataDirectory' | 'journal' | 'log' | 'postgres' | 'recovery'>,
  source: Upstream,
): Promise<void> {
  const { memory, recovery, log, journal } = c
  const name = upstreamName(source)
  const local = await recovery.localPosition(c.signal)
  if (!local) return
  log.info(`Local timeline=${local.timeline} lsn=${printLsn(local.lsn)}`)
  if (source.kind === 'member' && source.member.data.role !== 'primary') return
  const leader = await askSource(c, source)
  if (leader.kind === 'unreachable') {
    // A server that is being stopped is asked again. One that refuses the login has to be told to a person.
    const text = `The history of ${name} cannot be compared with the local one: ${leader.reason}`
    log[leader.refused ? 'warning' : 'info'](text)
    if (leader.refused) noteObstacle(memory, leader.reason)
    return
  }
  if (leader.kind === 'in-recovery') {
    log.info("Leader is still in_recovery and therefore can't be used for rewind")
    return
  }
  log.info(`primary_timeline=${leader.timeline}`)
  const { found, end, lastChange, verdict } = await examineData(c, name, local, leader)
  if (verdict === 'other-system') {
    log.error(`The system identifier of ${name}, ${leader.systemIdentifier}, is not that of the local data`)
    const other = { name, timeline: leader.timeline }
    return noteComparison(memory, true, { source: other, numberUsedTwice: false, loss: null })
  }
  if (leader.history.length > 0) log.info(`primary: history=${historyExcerpt(leader.history, local.timeline)}`)
  const loss = lossOf(local, found, { end, lastChange })
  const numberUsedTwice = found.because === 'number-used-twice'
  noteComparison(memory, found.needed, {
    source: { name, timeline: leader.timeline, fork: found.switchpoint },
    numberUsedTwice,
    loss,
  })
  journal.record({
    kind: 'decided',
    what: found.needed ? 'history diverged' : 'history is a prefix of the leader',
    detail: {
      because: found.because,
      localTimeline: local.timeline,
      localLsn: local.lsn,
      leaderTimeline: leader.timeline,
      switchpoint: found.switchpoint,
    },
  })
  if (loss) log.warning(lossText(loss, name))
  if (numberUsedTwice)
    log.warning(
      `Timeline ${local.timeline} here and timeline ${leader.timeline} of ${name} are two histories of one number: pg_rewind cannot help, a new copy is needed`,
    )
}

/** Writes down what is thrown away, and by whom, before it is. */
function noteLoss(c: Pick<Ha, 'memory' | 'journal'>, by: string): void {
  const { loss } = c.memory.divergence
  if (loss) did(c, 'throw away WAL', { ...loss, by })
}

/** A new primary is ready as a source once its control file shows the new timeline. Very old agents do not say. */
function isReadySource(member: Member): boolean {
  if (isVersionBelow(member.data.agentVersion, [1, 5, 7])) return true
  return member.data.role === 'primary' && member.data.checkpointAfterPromote === null
}

/** @returns `false`: not now, the next cycle tries again */
async function rewind(
  ha: CopyScope & Pick<Ha, 'postgres' | 'recovery'>,
  source: Upstream,
  signal: AbortSignal,
): Promise<boolean> {
  const { memory, postgres, lifecycle, recovery, clock, log } = ha
  const name = upstreamName(source)
  if (postgres.isAlive()) {
    const stopped = await lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null }, signal)
    if (stopped !== 'stopped') {
      log.warning('Can not run pg_rewind because postgres is still running')
      return false
    }
  }
  if (source.kind === 'member' && !isReadySource(source.member)) {
    log.info(`Waiting for checkpoint on ${name} before rewind`)
    return false
  }
  await saveDivergedWal(ha, source, 'pg_rewind', signal)
  if (signal.aborted) return false
  const outcome = await recovery.rewind(source, signal)
  const reason = outcome.kind === 'done' ? {} : { reason: outcome.reason }
  did(ha, 'pg_rewind', { source: name, outcome: outcome.kind, ...reason })
  if (outcome.kind === 'done') {
    noteRepaired(memory)
    return true
  }
  if (outcome.kind === 'postponed') {
    noteObstacle(memory, outcome.reason)
    log.warning(`Can not use ${name} for rewind: ${outcome.reason}`)
    return false
  }
  if (outcome.sourceHealthy) log.error(`Failed to rewind from healthy primary: ${name}: ${outcome.reason}`)
  else {
    log.warning(`Failed to rewind because primary ${name} become unreachable: ${outcome.reason}`)
    if ((await recovery.rewindObstacle(signal)) === null) return false
  }
  noteFailedRepair(memory, outcome.reason, clock.now())
  await removeAfterFailedRewind(ha, source, signal)
  return true
}

function removalSetting({ recovery }: Pick<Ha, 'recovery'>): string | null {
  if (recovery.removeOnRewindFailure) return 'remove_data_directory_on_rewind_failure'
  return recovery.removeOnDivergedTimelines ? 'remove_data_directory_on_diverged_timelines' : null
}

async function removeAfterFailedRewind(
  c: CopyScope & Pick<Ha, 'recovery'>,
  source: Upstream,
  signal: AbortSignal,
): Promise<void> {
  const { dataDirectory, log } = c
  const option = removalSetting(c)
  if (!option) return noteDataKept(c.memory)
  if (staysOut(c.memory.divergence.judged?.verdict))
    return log.error(`${option} is set, but these may be the real data`)
  const fate = await fateOfOldData(c, source, {}, signal)
  if (fate.kind === 'refused') return keepData(c, fate.reason)
  await saveDivergedWal(c, source, option, signal)
  log.warning(`${option} is set. removing...`)
  noteLoss(c, option)
  await (fate.kind === 'overwritten' ? dataDirectory.remove() : c.copies.setOldDataAside(fate.kind))
  forgetDivergence(c.memory)
}

function keepData(ha: Pick<Ha, 'memory' | 'journal' | 'log'>, because: string): void {
  ha.log.error(`Keeping the data directory: ${because}`)
  did(ha, 'keep the data', { because })
  noteObstacle(ha.memory, because)
}

/** A new copy for `reinit`, or for data that have left the leader's history. */
export async function reinitializeFrom(
  ha: ReplaceScope,
  source: Upstream,
  signal: AbortSignal,
  basebackupOnly = false,
): Promise<boolean> {
  const outcome = await replaceData(ha, source, signal, { basebackupOnly })
  if ('reason' in outcome) keepData(ha, outcome.reason)
  if (outcome.kind === 'refused') noteRefusedCopy(ha.memory, outcome.reason, ha.clock.now())
  return outcome.kind === 'copied'
}

/**
 * pg_rewind needs a clean shutdown; after a crash PostgreSQL itself has to make one.
 * @param mayAddWal asked first, as part of the long action
 */
export function startSingleUserRecovery(
  c: Pick<Ha, 'memory' | 'actions' | 'recovery'>,
  mayAddWal?: (signal: AbortSignal) => Promise<boolean>,
): CycleResult {
  noteCrashRecovery(c.memory, 'begun')
  const action = longAction('single-user-recovery')
  return beginOrBusy(c, action, result('single-user-recovery'), async (signal) => {
    if (!mayAddWal || (await mayAddWal(signal))) return c.recovery.recoverAlone(signal)
    noteCrashRecovery(c.memory, 'declined')
    return 'done'
  })
}
