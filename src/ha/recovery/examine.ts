import { type Lsn, ZERO_LSN } from '../../cluster/lsn.ts'
import { elapsedMs } from '../../cluster/time.ts'
import { isWalUnreadable } from '../../cluster/wal-end.ts'
import { withBudget } from '../../ports/clock.ts'
import type { LastChange, LocalPosition, RewindSource } from '../../ports/postgres-recovery.ts'
import { type Upstream, upstreamName } from '../../ports/upstream.ts'
import type { Cycle } from '../world.ts'
import { compareHistories, type HistoryComparison } from './compare-histories.ts'
import { type DataVerdict, judgeData } from './data-verdict.ts'
import { compareAgain, noteJudged } from './divergence.ts'

type Scope = Pick<Cycle, 'memory' | 'clock' | 'signal' | 'dataDirectory' | 'postgres' | 'recovery'>

/** How long the leader may take to answer the questions of the divergence check. */
const SOURCE_ANSWER_MS = 5000
/** Shorter than the time after which a replica that does not stream is reported. */
const STRANDED_MS = 15_000
const VERDICT_LASTS_MS = 60_000

export function askSource(c: Pick<Cycle, 'clock' | 'signal' | 'recovery'>, source: Upstream): Promise<RewindSource> {
  return withBudget(c.clock, SOURCE_ANSWER_MS, c.signal, (budget) => c.recovery.rewindSource(source, budget.signal))
}

interface Examination {
  readonly found: HistoryComparison
  /** Of the local WAL; 0: not known. */
  readonly end: Lsn
  readonly lastChange: LastChange | null
  readonly verdict: DataVerdict
}

/** Compares the local data with what the leader's server has said, and remembers the verdict. */
export async function examineData(
  c: Scope,
  name: string,
  local: LocalPosition,
  leader: Extract<RewindSource, { kind: 'primary' }>,
): Promise<Examination> {
  const { recovery, dataDirectory, signal } = c
  const end = local.inRecovery ? local.lsn : await recovery.shutdownCheckpointEnd(local, signal)
  const history = (await dataDirectory.timelineHistory(local.timeline))?.switches ?? null
  const found = compareHistories(local, leader, { history, checkpointEnd: end })
  const lastChange = found.needed && !local.inRecovery ? await recovery.lastChange(local, signal) : null
  const own = await dataDirectory.systemIdentifier(signal)
  const hasCheckpoint = local.inRecovery || end !== ZERO_LSN || lastChange !== null
  const verdict = judgeData({
    local,
    leader,
    found,
    isOtherSystem: leader.systemIdentifier !== undefined && own !== null && leader.systemIdentifier !== own,
    isWalReadable: hasCheckpoint && !isWalUnreadable(c.memory.wal.doubt),
    isRunning: c.postgres.isAlive(),
  })
  noteJudged(c.memory, { leader: name, verdict, at: c.clock.now() })
  return { found, end, lastChange, verdict }
}

/** A member that cannot follow needs a verdict for its advice, also where no setting allows a repair. */
export async function keepVerdictCurrent(c: Scope, source: Upstream): Promise<void> {
  const { memory, clock } = c
  const { state, judged } = memory.divergence
  const { isLeftBehind } = memory.report
  const { stuck } = memory.rebuild
  const isCutOff = stuck !== null && stuck.end !== null && elapsedMs(stuck.since, clock.now()) >= STRANDED_MS
  if (!(isCutOff || isLeftBehind || memory.start.failed || state === 'needed' || state === 'failed'))
    return judged ? noteJudged(memory, null) : undefined
  if (state === 'check' || (judged && elapsedMs(judged.at, clock.now()) < VERDICT_LASTS_MS)) return
  // The repair acts on a verdict, so both come from the same comparison.
  if (state === 'needed') return judged?.verdict === 'other-system' ? compareAgain(memory) : undefined
  const name = upstreamName(source)
  const local = await c.recovery.localPosition(c.signal)
  const leader = local && (await askSource(c, source))
  if (local && leader?.kind === 'primary') await examineData(c, name, local, leader)
  else {
    const verdict = !judged || judged.verdict === 'replaceable' ? 'unproven' : judged.verdict
    noteJudged(memory, { leader: name, verdict, at: clock.now() })
  }
}
