/**
 * Compares this member's WAL and timeline history with those of the leader's server. That answers two questions:
 * whether the member has diverged and needs a repair (compare-histories.ts), and whether its data may be given up
 * without losing commits (data-verdict.ts). It also proves or rules out that a timeline number was used twice
 * (reused-timeline.ts).
 */
import { replicatefrom } from '../../cluster/keys/tags.ts'
import { elapsedMs, later } from '../../cluster/time.ts'
import { printLsn, ZERO_LSN } from '../../cluster/wal/lsn.ts'
import { MISLED_REWIND, misleadsRewind } from '../../cluster/wal/misled-rewind.ts'
import { historyExcerpt } from '../../cluster/wal/timeline.ts'
import { isWalUnreadable } from '../../cluster/wal/wal-end.ts'
import { withBudget } from '../../ports/clock.ts'
import type { LocalPosition, RewindSource, WalMatch } from '../../ports/postgres-recovery.ts'
import { type Upstream, upstreamName } from '../../ports/upstream.ts'
import { type Cycle, decided } from '../world.ts'
import {
  compareHistories,
  type HistoryComparison,
  isNumberUsedTwice,
  type LocalEnd,
  lossOf,
  lossText,
  OTHER_WAL,
  sharedWal,
} from './compare-histories.ts'
import { awaitsRepair, awaitsWalComparison, isUnrepaired } from './comparison-plan.ts'
import { type DataVerdict, judgeData } from './data-verdict.ts'
import {
  markComparisonDue,
  recordDivergence,
  recordNoDivergence,
  recordRepairObstacle,
  updateDivergence,
} from './divergence.ts'

type Scope = Pick<Cycle, 'memory' | 'clock' | 'signal' | 'dataDirectory' | 'postgres' | 'recovery'>

/** How long the leader may take to answer the questions of the divergence check. */
export const SOURCE_ANSWER_MS = 5000
/**
 * After this time without WAL, a replica's data are compared with the leader's. That is sooner than the replica is reported as not streaming,
 * so the report can give advice.
 */
const STRANDED_MS = 15_000
const VERDICT_LASTS_MS = 60_000
/** A question that fails only after this long has timed out. */
const SILENT_MS = 1000

export function askLeaderHistory(
  c: Pick<Cycle, 'clock' | 'signal' | 'recovery'>,
  source: Upstream,
): Promise<RewindSource> {
  return withBudget(c.clock, SOURCE_ANSWER_MS, c.signal, (budget) => c.recovery.rewindSource(source, budget.signal))
}

/** `end` is 0 if the end of the local WAL is not known. */
interface Examination extends LocalEnd {
  readonly found: HistoryComparison
  readonly verdict: DataVerdict
  /** pg_rewind would leave diverged changes behind, so only a new copy repairs the data. */
  readonly misleads: boolean
  readonly wal: WalMatch
}

/** Compares the local data with what the leader's server has said, and remembers the verdict. */
export async function examineData(
  c: Scope,
  source: Upstream,
  local: LocalPosition,
  leader: Extract<RewindSource, { kind: 'primary' }>,
): Promise<Examination> {
  const { recovery, dataDirectory, signal } = c
  const end = local.inRecovery ? local.lsn : await recovery.shutdownCheckpointEnd(local, signal)
  const history = (await dataDirectory.timelineHistory(local.timeline))?.switches ?? null
  const localIdentifier = await dataDirectory.systemIdentifier(signal)
  const isOtherSystem =
    leader.systemIdentifier !== undefined && localIdentifier !== null && leader.systemIdentifier !== localIdentifier
  const files = { history, checkpointEnd: end }
  const byHistory = compareHistories(local, leader, files)
  // The remote primary of a standby cluster need not let this member read its files.
  const isComparable = source.kind === 'member' && !isOtherSystem && !isWalUnreadable(c.memory.wal.incomplete)
  // Two timelines that began with one number at the same LSN have equal histories, so their WAL is compared too.
  const rangeToCompare = isComparable ? sharedWal(local, leader, files, byHistory) : null
  const wal = rangeToCompare
    ? await withBudget(c.clock, SOURCE_ANSWER_MS, signal, (budget) =>
        recovery.compareWal(source, rangeToCompare, budget.signal),
      )
    : 'unknown'
  const found = wal === 'differs' ? OTHER_WAL : byHistory
  const lastChange = found.needed && !local.inRecovery ? await recovery.lastChange(local, signal) : null
  const hasCheckpoint = local.inRecovery || end !== ZERO_LSN || lastChange !== null
  const verdict = judgeData({
    local,
    leader,
    found,
    isOtherSystem,
    isWalReadable: hasCheckpoint && !isWalUnreadable(c.memory.wal.incomplete),
    isRunning: c.postgres.isAlive(),
  })
  updateDivergence(c.memory, { lastVerdict: { leader: upstreamName(source), verdict, at: c.clock.now() } })
  const misleads = found.needed && misleadsRewind({ timeline: local.timeline, history: history ?? [] }, leader)
  return { found, end, lastChange, verdict, misleads, wal }
}

/**
 * Finds out whether this member has diverged from the leader, in four stages:
 * 1. Ask the leader for its timeline history. Without an answer from a primary, the comparison is put off.
 * 2. Compare the data (`examineData`). Those of another database count as diverged.
 * 3. Prove or drop a sign of reuse. If that is not possible yet, no finding is recorded.
 * 4. Remember the finding, and write it to the journal and the log.
 */
export async function compareWithLeader(
  c: Scope & Pick<Cycle, 'identity' | 'journal' | 'log'>,
  source: Upstream,
): Promise<void> {
  const { memory, recovery, log, clock } = c
  if (source.kind === 'member' && source.member.data.role !== 'primary') return
  const name = upstreamName(source)
  const [{ silence }, askedAt] = [memory.divergence, clock.now()]
  // The question holds up the cycle. If the leader's host is lost, its successor needs this standby's position and vote meanwhile.
  if (c.postgres.isAlive() && silence?.leader === name && askedAt < silence.until) return
  const local = await recovery.localPosition(c.signal)
  if (!local) return
  log.info(`Local timeline=${local.timeline} lsn=${printLsn(local.lsn)}`)
  const leader = await askLeaderHistory(c, source)
  if (leader.kind === 'unreachable') {
    // A leader that is being stopped is simply asked again. A refused login must be reported to the operator.
    const text = `The history of ${name} cannot be compared with the local one: ${leader.reason}`
    log[leader.refused ? 'warning' : 'info'](text)
    if (leader.refused) recordRepairObstacle(memory, leader.reason)
    else if (elapsedMs(askedAt, clock.now()) >= SILENT_MS)
      updateDivergence(memory, { silence: { leader: name, until: later(clock.now(), SOURCE_ANSWER_MS) } })
    return adjustReuseWait(c, source, leader)
  }
  if (leader.kind === 'in-recovery') {
    log.info(`${name} is still in recovery, so the comparison of timelines waits for its promotion`)
    return
  }
  log.info(`primary_timeline=${leader.timeline}`)
  const { found, end, lastChange, verdict, misleads, wal } = await examineData(c, source, local, leader)
  const comparedWith = { name, timeline: leader.timeline }
  if (verdict === 'other-system') {
    log.error(`The system identifier of ${name}, ${leader.systemIdentifier}, is not that of the local data`)
    return recordDivergence(memory, { ...comparedWith, fork: null, numberUsedTwice: false, loss: null })
  }
  if (leader.history.length > 0) log.info(`primary: history=${historyExcerpt(leader.history, local.timeline)}`)
  const loss = lossOf(local, found, { end, lastChange })
  const numberUsedTwice = isNumberUsedTwice(found)
  const reuse = awaitsWalComparison(memory.divergence) ? memory.divergence.reuse : null
  // A restarted standby replays its earlier timelines first, and those say nothing about the one in doubt.
  if (reuse && (wal === 'no answer' || (!found.needed && local.timeline < reuse.timeline)))
    return log.info(`The local WAL on timeline ${reuse.timeline} cannot be compared with that of ${name} yet`)
  if (numberUsedTwice && source.kind === 'member')
    updateDivergence(memory, { reuse: { timeline: local.timeline, isProven: true, leader: name, until: null } })
  else if (!found.needed) updateDivergence(memory, { reuse: null })
  const finding = { ...comparedWith, fork: found.switchpoint, numberUsedTwice, misleadsRewind: misleads, loss }
  if (found.needed) recordDivergence(memory, finding)
  else recordNoDivergence(memory, comparedWith)
  decided(c, found.needed ? 'history diverged' : 'history is a prefix of the leader', {
    because: found.because,
    localTimeline: local.timeline,
    localLsn: local.lsn,
    leaderTimeline: leader.timeline,
    switchpoint: found.switchpoint,
  })
  // The WAL that will be discarded is named first, and then the reason for a new copy.
  if (loss) log.warning(lossText(loss, name))
  if (misleads) log.warning(`${MISLED_REWIND}: this member has to be reinitialized`)
  if (numberUsedTwice)
    log.warning(
      `Timeline ${local.timeline} here and timeline ${local.timeline} of ${name} are two histories of one number: pg_rewind cannot help, this member has to be reinitialized`,
    )
}

/**
 * Moves the end of the wait for an unproven sign of reuse, after the leader has not answered. A refused login ends the wait, because the replication
 * user may be the only one that can log in. The wait begins anew while the standby could not stream from that leader anyway.
 */
async function adjustReuseWait(
  c: Scope & Pick<Cycle, 'identity'>,
  source: Upstream,
  { refused }: Extract<RewindSource, { kind: 'unreachable' }>,
): Promise<void> {
  const { memory, clock } = c
  const { reuse } = memory.divergence
  if (!reuse || reuse.isProven || reuse.until === null) return
  if (refused) return updateDivergence(memory, { reuse: { ...reuse, until: clock.now() } })
  if (replicatefrom(c.identity().tags) !== null) return
  const answer = await withBudget(clock, SOURCE_ANSWER_MS, c.signal, ({ signal }) =>
    c.recovery.historyOf(source, signal),
  )
  if (typeof answer === 'string')
    updateDivergence(memory, { reuse: { ...reuse, until: later(clock.now(), memory.settings.ttlMs) } })
}

/**
 * Compares a stopped server with the leader although no repair could follow. PostgreSQL itself refuses to stream into diverged data, except
 * where one timeline number has two histories. Only that case becomes a finding.
 */
export async function lookForReuse(c: Scope, source: Upstream): Promise<void> {
  if (source.kind !== 'member' || source.member.data.role !== 'primary') return
  const local = await c.recovery.localPosition(c.signal)
  const leader = local && local.timeline > 1 ? await askLeaderHistory(c, source) : null
  if (!local || leader?.kind !== 'primary') return
  const { found, verdict } = await examineData(c, source, local, leader)
  if (!isNumberUsedTwice(found) || verdict === 'other-system') return
  updateDivergence(c.memory, {
    reuse: { timeline: local.timeline, isProven: true, leader: source.member.name, until: null },
  })
  markComparisonDue(c.memory)
}

/**
 * Judges from time to time whether the data of a member that cannot follow could be replaced. The advice for the operator needs that verdict,
 * even if no setting allows a repair.
 */
export async function refreshDataVerdict(c: Scope, source: Upstream): Promise<void> {
  const { memory, clock } = c
  const { isComparisonPending, lastVerdict } = memory.divergence
  const { isPastFork } = memory.report
  const { stuck } = memory.rebuild
  const isCutOff = stuck !== null && stuck.end !== null && elapsedMs(stuck.since, clock.now()) >= STRANDED_MS
  if (!(isCutOff || isPastFork || memory.start.failed || isUnrepaired(memory.divergence)))
    return lastVerdict ? updateDivergence(memory, { lastVerdict: null }) : undefined
  if (isComparisonPending || (lastVerdict && elapsedMs(lastVerdict.at, clock.now()) < VERDICT_LASTS_MS)) return
  // A pending repair acts on the verdict, so the verdict must come from the comparison that found the divergence, and is not refreshed here.
  if (awaitsRepair(memory.divergence))
    return lastVerdict?.verdict === 'other-system' ? markComparisonDue(memory) : undefined
  const name = upstreamName(source)
  const local = await c.recovery.localPosition(c.signal)
  const leader = local && (await askLeaderHistory(c, source))
  if (local && leader?.kind === 'primary') await examineData(c, source, local, leader)
  else {
    const verdict = !lastVerdict || lastVerdict.verdict === 'replaceable' ? 'unproven' : lastVerdict.verdict
    updateDivergence(memory, { lastVerdict: { leader: name, verdict, at: clock.now() } })
  }
}
