/**
 * A standby that has not streamed since its start shows only how far it has replayed, while its disk may hold more WAL. An election by that position
 * could pass over the member with the last commits. So a position counts only if it is proven to be the end of the WAL, if necessary by reading the
 * files. That result, the `proof`, holds for one run of the server, which lasts from one start or backend crash to the next.
 */
import type { VoteFacts } from '../../../cluster/reports/vote.ts'
import { elapsedMs, LONG_AGO } from '../../../cluster/time.ts'
import type { Lsn } from '../../../cluster/wal/lsn.ts'
import { timeline as asTimeline } from '../../../cluster/wal/timeline.ts'
import { observedWalEnd, provenWalEnd, runOf } from '../../../cluster/wal/wal-end.ts'
import { aborted, withBudget } from '../../../ports/clock.ts'
import type { Observation } from '../../../ports/postgres-sql.ts'
import { hasWonByOrder } from '../../lease/lease.ts'
import {
  learnTimeline,
  observeServer,
  recordProvenWalEnd,
  type ServerScope,
  setMeasuringRun,
} from '../../local-server.ts'
import { cappedCycleWaitMs } from '../../waiting.ts'
import type { Cycle } from '../../world.ts'
import { mayHaveMissedLeader } from '../facts/dcs-trust.ts'
import { isSyncActive, type WalPosition } from '../facts/facts.ts'
import { seenPrimary } from '../facts/free-lock.ts'

export type PositionSources = ServerScope & Pick<Cycle, 'clock' | 'dataDirectory' | 'log' | 'recovery'>

/** A cycle waits at most this long for a measurement, which then goes on in the background. */
const IN_CYCLE_MS = 5000
/** The time limit for reading the WAL files to find their end. After a timeout, the next measurement begins where replay is by then. */
const MEASURE_LIMIT_MS = 600_000
/** While the cluster has no primary, the lock is not passed back to a member for this long after its promotion has failed. */
const FAILED_PROMOTION_MS = 600_000

/** Where the WAL of this standby ends, with the timeline history from its own files. `null`: the end is not proven. */
export async function ownPosition(c: PositionSources): Promise<WalPosition | null> {
  const { memory, dataDirectory } = c
  const seen = await observeServer(c)
  if (!seen?.inRecovery || memory.wal.incomplete !== null) return null
  const timeline = await learnTimeline(c, seen, c.signal)
  const isProven = (observedWalEnd(seen) ?? provenWalEnd(seen, memory.position.proof)) !== null
  if (!isProven) await awaitWalMeasurement(c, seen)
  const lsn = provenWalEnd(seen, memory.position.proof) ?? observedWalEnd(seen)
  if (lsn === null) return null
  const local = timeline === null ? null : await dataDirectory.timelineHistory(timeline)
  return { lsn, timeline, timelineSwitches: local?.switches ?? null }
}

/**
 * The WAL position that the winner of an election writes to `status`, in case it is lost before it publishes one as a primary. The next election
 * measures lag against it. It is lowered to the winner's own position if the old leader's further WAL is written off: in synchronous mode no client
 * had that WAL acknowledged, and with a manual failover  an operator has accepted the loss. After an automatic asynchronous
 * failover it is not lowered, because two failovers could then lose twice `maximum_lag_on_failover`.
 */
export async function lastLsnAfterElection(c: ServerScope & Pick<Cycle, 'view' | 'settings'>): Promise<Lsn> {
  const { lastLsn } = c.view.status

  const isLossAccepted = isSyncActive(c) || hasWonByOrder(c.memory)
  const seen = isLossAccepted ? await observeServer(c) : null
  const end = seen && provenWalEnd(seen, c.memory.position.proof)
  return end !== null && end < lastLsn ? end : lastLsn
}

/**
 * The remembered facts that this member reports to the candidates of an election, together with a fresh observation of its server. The DCS view is
 * left out if it is so old that another member may have led in the meantime.
 */
export function voterFacts({
  memory,
  clock,
  fastFailover,
}: Pick<Cycle, 'memory' | 'clock' | 'fastFailover'>): VoteFacts {
  const { store, settings, position, wal } = memory
  const { trust } = store
  // An old primary without the lock that this standby has recently seen running.
  const runningPrimary = seenPrimary({ memory, settings, clock })
  // Until this standby has probed the old primary in an election, it reports what fast failover has found.
  const unfenced = memory.freeLock.since === null ? fastFailover?.unfencedLeader()?.primary.name : undefined
  // This agent has heard of a timeline that the DCS does not know, which tells the candidates that the DCS may have been restored.
  const knowsNewerTimeline = !trust.isConfirmed && trust.timeline > (store.view?.status.timeline ?? 1)
  return {
    ...(knowsNewerTimeline ? { heardTimeline: asTimeline(trust.timeline) } : {}),
    promotionFailed: elapsedMs(memory.freeLock.promotionFailedAt ?? LONG_AGO, clock.now()) < FAILED_PROMOTION_MS,
    seesPrimary: runningPrimary?.isPrimary ? runningPrimary.name : unfenced,
    view: mayHaveMissedLeader(trust, clock.now(), settings.ttlMs) ? null : store.view,
    proof: position.proof,
    isIncomplete: wal.isRead ? wal.incomplete !== null : null,
  }
}

/**
 * Finds the end of the WAL by reading the files, so that the election need not wait for a replay that is slow, delayed, paused or stuck in
 * `restore_command`. A measurement outlasts its cycle: if each cycle began anew, a member with much WAL or a slow disk would never vote.
 */
async function awaitWalMeasurement(c: PositionSources, seen: Observation): Promise<void> {
  const { memory, clock, log } = c
  if (memory.position.measuringRun === runOf(seen)) return
  const ended = measureWalEnd(c, seen).then(() => true)
  const waitMs = cappedCycleWaitMs(c, IN_CYCLE_MS)
  if (!(await withBudget(clock, waitMs, c.signal, ({ signal }) => Promise.race([ended, aborted(signal)]))))
    log.info('Still reading pg_wal to find its end. Until then this member neither votes nor leads')
}

/**
 * Reads `pg_wal` from the replayed position on, and records its end as the proof for this run of the server. The result is discarded if a later run
 * is being measured by then.
 */
async function measureWalEnd(
  { memory, recovery, clock, log, signal }: PositionSources,
  seen: Observation,
): Promise<void> {
  const run = runOf(seen)
  setMeasuringRun(memory, run)
  const wal = await withBudget(clock, MEASURE_LIMIT_MS, signal, (budget) =>
    recovery.measureWal(seen.replayedLsn, budget.signal),
  ).catch((error: unknown) => log.error('The end of pg_wal could not be measured', error))
  if (memory.position.measuringRun !== run) return
  setMeasuringRun(memory, null)
  // The result is used only if it is on the timeline that replay is on, because other members read the position together with that timeline.
  if (wal?.damage === null && wal.timeline === memory.position.timeline) recordProvenWalEnd(memory, seen, wal.lsn)
}
