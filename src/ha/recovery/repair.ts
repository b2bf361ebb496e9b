/**
 * Repairs the data of a stopped or diverged server, by crash recovery, pg_rewind or a new copy. data/recovery-plan.ts names each step. No step
 * chooses the next one: each records its outcome, and the plan is asked again.
 */

import { longAction } from '../../cluster/reports/long-action.ts'
import { type Upstream, upstreamName } from '../../ports/upstream.ts'
import { awaitsRepair, type LocalServerState } from '../data/comparison-plan.ts'
import {
  mayNeedRepair,
  recordFailedRepair,
  recordRemovalForbidden,
  recordRepairObstacle,
  refreshComparisonState,
  repairAwaitsResume,
  resetForNewData,
} from '../data/divergence.ts'
import { compareWithLeader, lookForReuse, refreshDataVerdict } from '../data/examine.ts'
import {
  type ActionStep,
  type CycleStep,
  nextNeed,
  type RepairNeed,
  type RepairProgress,
  removalSetting,
} from '../data/recovery-plan.ts'
import { watchForReuse } from '../data/reused-timeline.ts'
import { beginOrBusy } from '../long-action.ts'
import { type CycleResult, result } from '../messages.ts'
import { divergenceSource, isSourceReplaced } from '../upstream.ts'
import { type Cycle, journalAction } from '../world.ts'
import type { CopyScope } from './clone.ts'
import {
  discardData,
  journalDiscardedWal,
  reinitializeFrom,
  replaceSuspectData,
  saveDivergedWal,
} from './replace-data.ts'
import { recordStandbyStart, updateStart } from './start.ts'
import { archiveIfAnotherLeads } from './wal-check.ts'

/** What the repair of diverged data needs. */
export type RepairScope = CopyScope & Pick<Cycle, 'view' | 'settings' | 'signal' | 'recovery' | 'postgres' | 'actions'>

/**
 * One attempt at the repair, which begins in a cycle and may go on in a long action. `done` lists the steps taken so far. `crash` is set for a former
 * primary that has crashed, and `files` is `null` until the step `inspect` has run.
 */
interface Pass extends RepairProgress {
  readonly server: LocalServerState
  readonly done: RepairNeed['step'][]
  files: RepairProgress['files']
  /** Whether the crash recovery of a former primary, which adds WAL on its old timeline, may run. The long action asks this just before. */
  readonly mayAddWal?: (signal: AbortSignal) => Promise<boolean>
}

/**
 * Takes the plan's steps until one begins a long action, or the plan says `start`. The `source` of a pass is the server that a rewind or a copy would
 * use: the leader, or in a standby cluster the remote primary.
 * @param known the facts of the pass that the caller already has, such as `crash`
 * @returns the result of the long action that it has begun; `null`: nothing to do, or nothing that can be done
 */
export async function repairDivergence(
  c: RepairScope,
  seen: LocalServerState,
  known?: Partial<Pass>,
): Promise<CycleResult | null> {
  const pass: Pass = { source: divergenceSource(c), server: seen, done: [], crash: null, files: null, ...known }
  for (;;) {
    const { step, because } = takeNext(c, pass)
    if (step === 'start') return null
    if (isActionStep(step)) return pass.source && beginAction(c, pass, pass.source, { step, because })
    const outcome = await IN_CYCLE[step](c, pass, because)
    if (outcome) return outcome
  }
}

/** Asks the plan for the next step, and records it as done. In a pause most repairs are left to the DBA (`isLeftToDba`). */
function takeNext(c: RepairScope, pass: Pass): RepairNeed {
  const facts = { ...c, ...pass, now: c.clock.now(), isRunning: c.postgres.isAlive() }
  const need = nextNeed({ ...facts, isLeftToDba: repairAwaitsResume(c) })
  pass.done.push(need.step)
  return need
}

type Step<Input extends unknown[], T> = (c: RepairScope, ...input: Input) => Promise<T | null | void> | T | null | void

/** The steps that run inside the cycle. A step that returns a result has begun a long action, which ends the cycle. */
const IN_CYCLE: Record<CycleStep, Step<[pass: Pass, because: string], CycleResult>> = {
  // Runs crash recovery in single-user mode. It is noted as `declined` if `mayAddWal` forbids it. If another member leads, the unarchived WAL is
  // saved first.
  'end crash'(c, { crash, mayAddWal }) {
    updateStart(c.memory, { crashRecovery: 'tried' })
    return beginOrBusy(c, longAction('single-user-recovery'), result('single-user-recovery'), async (signal) => {
      if (crash && mayAddWal && !(await mayAddWal(signal))) return updateStart(c.memory, { crashRecovery: 'declined' })
      await archiveIfAnotherLeads(c, signal)
      await c.recovery.recoverSingleUser(signal)
    })
  },
  // Compares the local timeline history with that of the source. "Reuse" means that one timeline number has two different histories.
  async compare(c, { source, server }) {
    // With `null`, the server's timeline is read from its files.
    if (server === 'stopped') await watchForReuse(c, null)
    await refreshComparisonState(c, source, server, removalSetting(c.recovery) !== null)
    // A stopped server for which no comparison is due is still checked for reuse, the one divergence that PostgreSQL itself does not notice.
    const isComparisonSkipped =
      server === 'stopped' && c.memory.divergence.lastRepair === null && !mayNeedRepair(c.memory)
    if (source && isComparisonSkipped) await lookForReuse(c, source)
    if (source) await refreshDataVerdict(c, source)
    // A comparison is due, and the source has not answered one yet.
    if (source && c.memory.divergence.isComparisonPending) await compareWithLeader(c, source)
  },
  // Gathers the facts about the files that are too costly to read in every cycle.
  async inspect({ memory, postgres, recovery, dataDirectory, signal }, pass) {
    const [isStopped, isDiverged] = [!postgres.isAlive(), awaitsRepair(memory.divergence)]
    pass.files = {
      isHalfRewound: isStopped && (await recovery.startGuard?.isHalfRewound()) === true,
      // The search for a leftover relation file reads every directory, so it runs only after a refused start or a divergence.
      suspect: isStopped && (isDiverged || memory.start.failed) ? await recovery.suspectFile(signal) : null,
      rewindObstacle: isDiverged ? await recovery.rewindObstacle(signal) : null,
      wasReplaying:
        isStopped && isDiverged && (await dataDirectory.controlData(signal))?.clusterState === 'in archive recovery',
    }
  },
  copy(c, { source }) {
    if (!source) return null
    journalDiscardedWal(c, 'new copy')
    return beginOrBusy(c, longAction('reinitialize-diverged'), result('reinitialize-diverged'), async (signal) => {
      // The unarchived WAL may not be saved yet, because the server's crash recovery may have run before another member took the lock.
      if (!c.postgres.isAlive()) await archiveIfAnotherLeads(c, signal)
      // The last argument demands pg_basebackup. After a PITR (`misleadsRewind`) only that will do: the newest backup may be of the abandoned
      // history, and need this repair again.
      return reinitializeFrom(c, source, signal, c.memory.divergence.finding?.misleadsRewind)
    })
  },
  'copy and keep': (c, { source }, because) => source && replaceSuspectData(c, source, because),
  report: (c, _, because) => recordRepairObstacle(c.memory, because),
}

/**
 * The steps that run inside the long action. A step that returns a boolean ends the action, and after any other result the plan is asked for the next
 * step. After `false` the next cycle comes with a backoff, because it would repeat the same step.
 */
const IN_ACTION: Record<ActionStep, Step<[source: Upstream, because: string, signal: AbortSignal], boolean>> = {
  async stop(c, source, _, signal) {
    const end = await c.lifecycle.stop({ mode: 'fast', checkpoint: false, limitMs: null, unlessPromoted: true }, signal)
    return end === 'stopped' ? null : IN_ACTION.wait(c, source, 'PostgreSQL did not stop', signal)
  },
  wait(c, source, because) {
    c.log.info(`The rewind from ${upstreamName(source)} waits, because ${because}`)
    return false
  },
  'save WAL': (c, source, _, signal) => saveDivergedWal(c, source, 'pg_rewind', signal),
  async rewind(c, source, _, signal) {
    const name = upstreamName(source)
    const outcome = await c.recovery.rewind(source, signal)
    journalAction(c, 'pg_rewind', {
      source: name,
      outcome: outcome.kind,
      ...('reason' in outcome && { reason: outcome.reason }),
    })
    if (outcome.kind === 'done') resetForNewData(c.memory, 'rewound')
    else if (outcome.kind === 'failed' && outcome.sourceHealthy)
      c.log.error(`pg_rewind failed although its source ${name} is a working primary: ${outcome.reason}`)
    else c.log.warning(`pg_rewind could not use ${name} as its source: ${outcome.reason}`)
    if (outcome.kind === 'postponed') recordRepairObstacle(c.memory, outcome.reason)
    // A failure counts against the local data only if the source worked, or if a retry cannot help (`isFinal`).
    if (outcome.kind === 'failed' && (outcome.sourceHealthy || outcome.isFinal))
      recordFailedRepair(c.memory, outcome.reason, c.clock.now())
    return outcome.kind === 'done' || null
  },
  async 'move aside'(c, _, because) {
    if (await c.recovery.startGuard?.giveUpRewind(because)) return true
    // The data could not be moved. That is recorded as a failed start (`true`), and the plan is asked again. Otherwise this member would go on saying
    // that it is about to start, and an election would wait for it.
    return recordStandbyStart(c.memory, true, c.clock.now())
  },
  discard: (c, source, because, signal) => discardData(c, source, because, signal).then(() => true),
  keep(c, _, because) {
    if (removalSetting(c.recovery) === null) recordRemovalForbidden(c.memory)
    else c.log.error(because)
    return true
  },
}

const isActionStep = (step: RepairNeed['step']): step is ActionStep => step in IN_ACTION

function beginAction(c: RepairScope, pass: Pass, source: Upstream, first: RepairNeed): CycleResult {
  const isRewind = first.step !== 'move aside'
  const action = isRewind ? longAction('pg_rewind', upstreamName(source)) : longAction('reinitialize')
  const begun = isRewind ? result('rewind', upstreamName(source)) : result('action-in-progress', action.text)
  if (isRewind) journalDiscardedWal(c, 'pg_rewind')
  // A failed start of the diverged data says nothing about the rewound ones.
  if (isRewind && first.step !== 'wait' && !pass.files?.isHalfRewound) c.problems.report('cannot_start', null)
  return beginOrBusy(c, action, begun, async (signal) => {
    for (let need = first; isActionStep(need.step) && !signal.aborted; need = takeNext(c, pass)) {
      const outcome = await IN_ACTION[need.step](c, source, need.because, signal)
      if (typeof outcome === 'boolean') return outcome
    }
    // No step has ended the action. The next attempt then gets a backoff, unless another primary has replaced the source.
    return isSourceReplaced(c, source)
  })
}
